//! Decodes a summary of another cluster's catalog, and matches a query against it.
#![no_main]

use protocol_checks::formats;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    formats::check_summary(input);
});

//! CIDs in text and binary form: accepted input survives a round trip.
#![no_main]

use protocol_checks::formats;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    formats::check_cid_bytes(input);
    formats::check_cid_text(input);
});

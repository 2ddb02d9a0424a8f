//! `work::Row::decode`: accepted input survives a round trip.
#![no_main]

use protocol_checks::formats;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    formats::check_work_row(input);
});

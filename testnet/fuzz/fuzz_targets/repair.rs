//! `repair::{Question, Answer, RepairStatus, Extent}::decode`: accepted input survives a round trip.
#![no_main]

use protocol_checks::{erasure, formats};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    erasure::check_class_request(input);
    formats::check_repair_answer(input);
    formats::check_repair_status(input);
    formats::check_extent(input);
});

//! `repair::{Question, Answer, RepairStatus}::decode`: accepted input survives a round trip.
#![no_main]

#[allow(dead_code, reason = "other targets use the rest")]
#[path = "../../../protocol/tests/decoders/erasure.rs"]
mod erasure;

use protocol_blocks::repair::{InventoryResponse, RepairStatus};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    erasure::check_class_request(input);
    if let Ok(answer) = InventoryResponse::decode(input) {
        assert_eq!(answer.encode(), input);
    }
    if let Ok(status) = RepairStatus::decode(input) {
        let bytes = status.encode().expect("it was within the bound");
        assert_eq!(RepairStatus::decode(&bytes), Ok(status));
    }
});

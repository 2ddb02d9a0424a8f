//! `repair::{Question, Answer, RepairStatus}::decode`: accepted input survives a round trip.
#![no_main]

use protocol::repair::{InventoryRequest, InventoryResponse, RepairStatus};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if let Ok(request) = InventoryRequest::decode(input) {
        assert_eq!(request.encode(), input);
    }
    if let Ok(answer) = InventoryResponse::decode(input) {
        assert_eq!(answer.encode(), input);
    }
    if let Ok(status) = RepairStatus::decode(input) {
        let bytes = status.encode().expect("it was within the bound");
        assert_eq!(RepairStatus::decode(&bytes), Ok(status));
    }
});

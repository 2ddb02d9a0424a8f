//! Catalog requests and responses from other clusters: accepted input survives a round trip.
#![no_main]

use protocol_federation::catalog::{Head, OverlayRequest, OverlayResponse};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let _is_signed = Head::checked(input).is_ok();
    if let Ok(request) = OverlayRequest::decode(input) {
        let bytes = request.encode().expect("it was within the bound");
        assert_eq!(OverlayRequest::decode(&bytes).as_ref(), Ok(&request));
    }
    if let Ok(answer) = OverlayResponse::decode(input) {
        let bytes = answer.encode().expect("it was within the bound");
        assert_eq!(OverlayResponse::decode(&bytes).as_ref(), Ok(&answer));
    }
});

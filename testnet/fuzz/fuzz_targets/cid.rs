//! CIDs in text and binary form: accepted input survives a round trip.
#![no_main]

use protocol_base::{Cid};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if let Ok(cid) = Cid::from_bytes(input) {
        assert_eq!(Cid::from_bytes(&cid.to_bytes()), Ok(cid));
    }
    if let Ok(cid) = String::from_utf8_lossy(input).parse::<Cid>() {
        assert_eq!(cid.to_string().parse(), Ok(cid));
    }
});

//! `work::Message::decode`: accepted input survives a round trip.
#![no_main]

use protocol_blocks::work::{Message};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if let Ok(message) = Message::decode(input) {
        let bytes = message.encode().expect("it was within the bound");
        assert_eq!(Message::decode(&bytes).as_ref(), Ok(&message));
    }
});

//! `work::Row::decode`: accepted input survives a round trip.
#![no_main]

use protocol_blocks::work::{Row};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if let Ok(row) = Row::decode(input) {
        let bytes = row.encode().expect("it was within the bound");
        assert_eq!(Row::decode(&bytes).as_ref(), Ok(&row));
    }
});

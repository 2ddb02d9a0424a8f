//! The ignore file and the stored state of a two-way sync.
#![no_main]
#![allow(dead_code, reason = "only the parsers of the included files are used")]

#[path = "../../../cli/src/args/pattern.rs"]
mod args;
#[path = "../../../cli/src/transfer/sync/plan/two_way/base.rs"]
mod base;
#[path = "../../../cli/src/transfer/sync/two_way/ignore.rs"]
mod ignore;
#[path = "../../../cli/src/transfer/sync/two_way/ledger.rs"]
mod ledger;

use protocol_base::{Cid, Codec};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(rules) = ignore::IgnoreRules::parse(bytes) {
        assert!(rules.ignores_key("a/.shoal/state"));
    }
    drop(ledger::replay(bytes));
    // A valid header lets the input reach the decoder.
    let length = (bytes.len() as u32).to_le_bytes();
    let framed = [&length, &Cid::of(Codec::Raw, bytes).digest()[..8], bytes].concat();
    if let Ok(read) = ledger::replay(&framed[..]) {
        let snapshot = ledger::frame(&read.ledger.snapshot().collect::<Vec<_>>()).unwrap();
        assert_eq!(ledger::replay(&snapshot[..]).unwrap().ledger, read.ledger);
    }
});

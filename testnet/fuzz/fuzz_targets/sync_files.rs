//! The files that a sync reads: ignore rules, its stored state, a Git index, and a process's memory map.
#![no_main]

use cli_base::platform::written_mapping;
use cli_plan::two_way::{git_index, ignore, ledger};
use protocol_base::{Cid, Codec};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(rules) = ignore::IgnoreRules::parse(bytes) {
        assert!(rules.ignores_key("a/.shoal/state"));
        let text = String::from_utf8_lossy(bytes).into_owned();
        let mut sources = rules.sources();
        sources.extend(["a/.shoalignore", "/a/"].map(|path| (path.to_owned(), text.clone())));
        if let Ok(more) = rules.with_sources(&sources) {
            for key in text.lines().take(8).map(|line| format!("a/{line:.256}")) {
                assert!(more.ignores_key(&key) || !rules.ignores_key(&key));
            }
        }
    }
    for line in [bytes, &[b"0-1 rw-s 0 fe:00 ", bytes].concat()] {
        if let Some((path, _)) = written_mapping(line) {
            assert!(line.ends_with(path.as_os_str().as_encoded_bytes()));
        }
    }
    for index in [bytes, &[b"DIRC\0\0\0", bytes].concat()] {
        assert!(git_index::paths(index).iter().flatten().all(|path| !path.contains('\0')));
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

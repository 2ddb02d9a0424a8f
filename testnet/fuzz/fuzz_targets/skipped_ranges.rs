//! The file `skipped-ranges`: the accepted lines survive being written and read again.
#![no_main]

use node_parsers::skipped_ranges::{format, parse};

libfuzzer_sys::fuzz_target!(|text: &str| {
    let written: String = parse(text).map(|(name, range)| format(name, &range)).collect();
    assert!(parse(&written).eq(parse(text)));
});

//! Search queries, which other clusters can send, and the dates and numbers in them.
#![no_main]

use node_parsers::groupings::pattern::END;
use node_parsers::groupings::{date, halves, number};
use protocol_checks::values;

fn terms(text: &str) -> Vec<String> {
    let terms = text.split(|c: char| !c.is_alphanumeric());
    terms.filter(|term| !term.is_empty()).map(str::to_lowercase).collect()
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    values::check_query(input);
    let text = String::from_utf8_lossy(input);
    let numbers = number(&text, text.starts_with('+'), terms);
    for pattern in numbers.into_iter().chain(date(&text, terms)).chain(halves(&text, terms)) {
        assert!(pattern.edges.values().flatten().all(|&(from, to)| from < to && to <= END));
    }
});

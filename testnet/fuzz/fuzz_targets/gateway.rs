//! `api::gateway`: any query and `Accept` header give a format or an error.
#![no_main]

use protocol_api::gateway::Format;
use protocol_base::dag::{Content, Selection};

libfuzzer_sys::fuzz_target!(|input: (&str, &str, u64)| {
    let (query, accept, size) = input;
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let query: Vec<_> = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    if let Ok(Format::Car { scope, .. }) = Format::negotiate(&query, accept)
        && let Ok(Selection::Bytes { start, end }) = scope.select(Some(Content::File { size }))
    {
        assert!(start < end && start <= size);
    }
});

//! Block index keys and values: accepted input re-encodes to the same bytes.
#![no_main]

use protocol_base::index::Gap;
use protocol_checks::formats;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    formats::check_index_key(input);
    formats::check_index_value(input);
    let (key, value) = input.split_at(input.len().min(13));
    if let Some(gap) = Gap::decode(key, value) {
        assert_eq!([gap.key(), gap.encode()], [key, value]);
    }
});

//! The IPFS gateway's detection of media types: the result is always a valid header value.
#![no_main]

use node_parsers::media_type;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let by_name = media_type::of_name(&String::from_utf8_lossy(input));
    for found in by_name.as_deref().into_iter().chain([media_type::of_content(input)]) {
        assert!(found.contains('/') && found.bytes().all(|byte| matches!(byte, b' '..=b'~')));
    }
});

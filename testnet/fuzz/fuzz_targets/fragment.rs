//! Fragments from other peers, and the blocks that they decode to.
#![no_main]

use protocol_checks::erasure;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    erasure::check_fragments(input);
});

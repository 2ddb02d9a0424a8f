//! Cursors of the change feed.
#![no_main]

#[path = "../../../protocol/tests/decoders/feed.rs"]
mod feed;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    feed::check_cursor(input);
});

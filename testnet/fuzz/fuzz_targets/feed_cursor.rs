//! Cursors of the change feed.
#![no_main]

use protocol_checks::feed;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    feed::check_cursor(input);
});

//! Cursors of the change feed.
#![no_main]

use protocol::metadata::feed::Cursor;

libfuzzer_sys::fuzz_target!(|input: &str| {
    if let Ok(cursor) = input.parse::<Cursor>() {
        assert_eq!(cursor.to_string(), input);
    }
});

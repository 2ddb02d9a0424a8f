//! The `after` cursor of fsck: an accepted cursor round-trips, and a listing can start from it.
#![no_main]

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol_metadata::metadata::BucketName;
use protocol_metadata::metadata::query::{ContentCursor, ContentPage, contents};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let Ok(text) = core::str::from_utf8(input) else { return };
    let Ok(cursor) = text.parse::<ContentCursor>() else { return };
    assert_eq!(cursor.to_string(), text);
    let empty = BTreeMap::<Bytes, Bytes>::new();
    for bucket in [None, BucketName::new("docs").ok()] {
        let page = contents(&empty, bucket.as_ref(), Some(&cursor), (10, u64::MAX));
        assert_eq!(page, Ok(ContentPage::default()));
    }
});

//! HTTP headers: a range from `api::RangeHeader::of` lies within the content, and an accepted entity tag
//! survives a round trip.
#![no_main]

use protocol_api::{RangeHeader, parse_digests};
use protocol_metadata::metadata::Tag;

libfuzzer_sys::fuzz_target!(|input: (u64, &str)| {
    let (size, text) = input;
    if let Some(part) = RangeHeader::of(text).within(size) {
        assert!(part.first <= part.end && part.end <= size);
    }
    if let Ok(digests) = parse_digests(text) {
        assert!(!digests.is_empty());
        assert!(digests.iter().all(|(algorithm, checksum)| checksum.len() == algorithm.bytes()));
    }
    if let Ok(tag) = text.parse::<Tag>() {
        let again = match tag {
            Tag::Root(cid) => format!("\"{cid}\""),
            Tag::Version(version) => version.to_string(),
        };
        assert_eq!(again.parse(), Ok(tag));
    }
});

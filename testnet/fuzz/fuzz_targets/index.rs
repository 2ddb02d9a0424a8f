//! Block index keys and values, and the scrub position: accepted input re-encodes to the same
//! bytes.
#![no_main]

use protocol_base::{Instant};
use protocol_base::index::{BlockEntry, Gap, Segment, Totals, block_in, block_key, decode_number, encode_number, reference_in, reference_keys, segment_in, segment_key};
use protocol_blocks::repair::{Scrub, ScrubSettings};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if let Some(cid) = block_in(input) {
        assert!(input.ends_with(&block_key(&cid)));
    }
    if let Some(at) = reference_in(input) {
        assert_eq!(reference_keys(&at.cid, &at.owner)[0], input);
    }
    if let Some(number) = segment_in(input) {
        assert_eq!(segment_key(number), input);
    }
    let (key, value) = input.split_at(input.len().min(13));
    if let Some(gap) = Gap::decode(key, value) {
        assert_eq!([gap.key(), gap.encode()], [key, value]);
    }
    let values = [
        BlockEntry::decode(input).map(BlockEntry::encode),
        decode_number(input).map(encode_number),
        Totals::decode(input).map(Totals::encode),
        Segment::decode(input).map(Segment::encode),
    ];
    assert!(values.iter().flatten().all(|value| value == input));
    // An invalid position restarts the pass.
    let scrub = Scrub::resume(Instant::ZERO, ScrubSettings::default(), input).encode();
    let again = Scrub::resume(Instant::ZERO, ScrubSettings::default(), &scrub).encode();
    assert_eq!(scrub, again);
});

//! Golden vectors and round-trip tests for the block index's keys and values.

use proptest::prelude::*;

use super::RowKey;
use super::*;
use crate::cid::Codec;
use crate::placement::Partition;
use crate::{Cid, OwnerId};

#[test]
fn verified_record_matches_its_golden_vector_and_only_its_block() {
    let cid = Cid::from_digest(Codec::Raw, [1; 32]);
    let value = verified_record(&cid, 6);
    assert_eq!(value, [&[1, 0, 0, 0, 0, 0, 0, 0, 6][..], &[1; 32], &[0x55]].concat());
    assert_eq!((block_in(&value), verified_checksum(&value, &cid)), (Some(cid), Some(6)));
    assert_eq!(verified_checksum(&value, &Cid::from_digest(Codec::Raw, [2; 32])), None);
    assert_eq!(verified_checksum(&block_key(&cid), &cid), None);
}

#[test]
fn values_match_golden_vectors() {
    // These bytes are stored on disk, so changing them needs a new format version.
    let small = BlockLocation::Small { bytes: 5, checksum: 6 };
    let segment = BlockLocation::Segment { number: 1, offset: 2 << 40, bytes: 3 };
    for (place, bytes) in [
        (small, &[1, 1, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 6][..]),
        (segment, &[1, 2, 0, 0, 0, 1, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0, 3]),
        (BlockLocation::Corrupt, &[1, 3]),
    ] {
        assert_eq!(place.encode(), bytes);
        assert_eq!(BlockLocation::decode(bytes), Some(place));
    }
    let totals = Totals { blocks: 3, small_bytes: 4 };
    let bytes = [1, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 4];
    assert_eq!((totals.encode(), Totals::decode(&bytes)), (bytes.to_vec().into(), Some(totals)));
    let segment = Segment { indexed: 9, live: 8, doomed: true };
    let bytes = [1, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 8, 1];
    assert_eq!((segment.encode(), Segment::decode(&bytes)), (bytes.to_vec().into(), Some(segment)));
}

#[test]
fn compressed_entries_and_numbers_match_golden_vectors() {
    let bytes = [1, 4, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 9, 0, 0, 0, 3];
    let entry = BlockEntry::decode(&bytes).unwrap();
    let location = BlockLocation::Segment { number: 1, offset: 2, bytes: 9 };
    assert_eq!((entry.location(), entry.stored_bytes(), entry.saved_bytes()), (location, 3, 6));
    assert_eq!(entry.encode(), bytes[..]);
    assert_eq!(BlockLocation::decode(&bytes), Some(location));
    assert_eq!(BlockEntry::decode(&location.encode()), Some(location.into()));
    assert_eq!(encode_number(7), [1, 0, 0, 0, 0, 0, 0, 0, 7][..]);
    assert_eq!(decode_number(&encode_number(7)), Some(7));
}

#[test]
fn rejects_invalid_values() {
    let doomed = |byte| {
        let mut value = Segment::default().encode().to_vec();
        value[17] = byte;
        Segment::decode(&value)
    };
    assert!(doomed(0).is_some() && doomed(1).is_some() && doomed(2).is_none());
    assert_eq!(BlockLocation::decode(&[2, 3]), None, "a later version");
    assert_eq!(BlockLocation::decode(&[1, 5]), None, "an unknown tag");
    assert_eq!(BlockLocation::decode(&[1, 3, 0]), None, "a trailing byte");
}

#[test]
fn keys_round_trip() {
    let cid = Cid::of(Codec::DagPb, b"x");
    let owner = OwnerId::from_bytes([9; 16]);
    assert_eq!(block_in(&block_key(&cid)), Some(cid));
    let [by_block, by_owner] = reference_keys(&cid, &owner);
    assert_eq!((owner_in(&by_block), block_in(&by_owner)), (Some(owner), Some(cid)));
    assert_eq!(owner_before_block(&by_owner), Some(owner));
    assert_eq!(reference_in(&by_block), Some(RowKey { cid, owner }));
    let partition = Partition::of(&cid);
    assert!(references_from(partition) <= by_block);
    let (from, until) = references_within(partition);
    assert!(from <= by_block && until.is_some_and(|until| by_block < until));
    assert_eq!(segment_in(&segment_key(7)), Some(7));
    assert_eq!(offset_in(&record_key(7, 1 << 33)), Some(1 << 33));
}

proptest! {
    #[test]
    fn a_range_holds_the_keys_of_its_prefix_and_no_others(prefix: Vec<u8>, key: Vec<u8>) {
        let (from, until) = range_of(&prefix);
        let inside = key >= from && until.is_none_or(|until| key < until);
        prop_assert_eq!(inside, key.starts_with(&prefix));
    }
}

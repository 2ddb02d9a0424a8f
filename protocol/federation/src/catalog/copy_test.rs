//! Digests, and the copying of their ranges from honest and lying holders.

use std::collections::BTreeSet;

use proptest::prelude::*;
use protocol_base::format::Blob;
use protocol_metadata::metadata::friends::Audience;

use super::catalog_test::{entry, head, key};
use super::{
    CatalogVersion, CopyRequest, Digest, EntryStub, Head, Range, RangeChanges, WantedRange,
};

fn stubs(sequences: impl IntoIterator<Item = u64>) -> Vec<EntryStub> {
    sequences.into_iter().map(|it| EntryStub::of(it, &entry(it).bytes())).collect()
}

fn signed_head(entries: usize) -> bytes::Bytes {
    Head { entries: entries as u64, ..head(1, 5) }.sign(&key(1)).unwrap()
}

fn digest(stubs: &[EntryStub]) -> Digest {
    Digest::sign(&key(1), signed_head(stubs.len()), Audience::Everyone, stubs).unwrap()
}

fn changes(wanted: &WantedRange, published: &[EntryStub]) -> RangeChanges {
    let (kept, from) = wanted.compare(published);
    let added = published[from..].iter().map(|it| Blob(entry(it.sequence).bytes())).collect();
    RangeChanges { kept, added }
}

#[test]
fn a_change_alters_one_range() {
    let all = stubs((1..4_000).chain([1 << 40]));
    let before = digest(&all).ranges;
    assert_eq!(before.iter().map(|it| it.entries).collect::<Vec<_>>(), [1023, 1024, 1024, 928, 1]);
    for gone in [0, 1_022, 1_023, 3_000] {
        let after = digest(&[&all[..gone], &all[gone + 1..]].concat()).ranges;
        assert_eq!(after.iter().filter(|range| !before.contains(range)).count(), 1, "{gone}");
    }
}

#[test]
fn a_digest_needs_its_clusters_key_and_must_stay_within_the_quota() {
    let few = stubs(1..=100);
    let sign = |signer, entries, stubs| {
        Digest::sign(&key(signer), signed_head(entries), Audience::Everyone, stubs)
    };
    assert!(sign(2, 100, &few).is_err() && sign(1, 99, &few).is_err());
    let large: Vec<_> = few.iter().map(|it| EntryStub { bytes: 2_000, ..*it }).collect();
    assert!(sign(1, 100, &large).is_err());
    let signed = sign(1, 100, &few).unwrap().signed;
    for at in (0..signed.len()).step_by(7) {
        let mut altered = signed.to_vec();
        altered[at] ^= 1;
        assert!(Digest::checked(altered.into()).is_err(), "byte {at}");
    }
}

#[test]
fn a_holder_serves_a_range_by_its_hash_but_never_an_older_digest() {
    let old = digest(&stubs(1..2_000));
    let new = digest(&stubs(1..2_001));
    let since = CatalogVersion { sequence: 6, ..old.version() };
    let select = |since, range: Option<Range>| {
        let range = range.map(|it| WantedRange::new(it, &[]));
        let request = CopyRequest { cluster: old.head.cluster(), since, range, head: None };
        request.select(&old).map(|(response, range)| (response.digest.is_some(), range))
    };
    assert_eq!(select(since, Some(new.ranges[0])), Some((false, Some(old.ranges[0]))));
    assert_eq!((select(since, Some(new.ranges[1])), select(since, None)), (None, None));
    assert_eq!(select(old.version(), Some(new.ranges[1])), Some((true, Some(old.ranges[1]))));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_reader_accepts_exactly_the_signed_entries(
        held in prop::collection::btree_set(1_u64..60, 0..30),
        published in prop::collection::btree_set(1_u64..60, 0..30),
        altered in 1_u64..60,
    ) {
        let forged: BTreeSet<u64> = &published ^ &BTreeSet::from([altered]);
        let (held, published, forged) = (stubs(held), stubs(published), stubs(forged));
        let range = digest(&published).range_at(0);
        // A reader whose entries do not fit the changes asks again for the whole range.
        let copy = |from: &[EntryStub]| {
            [&held[..], &[]].into_iter().find_map(|claimed| {
                let wanted = WantedRange::new(range, claimed);
                wanted.verify(&range, &held, changes(&wanted, from))
            })
        };
        prop_assert_eq!(copy(&published).map(|it| it.stubs), Some(published.clone()));
        prop_assert_eq!(copy(&forged), None);
    }
}

//! Tests of catalog signatures, messages and reconciliation, including invalid remote input.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proptest::prelude::*;
use protocol_base::format::{Blob, encode};
use protocol_base::limits::{
    BLOCK_PATH_LENGTH_MAX, CATALOG_CONTACTS_MAX, CATALOG_HEAD_BYTES_MAX, CATALOG_TAGS_BYTES_MAX,
    OVERLAY_IDS_MAX, SEARCH_HITS_MAX, SEARCH_QUERY_BYTES_MAX,
};
use protocol_base::{Cid, ClusterId, Codec, PeerId, Prng, WallTime};
use protocol_metadata::metadata::{BucketName, ContentType, DisplayName, ObjectKey, Tags};

use super::{
    CatalogError, CatalogVersion, ClusterKey, Entry, EntryId, Head, Items, OverlayRequest,
    OverlayResponse, PublicKey, Reconciler, SetDifference, SignedEntry, Tally,
};

pub(super) fn key(seed: u8) -> ClusterKey {
    ClusterKey::from_seed([seed; 32])
}

pub(super) fn head(seed: u8, sequence: u64) -> Head {
    let peer = PeerId::from_public_key([seed; 32]);
    Head {
        key: key(seed).public(),
        name: DisplayName::new("reef").unwrap(),
        version: CatalogVersion { epoch: 1, sequence },
        entries: 3,
        peers: 1,
        contacts: vec![format!("/ip4/127.0.0.1/tcp/4779/p2p/{peer}")],
        issued: WallTime::from_unix_millis(1_000 + sequence),
    }
}

pub(super) fn entry(sequence: u64) -> Entry {
    let tags = BTreeMap::from([("place".to_owned(), "Oslo".to_owned())]);
    Entry {
        epoch: 1,
        sequence,
        bucket: BucketName::new("photos").unwrap(),
        key: ObjectKey::new(&format!("{sequence}.jpg")).unwrap(),
        root: Cid::of(Codec::Raw, &sequence.to_be_bytes()),
        size: 300,
        content_type: ContentType::new("image/jpeg").unwrap(),
        tags: Tags::new(tags).unwrap(),
        modified: WallTime::from_unix_millis(7),
    }
}

#[test]
fn cluster_id_derives_from_its_key() {
    assert_eq!(key(1).public().cluster(), key(1).public().cluster());
    assert_ne!(key(1).public().cluster(), key(2).public().cluster());
    // This derivation must never change, because existing clusters are identified by it.
    assert_eq!(key(1).public().cluster().to_string(), "ef0d4b565c2d27e04932365536103e31");
    assert!(!format!("{:?}", key(1)).contains("1, 1, 1"), "a secret is never shown");
}

#[test]
fn rejects_forged_and_altered_heads() {
    let signed = head(1, 5).sign(&key(1)).unwrap();
    assert_eq!(Head::checked(&signed), Ok(head(1, 5)));
    // Sign with another key, then alter each byte in turn.
    let forged = head(1, 5).sign(&key(2)).unwrap();
    assert_eq!(Head::checked(&forged), Err(CatalogError::Signature { what: "a catalog head" }));
    for at in 0..signed.len() {
        let mut changed = signed.to_vec();
        changed[at] ^= 1;
        assert!(Head::checked(&changed).is_err(), "byte {at}");
    }
    assert!(Head::checked(&signed[..signed.len() - 1]).is_err());
    assert!(Head::checked(&vec![1; CATALOG_HEAD_BYTES_MAX + 1]).is_err());
}

#[test]
fn rejects_too_many_or_invalid_contacts() {
    let refused = |contacts| refuses(Head { contacts, ..head(1, 1) });
    let good = head(1, 1).contacts.remove(0);
    assert!(!refused(vec![good.clone(); CATALOG_CONTACTS_MAX]) && !refused(Vec::new()));
    assert!(refused(vec![good.clone(); CATALOG_CONTACTS_MAX + 1]));
    let long = format!("/dns4/{}/tcp/1/p2p/{}", "x".repeat(300), good.rsplit('/').next().unwrap());
    for bad in ["/ip4/127.0.0.1/tcp/4779", "nowhere", "/p2p/x", &good[1..], &long] {
        assert!(refused(vec![bad.to_owned()]), "{bad}");
    }
}

#[test]
fn contacts_list_one_address_per_peer_first() {
    let peer = |byte| PeerId::from_public_key([byte; 32]);
    let at = |host: u8, port: u16| format!("/ip4/10.0.0.{host}/tcp/{port}");
    let one = [at(1, 1), at(1, 2), at(2, 1)];
    let two = [at(3, 1), "nowhere".to_owned()];
    let named = Head::contacts_of(&[(peer(1), &one), (peer(2), &two), (peer(3), &[])]);
    let contact = |peer: PeerId, address: &str| format!("{address}/p2p/{peer}");
    let expected = [(peer(1), &one[0]), (peer(2), &two[0]), (peer(1), &one[2])];
    assert_eq!(named, expected.map(|(peer, address)| contact(peer, address)));
    let many: Vec<_> = (0..99).map(|byte| (peer(byte), &one[..])).collect();
    assert_eq!(Head::contacts_of(&many).len(), CATALOG_CONTACTS_MAX);
    assert!(!refuses(Head { contacts: Head::contacts_of(&many), ..head(1, 1) }));
}

/// Returns whether signing or verifying the head fails.
fn refuses(head: Head) -> bool {
    head.sign(&key(1)).map_or(true, |signed| Head::checked(&signed).is_err())
}

#[test]
fn rejects_forged_and_altered_entries() {
    let signed = entry(1).signed(&key(1));
    let (id, found) = signed.clone().checked(&key(1).public()).unwrap();
    assert_eq!((id, found), (entry(1).id(), entry(1)));
    let bad_signature = Err(CatalogError::Signature { what: "a catalog entry" });
    assert_eq!(signed.checked(&key(2).public()), bad_signature);
    // Attach one entry's signature to another entry.
    let answer = OverlayResponse::Entries(vec![entry(1).signed(&key(1))]).encode().unwrap();
    let other = OverlayResponse::Entries(vec![entry(2).signed(&key(1))]).encode().unwrap();
    let swapped = [&answer[..answer.len() - 64], &other[other.len() - 64..]].concat();
    let Ok(OverlayResponse::Entries(swapped)) = OverlayResponse::decode(&swapped) else {
        panic!("expected an entries response")
    };
    let swapped: Vec<SignedEntry> = swapped;
    assert_eq!(swapped[0].clone().checked(&key(1).public()), bad_signature);
    assert_ne!(entry(1).id(), Entry { tags: Tags::default(), ..entry(1) }.id());
    let invalid_key = PublicKey::from_bytes([0xFF; 32]);
    assert_eq!(
        entry(1).signed(&key(1)).checked(&invalid_key),
        bad_signature,
        "the key is not a curve point"
    );
}

#[test]
fn clipping_keeps_the_fields_that_fit() {
    let now = WallTime::from_unix_millis(5);
    let tags = |lengths: &[usize]| {
        let tag = |(at, bytes): (usize, &usize)| (format!("{at}"), "v".repeat(bytes - 1));
        Tags::new(lengths.iter().enumerate().map(tag).collect()).unwrap()
    };
    // A tag that does not fit leaves its space to later ones.
    let room = CATALOG_TAGS_BYTES_MAX - entry(1).key.as_str().len() / 2;
    let long = Entry { tags: tags(&[room - 9, 10, 9, 1]), ..entry(1) };
    let kept = long.clone().clipped(now);
    assert_eq!(kept.tags.as_map().keys().collect::<Vec<_>>(), ["0", "2"]);
    assert_eq!(kept, Entry { tags: kept.tags.clone(), modified: now, ..long });
    let content_type = ContentType::new(&format!("text/{}", "x".repeat(123))).unwrap();
    let kept = Entry { content_type, ..entry(1) }.clipped(WallTime::from_unix_millis(9));
    assert_eq!(kept, Entry { content_type: ContentType::default(), ..entry(1) });
}

#[test]
fn rejects_entries_with_invalid_names_or_tags() {
    let good = OverlayResponse::Entries(vec![entry(1).signed(&key(1))]).encode().unwrap();
    let at = good.windows(6).position(|part| part == b"photos").unwrap();
    let mut bad = good.to_vec();
    bad[at] = b'P';
    assert!(OverlayResponse::decode(&good).is_ok() && OverlayResponse::decode(&bad).is_err());
    let at = good.windows(4).position(|part| part == b"Oslo").unwrap();
    let mut bad = good.to_vec();
    bad[at] = 0x1B;
    assert!(OverlayResponse::decode(&bad).is_err(), "tags must not contain control characters");
}

#[test]
fn messages_respect_their_limits() {
    let cluster = ClusterId::from_bytes([1; 16]);
    let ids =
        |count: usize| OverlayRequest::Entries { cluster, ids: vec![EntryId([1; 32]); count] };
    let passes = |request: &OverlayRequest| {
        request.encode().is_ok_and(|bytes| OverlayRequest::decode(&bytes) == Ok(request.clone()))
    };
    assert!(passes(&ids(1)) && passes(&ids(OVERLAY_IDS_MAX)));
    assert!(!passes(&ids(0)) && !passes(&ids(OVERLAY_IDS_MAX + 1)));
    let root = Cid::of(Codec::Raw, b"root");
    let block = |count: usize| OverlayRequest::Block { root, path: vec![root; count] };
    assert!(
        passes(&block(0))
            && passes(&block(BLOCK_PATH_LENGTH_MAX))
            && !passes(&block(BLOCK_PATH_LENGTH_MAX + 1))
    );
    let changes = |has| OverlayRequest::Changes { cluster, after: 7, has };
    assert!(passes(&changes(None)) && passes(&changes(Some(Tally { count: 3, sum: u64::MAX }))));
    let search = |query: usize, limit: usize| OverlayRequest::Search {
        cluster,
        query: "x".repeat(query),
        limit: limit.try_into().unwrap(),
    };
    assert!(passes(&search(SEARCH_QUERY_BYTES_MAX, 1)) && passes(&search(0, SEARCH_HITS_MAX)));
    assert!(!passes(&search(SEARCH_QUERY_BYTES_MAX + 1, 1)));
    assert!(!passes(&search(1, 0)) && !passes(&search(1, SEARCH_HITS_MAX + 1)));
    let found =
        |count: usize| OverlayResponse::Found(vec![entry(1).signed(&key(1)); count]).encode();
    assert!(OverlayResponse::decode(&found(SEARCH_HITS_MAX).unwrap()).is_ok());
    assert!(OverlayResponse::decode(&found(SEARCH_HITS_MAX + 1).unwrap()).is_err());
    let long = encode("x", &Blob(Bytes::from(vec![7; 70_000])), usize::MAX).unwrap();
    assert!(OverlayRequest::decode(&long).is_err());
    assert!(OverlayRequest::decode(b"").is_err());
}

/// Reconciles two sets. Returns the difference and the bytes exchanged.
fn reconcile(mine: &BTreeSet<u64>, theirs: &BTreeSet<u64>) -> (SetDifference, usize) {
    let items = |of: &BTreeSet<u64>| Items::of(of.iter().map(|n| (*n, entry(*n).id()))).unwrap();
    let there = items(theirs);
    let (mut pulling, mut message) = Reconciler::begin(items(mine)).unwrap();
    let mut bytes = 0;
    loop {
        let answer = there.answer(&message).unwrap();
        bytes += message.len() + answer.len();
        match pulling.step(&answer, usize::MAX).unwrap() {
            Some(next) => message = next,
            None => return (pulling.differs(), bytes),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn reconciliation_finds_exactly_the_difference(seed: u64, common in 0_u64..3_000, mine in 0_u64..60, theirs in 0_u64..600) {
        let mut prng = Prng::new(seed);
        let common: BTreeSet<u64> = (0..common).map(|_| prng.below(10_000)).collect();
        let add = |prng: &mut Prng, count: u64, from: u64| -> BTreeSet<u64> {
            common.iter().copied().chain((0..count).map(|_| from + prng.below(10_000))).collect()
        };
let mine = add(&mut prng, mine, 10_000);
let theirs = add(&mut prng, theirs, 20_000);
        let (differs, _) = reconcile(&mine, &theirs);
        let ids = |of: &BTreeSet<u64>, without: &BTreeSet<u64>| -> BTreeSet<EntryId> {
            of.difference(without).map(|n| entry(*n).id()).collect()
        };
        prop_assert_eq!(differs.missing, ids(&theirs, &mine));
        prop_assert_eq!(differs.surplus, ids(&mine, &theirs));
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes: Vec<u8>) {
        drop(Head::checked(&bytes));
        drop(OverlayRequest::decode(&bytes));
        drop(OverlayResponse::decode(&bytes));
        let items = Items::of([(1, entry(1).id())]).unwrap();
        drop(items.answer(&bytes));
        let (mut pulling, _) = Reconciler::begin(items).unwrap();
        drop(pulling.step(&bytes, 10));
    }
}

#[test]
fn reconciliation_cost_follows_the_difference() {
    let mine: BTreeSet<u64> = (0..20_000).collect();
    let theirs: BTreeSet<u64> = (0..20_100).collect();
    let (differs, bytes) = reconcile(&mine, &theirs);
    assert_eq!((differs.missing.len(), differs.surplus.len()), (100, 0));
    // The hundred entries themselves take about 20 KB.
    assert!(bytes < 8_000, "{bytes} bytes for a hundred new entries of 20,000");
    let (_, bytes) = reconcile(&theirs, &theirs);
    assert!(bytes < 1_000, "{bytes} bytes for equal sets");
}

#[test]
fn aborts_when_the_remote_lists_too_many_entries() {
    let theirs = Items::of((0..50_000).map(|n| (n, entry(n).id()))).unwrap();
    let (mut pulling, mut message) = Reconciler::begin(Items::of([]).unwrap()).unwrap();
    let refused = loop {
        match pulling.step(&theirs.answer(&message).unwrap(), 10_000) {
            Ok(Some(next)) => message = next,
            Ok(None) => panic!("all 50,000 were accepted"),
            Err(error) => break error,
        }
    };
    assert!(matches!(refused, CatalogError::Reconcile { .. }));
}

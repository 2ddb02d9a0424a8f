use bytes::Bytes;

use super::*;
use crate::placement::{Partition, Placement};
use crate::topology::{Epoch, ReplicaCount, Topology, TopologyPeer, Zone};
use crate::{Cid, Codec, PeerId, Prng};

fn codings() -> impl Iterator<Item = Coding> {
    (0..=u8::MAX).filter_map(Coding::from_byte)
}

fn coding(text: &str) -> Coding {
    text.parse::<StorageClass>().unwrap().coding().unwrap()
}

fn peer(number: u8) -> PeerId {
    PeerId::from_public_key([number; 32])
}

fn block(seed: u64, len: usize) -> (Cid, Bytes) {
    let mut prng = Prng::new(seed);
    let bytes: Bytes = (0..len).map(|_| prng.next_u64().to_le_bytes()[0]).collect();
    (Cid::of(Codec::Raw, &bytes), bytes)
}

fn fragments(cid: &Cid, block: &[u8], coding: Coding) -> Vec<Fragment> {
    let derive = |number| Fragment::derive(cid, block, coding, Point::of(peer(number))).unwrap();
    (1..).map(derive).take(coding.holders()).collect()
}

#[test]
fn every_subset_of_every_class_decodes() {
    assert_eq!(codings().count(), 21);
    for coding in codings() {
        // The last length crosses a stripe in every class.
        for len in [0, 1, 63, 64 * coding.needed(), 64 * coding.needed() + 1, 60_001] {
            let (cid, block) = block(len as u64, len);
            let all = fragments(&cid, &block, coding);
            let decoded: Vec<Bytes> = (1..=all.len()).flat_map(|n| decodings(&all[..n])).collect();
            let subsets =
                (0..1_u32 << all.len()).filter(|set| set.count_ones() as usize == coding.needed());
            assert_eq!(decoded.len(), subsets.count(), "{coding} {len}");
            assert!(decoded.iter().all(|bytes| *bytes == block), "{coding} {len}");
        }
    }
}

#[test]
fn extreme_points_decode() {
    let (cid, block) = block(3, 1000);
    for pair in [[1, u16::MAX], [2, 3], [u16::MAX, u16::MAX - 1]] {
        let derive = |at| Fragment::derive(&cid, &block, coding("2+1"), Point::new(at).unwrap());
        assert_eq!(decodings(&pair.map(|at| derive(at).unwrap())).next(), Some(block.clone()));
    }
}

#[test]
fn fragment_format_is_frozen() {
    let block: Vec<u8> = (0..=200).collect();
    let cid = Cid::of(Codec::Raw, &block);
    let stored = |class| {
        let fragment = Fragment::derive(&cid, &block, coding(class), Point::of(peer(1))).unwrap();
        hex::encode(fragment.into_bytes())
    };
    assert_eq!([stored("2+1"), stored("4+2")].join("\n"), include_str!("golden.txt").trim_end());
}

#[test]
fn a_wrong_fragment_is_outvoted_by_one_more() {
    let (cid, block) = block(1, 5000);
    let mut all = fragments(&cid, &block, coding("4+2"));
    let mut wrong = all[1].clone().into_bytes().to_vec();
    wrong[100] ^= 1;
    all[1] = Fragment::parse(wrong.into()).unwrap();
    assert!(!decodings(&all[..4]).any(|bytes| cid.matches(&bytes)));
    assert!(decodings(&all[..5]).any(|bytes| cid.matches(&bytes)));
}

#[test]
fn mismatched_fragments_decode_to_nothing() {
    let ((cid, short), (_, long)) = (block(1, 500), block(2, 5000));
    let one = fragments(&cid, &short, coding("2+1")).remove(0);
    let others = [fragments(&cid, &long, coding("2+1")), fragments(&cid, &short, coding("2+2"))];
    for other in others.map(|mut all| all.remove(1)).into_iter().chain([one.clone()]) {
        assert_eq!(decodings(&[one.clone(), other]).count(), 0);
    }
}

#[test]
fn any_flipped_bit_or_other_key_fails_the_checksum() {
    let (cid, bytes) = block(1, 100);
    let key = cid.in_class(StorageClass::Coded(coding("2+1")));
    let stored = fragments(&cid, &bytes, coding("2+1")).remove(0).into_bytes();
    assert!(key.matches(&stored));
    for bit in 0..stored.len() * 8 {
        let mut changed = stored.to_vec();
        changed[bit / 8] ^= 1 << (bit % 8);
        assert!(!key.matches(&changed), "bit {bit}");
    }
    assert!((0..stored.len()).all(|len| !key.matches(&stored[..len])));
    assert!(!key.matches(&bytes) && !cid.matches(&stored));
    assert!(!block(2, 100).0.in_class(key.class()).matches(&stored));
    assert!(!cid.in_class(StorageClass::Coded(coding("2+2"))).matches(&stored));
}

#[test]
fn no_public_parser_accepts_a_fragment_key() {
    let cid = block(1, 10).0;
    for coding in codings() {
        let key = cid.in_class(StorageClass::Coded(coding));
        assert_eq!((key.block(), key.class().coding()), (cid, Some(coding)));
        assert!(Cid::from_bytes(&key.to_bytes()).is_err());
        assert!(key.to_string().parse::<Cid>().is_err());
        assert!(postcard::from_bytes::<Cid>(&postcard::to_stdvec(&key).unwrap()).is_err());
    }
}

#[test]
fn keys_sort_like_their_index_keys() {
    let raw = block(1, 10).0;
    let mut keys = vec![raw, Cid::from_digest(Codec::DagPb, *raw.digest())];
    keys.extend(codings().map(|coding| raw.in_class(StorageClass::Coded(coding))));
    assert!(keys.is_sorted() && keys.iter().map(crate::index::block_key).is_sorted());
    for key in keys {
        assert_eq!(crate::index::block_in(&crate::index::block_key(&key)), Some(key));
    }
}

#[test]
fn class_text_round_trips() {
    for class in codings().map(StorageClass::Coded).chain([StorageClass::Replicated]) {
        assert_eq!(class.to_string().parse(), Ok(class));
    }
    for text in ["", "1+1", "2+0", "7+2", "2 1", "2+1 ", "02+1", "+", "2+1+1", "Replicated"] {
        assert_eq!(text.parse::<StorageClass>(), Err(InvalidClass), "{text:?}");
    }
}

fn zones(sizes: &[usize]) -> Vec<Zone> {
    let zone = |(number, size)| vec![Zone::new(&format!("z{number}")).unwrap(); size];
    sizes.iter().copied().enumerate().flat_map(zone).collect()
}

#[test]
fn layouts_refuse_what_they_cannot_hold() {
    let check = |sizes: &[usize], replicas, class| {
        let layout = Layout::new(&zones(sizes), ReplicaCount::new(replicas).unwrap());
        layout.check(coding(class))
    };
    assert_eq!(check(&[3], 3, "2+1"), Ok(()));
    assert_eq!(check(&[3, 2, 2], 3, "4+2"), Ok(()));
    assert_eq!(check(&[2, 2], 3, "2+2"), Ok(()));
    assert!(matches!(check(&[2], 3, "2+1"), Err(UnmetClass::Peers { found: 2, .. })));
    assert!(matches!(check(&[6], 2, "4+2"), Err(UnmetClass::Replicas { found: 2, .. })));
    assert!(matches!(check(&[2, 1], 3, "2+1"), Err(UnmetClass::Zones { found: 2, .. })));
    assert!(matches!(check(&[5, 1, 1], 3, "4+2"), Err(UnmetClass::Zones { found: 4, .. })));
}

/// The promised zone tolerance is the worst case of the real placement.
#[test]
fn tolerance_matches_placement() {
    let replicas = ReplicaCount::new(8).unwrap();
    for sizes in [&[3][..], &[1, 1, 1], &[3, 2, 2], &[4, 1, 1, 1], &[2, 2, 2, 2], &[1; 8]] {
        let zones = zones(sizes);
        let member = |(zone, number): (&Zone, u8)| TopologyPeer {
            id: peer(number),
            zone: zone.clone(),
            capacity_bytes: 1 << 30,
        };
        let topology =
            Topology::new(Epoch(1), replicas, zones.iter().zip(1..).map(member).collect());
        let placement = Placement::new(&topology);
        for coding in codings().filter(|coding| coding.holders() <= zones.len()) {
            let survived = |partition| {
                let holders = placement.ranked(partition, coding.holders());
                let mut held = vec![0; sizes.len()];
                for holder in holders {
                    let zone = topology.peer(holder).unwrap().zone.name();
                    held[zone[1..].parse::<usize>().unwrap()] += 1;
                }
                held.sort_unstable_by(|one, other| other.cmp(one));
                (1..=held.len())
                    .take_while(|n| held[..*n].iter().sum::<usize>() <= coding.spare())
                    .count()
            };
            let worst = Partition::all().take(500).map(survived).min().unwrap();
            let promised = Layout::new(&zones, replicas).tolerance(StorageClass::Coded(coding));
            assert_eq!(
                (promised.peers, promised.zones),
                (coding.spare(), worst),
                "{sizes:?} {coding}"
            );
        }
    }
}

/// Reads rank the peers of one block, while repair uses a table of all partitions.
#[test]
fn a_widened_table_follows_the_rank_order() {
    for sizes in [&[9][..], &[3, 2, 2], &[1; 30], &[20, 8, 2]] {
        let member = |(zone, number): (Zone, u8)| TopologyPeer {
            id: peer(number),
            zone,
            capacity_bytes: u64::from(number % 4 + 1) << 30,
        };
        let members = zones(sizes).into_iter().zip(1..).map(member).collect();
        let placement =
            Placement::new(&Topology::new(Epoch(1), ReplicaCount::new(3).unwrap(), members));
        let wide = Placement::new(&placement.widened_topology(coding("4+2").into()));
        for partition in Partition::all().step_by(61) {
            assert_eq!(Vec::from_iter(wide.replica_set(partition)), placement.ranked(partition, 6));
        }
    }
}

#[test]
fn a_fragment_is_derived_only_from_its_own_block() {
    let point = Point::new(777).unwrap();
    for (k, len) in [(2, 1), (2, 16_384), (2, 16_385), (3, 50_001), (7, 57_345)] {
        let block: Vec<u8> = (0..=250).cycle().take(len).collect();
        let cid = Cid::of(Codec::Raw, &block);
        let fragment = Fragment::derive(&cid, &block, Coding::new(k, 1).unwrap(), point).unwrap();
        assert!(fragment.is_derived_from(&block));
        assert!(!fragment.is_derived_from(&block[..len - 1]));
        for at in [0, len / 2, len - 1] {
            let mut other = block.clone();
            other[at] ^= 1;
            assert!(!fragment.is_derived_from(&other), "byte {at} of {len}");
        }
    }
}

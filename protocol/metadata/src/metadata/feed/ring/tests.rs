use std::collections::BTreeSet;

use protocol_base::Prng;

use super::{Mark, Position, Record, Reset, Ring};
use crate::metadata::testing::{bucket, key};

fn record(index: u64, name: &str, text: Option<&str>) -> Record {
    Record { mark: Mark { index, tag: 1 }, bucket: bucket(name), key: text.map(key) }
}

/// Applies one entry that changes `keys` in the bucket `box`.
fn write(ring: &mut Ring, keys: &[&str]) {
    let index = ring.applied;
    ring.append(keys.iter().map(|text| record(index, "box", Some(text))).collect(), index + 1);
}

fn read(ring: &Ring, from: Position, limit: usize) -> Result<(String, Position, bool), Reset> {
    let page = ring.read(from, &bucket("box"), "", limit)?;
    Ok((page.keys.iter().map(|key| key.as_str()).collect(), page.end, page.has_more))
}

#[test]
fn a_page_names_each_key_once_and_never_splits_a_command() {
    let mut ring = Ring::new(5);
    let start = ring.head();
    for keys in [&["a"][..], &["b", "c"], &["a"], &[]] {
        write(&mut ring, keys);
    }
    assert_eq!(read(&ring, start, 9), Ok(("bca".to_owned(), ring.head(), false)));
    let (keys, end, has_more) = read(&ring, start, 2).unwrap();
    assert_eq!((keys.as_str(), has_more), ("abc", true));
    assert_eq!(read(&ring, end, 2), Ok(("a".to_owned(), ring.head(), false)));
}

#[test]
fn each_gap_has_its_own_reason() {
    let mut ring = Ring::new(5);
    let start = ring.head();
    write(&mut ring, &["a"]);
    let middle = ring.head();
    assert_eq!(read(&Ring::new(6), start, 9), Err(Reset::PeerRestarted));
    assert!(read(&Ring::new(6), middle, 9).is_ok(), "the restart hid nothing");
    ring.resize(0);
    assert_eq!(read(&ring, start, 9), Err(Reset::Expired));
    assert!(read(&ring, middle, 9).is_ok());
    ring.skip_to(7);
    assert_eq!(read(&ring, middle, 9), Err(Reset::SnapshotInstalled));
}

#[test]
fn detects_a_log_that_was_rolled_back() {
    let mut lost = Ring::new(5);
    write(&mut lost, &["a"]);
    let mut idle = Ring::new(5);
    assert_eq!(read(&idle, lost.head(), 9), Err(Reset::HistoryDiverged));
    write(&mut idle, &[]);
    assert_eq!(read(&idle, lost.head(), 9), Err(Reset::HistoryDiverged));
    assert_eq!(read(&lost, idle.head(), 9), Err(Reset::HistoryDiverged));
    let mut other = Ring::new(5);
    let mark = Mark { index: 5, tag: 2 };
    other.append(vec![Record { mark, ..record(5, "box", Some("b")) }], 6);
    assert_eq!(read(&other, lost.head(), 9), Err(Reset::HistoryDiverged));
}

#[test]
fn the_keys_of_a_removed_bucket_are_never_returned() {
    let mut ring = Ring::new(0);
    let start = ring.head();
    write(&mut ring, &["a"]);
    write(&mut ring, &["b"]);
    ring.append(vec![record(2, "other", None)], 3);
    assert!(read(&ring, start, 1).is_ok());
    ring.append(vec![record(3, "box", None)], 4);
    assert_eq!(read(&ring, start, 1), Err(Reset::BucketReplaced));
}

#[test]
fn a_follower_that_moves_between_peers_misses_nothing_without_a_reset() {
    let mut pages = 0;
    let mut resets = 0;
    for seed in 0..50 {
        let mut prng = Prng::new(seed);
        let mut below = |bound: usize| usize::try_from(prng.next_u64() % bound as u64).unwrap();
        let mut peers = [1_000, 4_000, 100_000].map(|bytes| {
            let mut ring = Ring::new(0);
            ring.resize(bytes);
            ring
        });
        let mut log = Vec::<Record>::new();
        let mut position = peers[0].head();
        for index in 0..300 {
            let records: Vec<Record> = (0..below(4))
                .map(|_| {
                    let text = format!("{}/{}", below(2), below(9));
                    record(index, ["box", "other"][below(2)], Some(&text))
                })
                .collect();
            log.extend(records.clone());
            for peer in &mut peers {
                match below(100) {
                    0 => peer.skip_to(index + 1),
                    _ => peer.append(records.clone(), index + 1),
                }
                assert!(peer.bytes <= peer.bytes_max);
            }
            if below(4) > 0 {
                continue;
            }
            let peer = &peers[below(3)];
            position = match peer.read(position, &bucket("box"), "1/", 1 + below(3)) {
                Ok(page) => {
                    let expected: BTreeSet<_> = log
                        .iter()
                        .filter(|it| (position.next..page.end.next).contains(&it.mark.index))
                        .filter(|it| it.bucket.as_str() == "box")
                        .filter_map(|it| it.key.clone())
                        .filter(|key| key.as_str().starts_with("1/"))
                        .collect();
                    assert_eq!(BTreeSet::from_iter(page.keys), expected, "seed {seed}");
                    assert_eq!(page.has_more, page.end.next <= index, "seed {seed}");
                    pages += 1;
                    page.end
                }
                Err(reset) => {
                    assert!([Reset::Expired, Reset::SnapshotInstalled].contains(&reset));
                    resets += 1;
                    peer.head()
                }
            };
        }
    }
    assert!(pages > 500 && resets > 50, "{pages} pages, {resets} resets");
}

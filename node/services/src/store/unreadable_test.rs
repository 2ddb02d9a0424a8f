//! Tests that a failed or wrong read never costs a block, whichever path meets it.

use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::Disk;
use protocol_base::fault_injection::{Bug, inject};
use protocol_base::{Cid, OwnerId};

use super::store_test::{A, B, FIRST, Fixture, TestStore, assert_all_intact, block, put};
use super::testing::Misread;

const RECORD_BYTES: u64 = 4080;
const DAY: Duration = Duration::from_secs(86_400);

/// Fills the first segment with three blocks of `A`, each followed by two of `B`. Returns those of `A`.
async fn filled() -> (Fixture, TestStore, Vec<(Cid, Bytes)>) {
    let mut fixture = Fixture::new();
    fixture.settings.segment_bytes = 9 * RECORD_BYTES;
    fixture.disk.add_volume(10 << 20);
    fixture.disk.change_volume(0, |it| it.volume.is_separate = true);
    let store = fixture.start().await;
    for seed in 0..9 {
        put(&store, &block(seed, 4000), if seed % 3 == 0 { A } else { B }).await.unwrap();
    }
    (fixture, store, [0, 3, 6].map(|seed| block(seed, 4000)).to_vec())
}

/// Retries everything that is unreadable, and lets compaction finish.
async fn retry_all(store: &TestStore) {
    let (mut suspect, mut gap) = (None, None);
    while let Some((cid, _)) = store.retry_suspect(suspect).await.unwrap() {
        suspect = Some(cid);
    }
    while let Some((found, _)) = store.retry_gap(gap).await.unwrap() {
        gap = Some(found);
    }
    for _ in 0..2000 {
        tokio::task::yield_now().await;
    }
}

async fn holds_all(store: &TestStore, blocks: &[(Cid, Bytes)]) -> bool {
    !store.has(blocks.iter().map(|block| block.0).collect()).await.unwrap().contains(&false)
}

#[derive(Clone, Copy, Debug)]
enum Path {
    Read,
    Compaction,
    Replay,
    Rebuild,
}

async fn survives(path: Path, misread: Misread, range: std::ops::Range<u64>) -> bool {
    let (fixture, mut store, kept) = filled().await;
    fixture.disk.misread(Some((misread, range)));
    match path {
        Path::Read => assert!(store.get(kept[1].0).await.is_err()),
        Path::Compaction => {}
        Path::Replay => fixture.disk.crash_losing_all(),
        Path::Rebuild => fixture.disk.lose_index(),
    }
    for _ in 0..2 {
        store = fixture.restart().await;
        store.release(B).await.unwrap();
        retry_all(&store).await;
    }
    assert!(!holds_all(&store, &kept).await, "an unreadable block is in the inventory");
    fixture.disk.misread(None);
    retry_all(&store).await;
    if !holds_all(&store, &kept).await {
        return false;
    }
    assert_all_intact(&store, &kept).await;
    store.begin_reference_walk();
    for owner in [A, B, OwnerId::REPAIR] {
        store.release(owner).await.unwrap();
    }
    retry_all(&store).await;
    assert_eq!((store.usage().blocks, store.usage().used_bytes), (0, 0), "{path:?} {misread:?}");
    true
}

#[tokio::test]
async fn blocks_return_when_the_disk_reads_correctly_again() {
    for path in [Path::Read, Path::Compaction, Path::Replay, Path::Rebuild] {
        for misread in [Misread::Error, Misread::Zeros] {
            for range in [0..u64::MAX, 13_000..13_001] {
                assert!(
                    survives(path, misread, range.clone()).await,
                    "{path:?} {misread:?} {range:?}"
                );
                let _bugs = inject([Bug::ForgetUnreadable]);
                assert!(!survives(path, misread, range).await, "{path:?} {misread:?}");
            }
        }
    }
}

#[tokio::test]
async fn a_segment_with_a_bad_sector_frees_its_garbage_and_goes_with_its_last_block() {
    for is_repaired in [false, true] {
        let (fixture, store, kept) = filled().await;
        fixture.disk.misread(Some((Misread::Error, 13_000..13_001)));
        store.release(B).await.unwrap();
        retry_all(&store).await;
        assert_eq!(store.usage().used_bytes, 3 * RECORD_BYTES);
        assert!(store.is_suspect(kept[1].0).await.unwrap());
        match is_repaired {
            true => put(&store, &kept[1], OwnerId::REPAIR).await.unwrap(),
            false => drop(store.release(A).await.unwrap()),
        }
        assert_eq!(store.next_suspect(None).await.unwrap(), None);
        retry_all(&store).await;
        assert!(fixture.disk.open(FIRST, false).await.is_err());
        assert_eq!(store.usage().blocks, if is_repaired { 3 } else { 0 });
    }
}

#[tokio::test]
async fn a_disk_stays_in_use_while_a_damaged_file_cannot_be_freed() {
    // With a bad sector, compaction punches holes instead of removing the file.
    for bad_sector in [None, Some((Misread::Error, 13_000..13_001))] {
        let (fixture, mut store, kept) = filled().await;
        fixture.disk.change_volume(0, |it| it.has_damaged_metadata = true);
        fixture.disk.misread(bad_sector);
        store.release(B).await.unwrap();
        for seed in [20, 21] {
            retry_all(&store).await;
            assert_all_intact(&store, &[kept[0].clone(), kept[2].clone()]).await;
            put(&store, &block(seed, 4000), A).await.unwrap();
            assert!(fixture.disk.open(FIRST, false).await.is_ok());
            store = fixture.restart().await;
        }
        fixture.disk.change_volume(0, |it| it.has_damaged_metadata = false);
        fixture.disk.misread(None);
        store = fixture.restart().await;
        retry_all(&store).await;
        assert_all_intact(&store, &kept).await;
        assert!(fixture.disk.open(FIRST, false).await.is_err(), "the garbage stays for good");
    }
}

#[tokio::test]
async fn a_suspect_block_gets_restored_references_and_a_query_or_read_reinstates_it() {
    let (fixture, store, kept) = filled().await;
    let cid = kept[0].0;
    fixture.disk.misread(Some((Misread::Error, 0..1)));
    assert!(store.get(cid).await.is_err());
    assert_eq!(store.forms(vec![cid]).await.unwrap(), [[(cid, 4000)]]);
    store.restore_references(vec![cid], B).await.unwrap();
    store.release(A).await.unwrap();
    fixture.disk.misread(None);
    assert_eq!(store.has_or_awaits(vec![cid]).await.unwrap(), (vec![true], vec![]));
    fixture.disk.misread(Some((Misread::Zeros, 0..1)));
    assert!(store.get(cid).await.is_err());
    fixture.disk.misread(None);
    assert_all_intact(&store, &kept[..1]).await;
    assert!(holds_all(&store, &kept[..1]).await);
}

#[tokio::test]
async fn a_gap_is_freed_only_after_it_has_read_the_same_without_errors() {
    let (fixture, _, kept) = filled().await;
    fixture.disk.corrupt(FIRST, |bytes| bytes.extend([0; 5000]));
    let store = fixture.restart().await;
    for (misread, remains) in [(Some((Misread::Error, 40_000..40_001)), true), (None, false)] {
        fixture.disk.misread(misread);
        retry_all(&store).await;
        retry_all(&store).await;
        assert!(store.has_gaps().await.unwrap());
        fixture.env.advance(DAY);
        retry_all(&store).await;
        assert_eq!(store.has_gaps().await.unwrap(), remains);
    }
    assert_all_intact(&store, &kept).await;
}

#[tokio::test]
async fn blocks_that_return_during_a_reference_walk_keep_the_placeholder() {
    let (fixture, _, kept) = filled().await;
    fixture.disk.lose_index();
    fixture.disk.misread(Some((Misread::Error, 13_000..13_001)));
    let store = fixture.restart().await;
    store.begin_reference_walk();
    fixture.disk.misread(None);
    retry_all(&store).await;
    store.mark_references_restored();
    store.release(A).await.unwrap();
    store.release(OwnerId::REPAIR).await.unwrap();
    assert!(store.has_unknown_references());
    assert_all_intact(&store, &kept).await;
}

#[tokio::test]
async fn the_store_outlives_its_only_blocks_disk_and_uses_it_again() {
    let (fixture, store, mut kept) = filled().await;
    kept.push(block(99, 4000));
    fixture.disk.change_volume(0, |it| it.is_broken = true);
    let refusal = put(&store, &kept[3], A).await.unwrap_err().fault().detail;
    assert!(refusal.contains("/0: no such device"), "{refusal}");
    let asked = store.has_or_awaits(vec![kept[0].0, kept[3].0]).await.unwrap();
    assert_eq!(asked, (vec![false, false], vec![4000, 0]));
    store.release(B).await.unwrap();
    assert!(store.reattach_disk(0).await.is_err());

    fixture.disk.change_volume(0, |it| it.is_broken = false);
    assert!(store.reattach_disk(0).await.unwrap());
    put(&store, &kept[3], A).await.unwrap();
    retry_all(&store).await;
    assert_all_intact(&store, &kept).await;
    assert_eq!((store.usage().blocks, store.usage().used_bytes), (4, 4 * RECORD_BYTES));
}

#[tokio::test]
async fn a_disk_without_room_for_compaction_frees_garbage_in_place() {
    let (fixture, store, kept) = filled().await;
    fixture.disk.change_volume(0, |it| it.volume.size_bytes = 1);
    fixture.env.advance(DAY);
    store.release(B).await.unwrap();
    retry_all(&store).await;
    assert_eq!(
        (store.usage().used_bytes, store.metrics().moved_bytes.get()),
        (3 * RECORD_BYTES, 0)
    );
    fixture.disk.crash_losing_all();
    assert_all_intact(&fixture.restart().await, &kept).await;
}

#[tokio::test]
async fn each_bad_block_counts_once_against_its_disk() {
    for (misread, expected) in [(Misread::Error, (2, 0)), (Misread::Zeros, (0, 2))] {
        let (fixture, _, kept) = filled().await;
        fixture.disk.change_volume(0, |it| it.volume.id = "old".into());
        let mut store = fixture.restart().await;
        let counts = async |store: &TestStore| {
            let errors = store.disk_report().await.disks[0].errors.unwrap();
            (errors.read_errors, errors.corrupt_blocks)
        };
        // The two blocks fail and recover repeatedly, across restarts.
        for _ in 0..3 {
            fixture.disk.misread(Some((misread, 0..4 * RECORD_BYTES)));
            for (cid, _) in [&kept[0], &kept[1], &kept[0]] {
                assert!(store.get(*cid).await.is_err());
            }
            retry_all(&store).await;
            fixture.disk.misread(None);
            assert_all_intact(&store, &kept).await;
            let saved = store.disk_errors();
            store = fixture.restart().await;
            store.restore_disk_errors(saved);
            assert_eq!(counts(&store).await, expected);
        }
        assert_eq!(store.disk_report().await.data_dir.errors, Some(Default::default()));

        // A block that stays unreadable does not undo an acknowledgement.
        let saved = store.disk_errors();
        fixture.disk.misread(Some((misread, 0..RECORD_BYTES)));
        assert!(store.get(kept[0].0).await.is_err());
        assert!(store.reset_disk_errors("/elsewhere").is_err());
        store.reset_disk_errors(&store.disk_report().await.disks[0].path).unwrap();
        retry_all(&store).await;
        assert_eq!(counts(&store).await, (0, 0));

        fixture.disk.misread(None);
        fixture.disk.change_volume(0, |it| it.volume.id = "new".into());
        let store = fixture.restart().await;
        store.restore_disk_errors(saved);
        assert_eq!(counts(&store).await, (0, 0));
    }
}

//! Tests the store on an in-memory disk: full disks, corruption, failed syncs and crashes.

use std::cell::RefCell;

use bytes::Bytes;
use protocol::cid::Codec;
use protocol::wire::BlockOutcome;
use protocol::{Cid, OwnerId, Prng};

use super::testing::{MemoryDisk, TestEnv};
use super::{Store, StoreError, StoreSettings, start};
use crate::env::{Disk, DiskError};

type TestStore = Store<TestEnv<MemoryDisk>>;

const A: OwnerId = OwnerId::from_bytes([0xA; 16]);
const B: OwnerId = OwnerId::from_bytes([0xB; 16]);
const FIRST: &str = "0000000001.segment";

struct Bench {
    disk: MemoryDisk,
    env: TestEnv<MemoryDisk>,
    settings: StoreSettings,
}

impl Bench {
    fn new() -> Self {
        let disk = MemoryDisk::new(10 << 20);
        let mut settings = StoreSettings::with_capacity(1 << 20);
        settings.segment_bytes = 16 << 10;
        settings.small_block_bytes = 512;
        settings.reserve_bytes = Some(0);
        Self { env: TestEnv::new(disk.clone()), disk, settings }
    }

    async fn start(&self) -> TestStore {
        start(self.env.clone(), self.settings.clone()).await.unwrap()
    }

    async fn restart(&self) -> TestStore {
        self.env.kill().await;
        self.start().await
    }
}

fn block(seed: u64, length: usize) -> (Cid, Bytes) {
    let mut prng = Prng::new(seed);
    let bytes: Bytes = (0..length).map(|_| prng.next_u64().to_le_bytes()[0]).collect();
    (Cid::of(Codec::Raw, &bytes), bytes)
}

async fn put(store: &TestStore, block: &(Cid, Bytes), owner: OwnerId) -> Result<(), StoreError> {
    store.put(block.0, block.1.clone(), owner, false).await.map(|_| ())
}

/// Puts blocks of 4,000 bytes until there is no room, and returns them.
async fn fill(store: &TestStore) -> Vec<(Cid, Bytes)> {
    let mut blocks = Vec::new();
    for seed in 0..10_000 {
        let block = block(seed, 4000);
        match put(store, &block, if seed % 2 == 0 { A } else { B }).await {
            Ok(()) => blocks.push(block),
            Err(StoreError::Full { .. }) => return blocks,
            Err(error) => panic!("{error}"),
        }
    }
    panic!("the store does not fill up");
}

async fn all_are_whole(store: &TestStore, blocks: &[(Cid, Bytes)]) {
    for (cid, bytes) in blocks {
        assert_eq!(store.get(*cid).await.unwrap().as_ref(), Some(bytes), "{cid}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_store_reads_on_and_takes_blocks_again_once_some_were_released() {
    let bench = Bench::new();
    let store = bench.start().await;
    let blocks = fill(&store).await;
    assert_eq!(blocks.len(), (1 << 20) / 4080);
    all_are_whole(&store, &blocks).await;
    assert!(store.usage().used_bytes <= 1 << 20);
    // Release every second block, so that each segment is half garbage.
    let (freed, bytes) = store.release(A).await.unwrap();
    assert_eq!((freed, bytes), (129, 129 * 4000));
    for seed in 0..100 {
        put(&store, &block(1_000_000 + seed, 4000), A).await.unwrap();
    }
    let kept: Vec<_> = blocks.into_iter().skip(1).step_by(2).collect();
    all_are_whole(&store, &kept).await;
    let store = bench.restart().await;
    all_are_whole(&store, &kept).await;
}

#[tokio::test(start_paused = true)]
async fn a_full_device_refuses_puts_and_loses_nothing() {
    let bench = Bench::new();
    let store = bench.start().await;
    let kept = block(1, 4000);
    put(&store, &kept, A).await.unwrap();
    // Another process fills the device between the store's space check and its write.
    bench.disk.set_device_bytes(8000);
    let refused = block(2, 9000);
    assert!(matches!(put(&store, &refused, A).await, Err(StoreError::Full { .. })));
    assert!(matches!(put(&store, &refused, A).await, Err(StoreError::Full { .. })));
    all_are_whole(&store, std::slice::from_ref(&kept)).await;
    assert_eq!(store.get(refused.0).await.unwrap(), None);
    // The partial write was truncated.
    assert_eq!(bench.disk.list().await.unwrap(), [(FIRST.to_owned(), 4080)]);
    bench.disk.set_device_bytes(10 << 20);
    put(&store, &refused, A).await.unwrap();
    bench.env.kill().await;
    bench.disk.crash_losing_all();
    let store = bench.start().await;
    all_are_whole(&store, &[kept, refused]).await;
}

#[tokio::test(start_paused = true)]
async fn after_a_failed_sync_nothing_is_done_any_more() {
    let bench = Bench::new();
    let store = bench.start().await;
    bench.disk.fail_syncs();
    let failed = |result: Result<(), StoreError>| {
        matches!(result, Err(StoreError::Disk(DiskError::Failed { .. })))
    };
    assert!(failed(put(&store, &block(1, 4000), A).await));
    assert!(failed(put(&store, &block(2, 40), A).await));
    assert!(failed(store.get(block(1, 4000).0).await.map(|_| ())));
    assert!(store.failed().await.contains("input/output"));
    store.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_flipped_byte_is_never_served_and_the_block_can_be_put_anew() {
    for at in [5, 20, 70, 79, 80, 4079] {
        let bench = Bench::new();
        let store = bench.start().await;
        let blocks = [block(1, 4000), block(2, 4000)];
        for block in &blocks {
            put(&store, block, A).await.unwrap();
        }
        bench.disk.rot(FIRST, |bytes| bytes[at] ^= 1);
        let (cid, _) = blocks[0];
        assert!(matches!(store.get(cid).await, Err(StoreError::Corrupt { .. })), "byte {at}");
        assert_eq!(store.has(vec![cid]).await.unwrap(), [false]);
        assert_eq!(store.claim(vec![cid], B, false).await.unwrap(), [None]);
        assert!(matches!(store.get(cid).await, Err(StoreError::Corrupt { .. })), "byte {at}");
        assert_eq!(store.metrics().corrupt_blocks.get(), 1);
        put(&store, &blocks[0], B).await.unwrap();
        all_are_whole(&store, &blocks).await;
        // The crash loses the index updates, so recovery replays both records.
        bench.env.kill().await;
        bench.disk.crash_losing_all();
        let store = bench.start().await;
        all_are_whole(&store, &blocks).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_repair_replaces_a_corrupt_copy_and_adds_no_reference() {
    let bench = Bench::new();
    let store = bench.start().await;
    let (damaged, unknown) = (block(1, 4000), block(2, 4000));
    put(&store, &damaged, A).await.unwrap();
    let refused = put(&store, &unknown, OwnerId::REPAIR).await;
    assert!(matches!(refused, Err(StoreError::Unreferenced { .. })), "{refused:?}");
    bench.disk.rot(FIRST, |bytes| bytes[100] ^= 1);
    assert!(store.get(damaged.0).await.is_err());
    put(&store, &damaged, OwnerId::REPAIR).await.unwrap();
    all_are_whole(&store, std::slice::from_ref(&damaged)).await;
    let store = bench.restart().await;
    all_are_whole(&store, std::slice::from_ref(&damaged)).await;
    // Releasing its only real owner frees it.
    let claimed = store.claim(vec![damaged.0], OwnerId::REPAIR, false).await.unwrap();
    assert_eq!(claimed, [Some(4000)], "it is held, and in nobody else's name");
    assert_eq!(store.release(A).await.unwrap().0, 1);
    assert_eq!(store.get(damaged.0).await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn a_store_that_is_being_emptied_takes_nothing_new_and_is_repaired_all_the_same() {
    let bench = Bench::new();
    let store = bench.start().await;
    let (held, new) = (block(1, 4000), block(2, 4000));
    put(&store, &held, A).await.unwrap();
    store.take_new(false).await.unwrap();
    assert!(matches!(put(&store, &new, A).await, Err(StoreError::Leaving)));
    // Claims are refused too, because their owner would rely on this replica.
    assert!(matches!(store.claim(vec![held.0], B, false).await, Err(StoreError::Leaving)));
    bench.disk.rot(FIRST, |bytes| bytes[100] ^= 1);
    assert!(store.get(held.0).await.is_err());
    put(&store, &held, OwnerId::REPAIR).await.unwrap();
    all_are_whole(&store, std::slice::from_ref(&held)).await;
    store.take_new(true).await.unwrap();
    put(&store, &new, A).await.unwrap();
    all_are_whole(&store, &[held, new]).await;
}

#[tokio::test(start_paused = true)]
async fn a_repaired_copy_that_is_found_again_after_a_crash_adds_no_reference_either() {
    let bench = Bench::new();
    let store = bench.start().await;
    let blocks = [block(1, 4000), block(2, 4000)];
    for block in &blocks {
        put(&store, block, A).await.unwrap();
    }
    // The claim syncs the references so far. The crash loses the later index updates.
    store.claim(vec![blocks[1].0], B, false).await.unwrap();
    bench.disk.rot(FIRST, |bytes| bytes[100] ^= 1);
    assert!(store.get(blocks[0].0).await.is_err());
    put(&store, &blocks[0], OwnerId::REPAIR).await.unwrap();
    bench.env.kill().await;
    bench.disk.crash_losing_all();
    let store = bench.start().await;
    all_are_whole(&store, &blocks).await;
    assert_eq!(store.release(A).await.unwrap().0, 1);
    assert_eq!(store.get(blocks[0].0).await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn a_block_put_anew_outlives_a_crash_that_forgets_the_damage() {
    let bench = Bench::new();
    let store = bench.start().await;
    let blocks = [block(1, 4000), block(2, 4000)];
    for block in &blocks {
        put(&store, block, A).await.unwrap();
    }
    // The claim syncs the index with the original locations.
    store.claim(vec![blocks[1].0], B, false).await.unwrap();
    bench.disk.rot(FIRST, |bytes| bytes[100] ^= 1);
    assert!(store.get(blocks[0].0).await.is_err());
    put(&store, &blocks[0], A).await.unwrap();
    bench.env.kill().await;
    bench.disk.crash_losing_all();
    let store = bench.start().await;
    all_are_whole(&store, &blocks).await;
    assert_eq!(store.usage().blocks, 2);
}

#[tokio::test(start_paused = true)]
async fn a_crash_at_any_moment_of_regaining_space_loses_nothing_and_revives_nothing() {
    for moment in 0..150 {
        let bench = Bench::new();
        let store = bench.start().await;
        let kept: Vec<_> = (0..3).map(|seed| block(seed, 2000)).collect();
        // `B` keeps three blocks, which lie between blocks that only `A` references.
        for (number, block_kept) in kept.iter().enumerate() {
            put(&store, block_kept, A).await.unwrap();
            put(&store, &block(100 + number as u64, 4000), A).await.unwrap();
        }
        store.claim(kept.iter().map(|block| block.0).collect(), B, true).await.unwrap();
        store.release(A).await.unwrap();
        for _ in 0..moment {
            tokio::task::yield_now().await;
        }
        bench.env.kill().await;
        bench.disk.crash_losing_all();
        let store = bench.start().await;
        all_are_whole(&store, &kept).await;
        assert_eq!(store.usage().blocks, 3, "moment {moment}");
        assert_eq!(store.release(B).await.unwrap(), (3, 6000), "moment {moment}");
        assert_eq!(store.usage().blocks, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn space_comes_back_although_nobody_writes_any_more() {
    let bench = Bench::new();
    let store = bench.start().await;
    let kept: Vec<_> = (0..2).map(|seed| block(seed, 3000)).collect();
    // Less than half of a mostly empty segment becomes garbage.
    for block in &kept {
        put(&store, block, B).await.unwrap();
    }
    let used_bytes = store.usage().used_bytes;
    assert!(used_bytes < bench.settings.segment_bytes / 2);
    put(&store, &block(7, 1200), A).await.unwrap();
    assert_eq!(store.release(A).await.unwrap().0, 1);
    // Only poll the usage, because a command would keep the writer from going idle.
    while store.usage().used_bytes != used_bytes {
        tokio::task::yield_now().await;
    }
    all_are_whole(&store, &kept).await;
    assert_eq!(store.release(B).await.unwrap().0, 2);
    while store.usage().used_bytes != 0 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_index_is_cleared_of_small_blocks_that_were_freed() {
    let mut bench = Bench::new();
    (bench.settings.capacity_bytes, bench.settings.small_block_bytes) = (8 << 20, 64 << 10);
    let store = bench.start().await;
    for seed in 0..100 {
        put(&store, &block(seed, 4000), A).await.unwrap();
    }
    // One freed block does not justify a flush.
    put(&store, &block(100, 4000), B).await.unwrap();
    assert_eq!(store.release(B).await.unwrap().0, 1);
    for _ in 0..1000 {
        tokio::task::yield_now().await;
    }
    assert_eq!(bench.disk.settled(), 0);
    assert_eq!(store.release(A).await.unwrap().0, 100);
    while bench.disk.settled() == 0 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_block_is_marked_corrupt_only_if_it_is() {
    let bench = Bench::new();
    let store = bench.start().await;
    let (cid, bytes) = block(1, 4000);
    put(&store, &(cid, bytes), A).await.unwrap();
    store.mark_corrupt(cid).await;
    assert_eq!(store.has(vec![cid]).await.unwrap(), [true]);
    // These bytes do not match their CID, but their record checksum is valid.
    let (wrong, _) = block(2, 4000);
    put(&store, &(wrong, block(3, 4000).1), A).await.unwrap();
    store.mark_corrupt(wrong).await;
    assert_eq!(store.has(vec![wrong, cid]).await.unwrap(), [false, true]);
}

#[tokio::test(start_paused = true)]
async fn a_torn_end_is_cut_off() {
    let bench = Bench::new();
    let store = bench.start().await;
    let blocks = [block(1, 4000), block(2, 3000)];
    for block in &blocks {
        put(&store, block, A).await.unwrap();
    }
    bench.env.kill().await;
    // Append a valid header with an incomplete block, then garbage.
    bench.disk.rot(FIRST, |bytes| {
        bytes.extend_from_within(..2000);
        bytes.extend([0x5A; 100]);
    });
    let store = bench.start().await;
    assert_eq!(store.metrics().torn_bytes.get(), 2100);
    assert_eq!(store.usage().used_bytes, 7160);
    put(&store, &block(3, 1000), A).await.unwrap();
    all_are_whole(&store, &[blocks[0].clone(), blocks[1].clone(), block(3, 1000)]).await;
}

#[tokio::test(start_paused = true)]
async fn damage_in_the_end_costs_only_the_damaged_block() {
    for at in [10, 100] {
        let bench = Bench::new();
        let store = bench.start().await;
        let blocks = [block(1, 4000), block(2, 4000), block(3, 4000)];
        for block in &blocks {
            put(&store, block, A).await.unwrap();
        }
        bench.env.kill().await;
        bench.disk.crash_losing_all();
        bench.disk.rot(FIRST, |bytes| bytes[4080 + at] ^= 1);
        let store = bench.start().await;
        let held = store.has(blocks.iter().map(|block| block.0).collect()).await.unwrap();
        assert_eq!(held, [true, false, true], "byte {at}");
        all_are_whole(&store, &[blocks[0].clone(), blocks[2].clone()]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn what_a_lost_file_or_its_lost_end_held_counts_as_not_held() {
    for is_gone in [true, false] {
        let bench = Bench::new();
        let store = bench.start().await;
        let blocks = [block(1, 4000), block(2, 4000), block(3, 4000)];
        for block in &blocks {
            put(&store, block, A).await.unwrap();
        }
        store.stop().await;
        let file = RefCell::new(Vec::new());
        bench.disk.rot(FIRST, |bytes| file.borrow_mut().clone_from(bytes));
        if is_gone {
            bench.disk.remove(FIRST).await.unwrap();
        } else {
            bench.disk.rot(FIRST, |bytes| bytes.truncate(4080 + 4079));
        }
        // The second restart finds the same state.
        for _ in 0..2 {
            let store = bench.restart().await;
            let held = store.has(blocks.iter().map(|block| block.0).collect()).await.unwrap();
            assert_eq!(held, [!is_gone, false, false]);
            assert_eq!(store.usage().blocks, u64::from(!is_gone));
            store.stop().await;
        }
        let store = bench.restart().await;
        for block in &blocks[1..] {
            put(&store, block, A).await.unwrap();
        }
        all_are_whole(&store, &blocks[1..]).await;
        if !is_gone {
            continue;
        }
        // The file returns, as when a disk is mounted again. Its blocks come back with only their
        // original owner.
        store.stop().await;
        drop(bench.disk.open(FIRST, true).await.unwrap());
        bench.disk.rot(FIRST, |bytes| bytes.clone_from(&file.borrow()));
        let store = bench.restart().await;
        all_are_whole(&store, &blocks).await;
        assert_eq!(store.usage().blocks, 3);
        assert_eq!(store.owners_after(None, 9).await.unwrap(), [A]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_index_is_made_again_from_the_segments() {
    let bench = Bench::new();
    let store = bench.start().await;
    let blocks: Vec<_> = (0..20).map(|seed| block(seed, 4000)).collect();
    for block in &blocks {
        store.put(block.0, block.1.clone(), A, true).await.unwrap();
    }
    store.claim(blocks.iter().map(|block| block.0).collect(), B, false).await.unwrap();
    store.stop().await;
    bench.disk.lose_index();
    let store = bench.restart().await;
    all_are_whole(&store, &blocks).await;
    assert_eq!(store.usage().blocks, 20);
    assert_eq!(store.owners(blocks[3].0).await.unwrap(), [A]);
    // No segment records `B`'s references, so releasing `A` must not free the blocks.
    assert_eq!(store.release(A).await.unwrap(), (0, 0));
    all_are_whole(&store, &blocks).await;
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_rebuild_still_protects_every_block() {
    use protocol::index::{Segment, reference_keys, segment_key};

    use crate::env::{Batch, Disk, Durability, Map};

    let bench = Bench::new();
    let store = bench.start().await;
    let blocks: Vec<_> = (0..3).map(|seed| block(seed, 4000)).collect();
    for block in &blocks {
        put(&store, block, A).await.unwrap();
    }
    store.stop().await;
    bench.disk.lose_index();
    // A rebuild has begun the segment and protected its first block.
    let mut begun = Batch::default();
    begun.put(Map::Segments, segment_key(1), Segment::default().encode());
    for key in reference_keys(&blocks[0].0, &OwnerId::REPAIR) {
        begun.put(Map::References, key, Bytes::new());
    }
    bench.disk.write(begun, Durability::Synced).await.unwrap();
    let store = bench.restart().await;
    assert!(store.has_unknown_references());
    assert_eq!(store.release(A).await.unwrap(), (0, 0));

    store.take_new(false).await.unwrap();
    store.restore_references(vec![blocks[2].0], B).await.unwrap();
    assert_eq!(store.release(OwnerId::REPAIR).await.unwrap().0, 2);
    all_are_whole(&store, &blocks[2..]).await;
}

#[tokio::test(start_paused = true)]
async fn puts_that_wait_share_a_sync_and_equal_blocks_are_stored_once() {
    let mut bench = Bench::new();
    bench.settings.segment_bytes = 1 << 20;
    let store = bench.start().await;
    let puts = (0..100u64).map(|number| {
        let (store, (cid, bytes)) = (store.clone(), block(number / 2, 4000));
        async move { store.put(cid, bytes, if number % 2 == 0 { A } else { B }, true).await }
    });
    let outcomes = futures::future::join_all(puts).await;
    let stored = |outcome: &&Result<_, _>| matches!(outcome, Ok(BlockOutcome::Stored));
    assert_eq!(outcomes.iter().filter(stored).count(), 50);
    assert_eq!(store.usage().used_bytes, 50 * 4080);
    assert!(store.metrics().syncs.get() <= 5, "{:?}", store.metrics().syncs);
    assert_eq!(store.owners(block(7, 4000).0).await.unwrap(), [A, B]);
    assert_eq!(store.release(A).await.unwrap(), (0, 0));
    assert_eq!(store.release(B).await.unwrap(), (50, 50 * 4000));
}

#[tokio::test(start_paused = true)]
async fn a_release_of_many_references_ends() {
    let mut bench = Bench::new();
    bench.settings.capacity_bytes = 8 << 20;
    let store = bench.start().await;
    let puts = (0..2000u64).map(|number| {
        let (store, (cid, bytes)) =
            (store.clone(), block(number, 20 + usize::try_from(number / 2).unwrap()));
        async move { store.put(cid, bytes, A, number == 0).await }
    });
    for outcome in futures::future::join_all(puts).await {
        outcome.unwrap();
    }
    assert_eq!(store.usage().blocks, 2000);
    assert_eq!(store.release(A).await.unwrap().0, 2000);
    assert_eq!(store.usage().blocks, 0);
}

#[tokio::test(start_paused = true)]
async fn a_block_beyond_the_limit_is_refused() {
    let store = Bench::new().start().await;
    let bytes = Bytes::from(vec![0; (2 << 20) + 1]);
    let refused = store.put(block(1, 1).0, bytes, A, false).await;
    assert!(matches!(refused, Err(StoreError::TooLarge { .. })));
    store.stop().await;
    assert!(matches!(put(&store, &block(1, 1), A).await, Err(StoreError::Stopped)));
}

#[tokio::test(start_paused = true)]
async fn a_put_retried_after_a_process_kill_survives_power_loss() {
    let block = block(1, 4000);
    // The disk yields at every call, so this kills the process at each step of the put in turn.
    for steps in 0..40 {
        let bench = Bench::new();
        let store = bench.start().await;
        assert!(futures::FutureExt::now_or_never(put(&store, &block, A)).is_none());
        for _ in 0..steps {
            tokio::task::yield_now().await;
        }
        let store = bench.restart().await;
        put(&store, &block, A).await.unwrap();
        bench.env.kill().await;
        bench.disk.crash_losing_all();
        all_are_whole(&bench.start().await, std::slice::from_ref(&block)).await;
    }
}

//! Tests the store on an in-memory disk: full disks, corruption, failed syncs and crashes.

use std::cell::RefCell;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Disk, DiskError};
use protocol_base::cid::Codec;
use protocol_base::wire::BlockOutcome;
use protocol_base::{Cid, OwnerId, Prng};

use super::testing::{MemoryDisk, TestEnv};
use super::{Store, StoreError, StoreSettings, start};

pub(super) type TestStore = Store<TestEnv<MemoryDisk>>;

pub(super) const A: OwnerId = OwnerId::from_bytes([0xA; 16]);
pub(super) const B: OwnerId = OwnerId::from_bytes([0xB; 16]);
pub(super) const FIRST: &str = "0000000001.segment";

pub(super) struct Fixture {
    pub(super) disk: MemoryDisk,
    pub(super) env: TestEnv<MemoryDisk>,
    pub(super) settings: StoreSettings,
}

impl Fixture {
    pub(super) fn new() -> Self {
        let disk = MemoryDisk::new(10 << 20);
        let mut settings = StoreSettings::with_capacity(1 << 20);
        settings.segment_bytes = 16 << 10;
        settings.small_block_bytes = 512;
        settings.reserve_bytes = Some(0);
        Self { env: TestEnv::new(disk.clone()), disk, settings }
    }

    pub(super) async fn start(&self) -> TestStore {
        start(self.env.clone(), self.settings.clone()).await.unwrap()
    }

    pub(super) async fn restart(&self) -> TestStore {
        self.env.kill().await;
        self.start().await
    }

    /// Restarts the store after a power cut that loses all unsynced data.
    async fn cut_power(&self) -> TestStore {
        self.env.kill().await;
        self.disk.crash_losing_all();
        self.start().await
    }
}

pub(super) fn block(seed: u64, length: usize) -> (Cid, Bytes) {
    let mut prng = Prng::new(seed);
    let bytes: Bytes = (0..length).map(|_| prng.next_u64().to_le_bytes()[0]).collect();
    (Cid::of(Codec::Raw, &bytes), bytes)
}

pub(super) async fn put(
    store: &TestStore,
    block: &(Cid, Bytes),
    owner: OwnerId,
) -> Result<(), StoreError> {
    store.put(block.0, block.1.clone(), owner, false).await.map(|_| ())
}

/// Starts a store, and puts blocks for owner `A`.
async fn holding(blocks: &[(Cid, Bytes)]) -> (Fixture, TestStore) {
    let fixture = Fixture::new();
    let store = fixture.start().await;
    for block in blocks {
        put(&store, block, A).await.unwrap();
    }
    (fixture, store)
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

pub(super) async fn assert_all_intact(store: &TestStore, blocks: &[(Cid, Bytes)]) {
    for (cid, bytes) in blocks {
        assert_eq!(store.get(*cid).await.unwrap().as_ref(), Some(bytes), "{cid}");
    }
}

#[tokio::test(start_paused = true)]
async fn full_store_serves_reads_and_accepts_puts_after_a_release() {
    let (fixture, store) = holding(&[]).await;
    let blocks = fill(&store).await;
    assert_eq!(blocks.len(), (1 << 20) / 4080);
    assert_all_intact(&store, &blocks).await;
    assert!(store.usage().used_bytes <= 1 << 20);
    // Release every second block, so that each segment is half garbage.
    let (freed, bytes) = store.release(A).await.unwrap();
    assert_eq!((freed, bytes), (129, 129 * 4000));
    for seed in 0..100 {
        put(&store, &block(1_000_000 + seed, 4000), A).await.unwrap();
    }
    let kept: Vec<_> = blocks.into_iter().skip(1).step_by(2).collect();
    assert_all_intact(&store, &kept).await;
    let store = fixture.restart().await;
    assert_all_intact(&store, &kept).await;
}

#[tokio::test(start_paused = true)]
async fn a_full_device_refuses_puts_and_loses_nothing() {
    let (fixture, store) = holding(&[]).await;
    let kept = block(1, 4000);
    put(&store, &kept, A).await.unwrap();
    // Another process fills the device between the store's space check and its write.
    fixture.disk.set_device_bytes(8000);
    let refused = block(2, 9000);
    assert!(matches!(put(&store, &refused, A).await, Err(StoreError::Full { .. })));
    assert!(matches!(put(&store, &refused, A).await, Err(StoreError::Full { .. })));
    assert_all_intact(&store, std::slice::from_ref(&kept)).await;
    assert_eq!(store.get(refused.0).await.unwrap(), None);
    // The partial write was truncated.
    assert_eq!(fixture.disk.list().await.unwrap(), [(FIRST.to_owned(), 4080)]);
    fixture.disk.set_device_bytes(10 << 20);
    put(&store, &refused, A).await.unwrap();
    let store = fixture.cut_power().await;
    assert_all_intact(&store, &[kept, refused]).await;
}

#[tokio::test(start_paused = true)]
async fn the_reserve_stays_free_while_the_device_reports_stale_free_space() {
    let mut fixture = Fixture::new();
    fixture.settings.reserve_bytes = Some((10 << 20) - 22_000);
    let store = fixture.start().await;
    fixture.disk.freeze_free_space();
    for seed in 0..10 {
        let stored = put(&store, &block(seed, 4000), A).await;
        assert_eq!(matches!(stored, Err(StoreError::Full { .. })), seed >= 5, "block {seed}");
        fixture.env.advance(Duration::from_secs(2));
    }
    // A figure that never changes must not keep the store full.
    fixture.env.advance(Duration::from_secs(60));
    put(&store, &block(10, 4000), A).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn failed_sync_stops_the_store() {
    let (fixture, store) = holding(&[]).await;
    fixture.disk.fail_syncs();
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
async fn corrupt_block_is_never_served_and_can_be_rewritten() {
    for at in [5, 20, 70, 79, 80, 4079] {
        let blocks = [block(1, 4000), block(2, 4000)];
        let (fixture, store) = holding(&blocks).await;
        fixture.disk.corrupt(FIRST, |bytes| bytes[at] ^= 1);
        let (cid, _) = blocks[0];
        assert!(matches!(store.get(cid).await, Err(StoreError::Corrupt { .. })), "byte {at}");
        assert_eq!(store.has(vec![cid]).await.unwrap(), [false]);
        assert_eq!(store.claim(vec![cid], B, false).await.unwrap(), [None]);
        assert!(matches!(store.get(cid).await, Err(StoreError::Corrupt { .. })), "byte {at}");
        assert_eq!(store.metrics().corrupt_blocks.get(), 1);
        put(&store, &blocks[0], B).await.unwrap();
        assert_all_intact(&store, &blocks).await;
        // The crash loses the index updates, so recovery replays both records.
        let store = fixture.cut_power().await;
        assert_all_intact(&store, &blocks).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_repair_replaces_a_corrupt_copy_and_adds_no_reference() {
    let (fixture, store) = holding(&[]).await;
    let damaged = block(1, 4000);
    let unknown = block(2, 4000);
    put(&store, &damaged, A).await.unwrap();
    let refused = put(&store, &unknown, OwnerId::REPAIR).await;
    assert!(matches!(refused, Err(StoreError::Unreferenced { .. })), "{refused:?}");
    fixture.disk.corrupt(FIRST, |bytes| bytes[100] ^= 1);
    assert!(store.get(damaged.0).await.is_err());
    put(&store, &damaged, OwnerId::REPAIR).await.unwrap();
    assert_all_intact(&store, std::slice::from_ref(&damaged)).await;
    let store = fixture.restart().await;
    assert_all_intact(&store, std::slice::from_ref(&damaged)).await;
    // Releasing its only real owner frees it.
    let claimed = store.claim(vec![damaged.0], OwnerId::REPAIR, false).await.unwrap();
    assert_eq!(claimed, [Some(4000)], "the claim finds the block but adds no reference");
    assert_eq!(store.release(A).await.unwrap().0, 1);
    assert_eq!(store.get(damaged.0).await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn draining_store_accepts_only_repairs() {
    let (fixture, store) = holding(&[]).await;
    let held = block(1, 4000);
    let new = block(2, 4000);
    put(&store, &held, A).await.unwrap();
    store.set_accepting(false).await.unwrap();
    assert!(matches!(put(&store, &new, A).await, Err(StoreError::Leaving)));
    // Claims are refused too, because their owner would rely on this replica.
    assert!(matches!(store.claim(vec![held.0], B, false).await, Err(StoreError::Leaving)));
    fixture.disk.corrupt(FIRST, |bytes| bytes[100] ^= 1);
    assert!(store.get(held.0).await.is_err());
    put(&store, &held, OwnerId::REPAIR).await.unwrap();
    assert_all_intact(&store, std::slice::from_ref(&held)).await;
    store.set_accepting(true).await.unwrap();
    put(&store, &new, A).await.unwrap();
    assert_all_intact(&store, &[held, new]).await;
}

#[tokio::test(start_paused = true)]
async fn replayed_repair_adds_no_reference() {
    let blocks = [block(1, 4000), block(2, 4000)];
    let (fixture, store) = holding(&blocks).await;
    // The claim syncs the references so far. The crash loses the later index updates.
    store.claim(vec![blocks[1].0], B, false).await.unwrap();
    fixture.disk.corrupt(FIRST, |bytes| bytes[100] ^= 1);
    assert!(store.get(blocks[0].0).await.is_err());
    put(&store, &blocks[0], OwnerId::REPAIR).await.unwrap();
    let store = fixture.cut_power().await;
    assert_all_intact(&store, &blocks).await;
    assert_eq!(store.release(A).await.unwrap().0, 1);
    assert_eq!(store.get(blocks[0].0).await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn rewritten_block_survives_losing_the_corruption_mark() {
    let blocks = [block(1, 4000), block(2, 4000)];
    let (fixture, store) = holding(&blocks).await;
    // The claim syncs the index with the original locations.
    store.claim(vec![blocks[1].0], B, false).await.unwrap();
    fixture.disk.corrupt(FIRST, |bytes| bytes[100] ^= 1);
    assert!(store.get(blocks[0].0).await.is_err());
    put(&store, &blocks[0], A).await.unwrap();
    let store = fixture.cut_power().await;
    assert_all_intact(&store, &blocks).await;
    assert_eq!(store.usage().blocks, 2);
}

#[tokio::test(start_paused = true)]
async fn crash_during_compaction_neither_loses_nor_revives_blocks() {
    for moment in 0..150 {
        let (fixture, store) = holding(&[]).await;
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
        let store = fixture.cut_power().await;
        assert_all_intact(&store, &kept).await;
        assert_eq!(store.usage().blocks, 3, "moment {moment}");
        assert_eq!(store.release(B).await.unwrap(), (3, 6000), "moment {moment}");
        assert_eq!(store.usage().blocks, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn idle_store_reclaims_space() {
    let (fixture, store) = holding(&[]).await;
    let kept: Vec<_> = (0..2).map(|seed| block(seed, 3000)).collect();
    // Less than half of a mostly empty segment becomes garbage.
    for block in &kept {
        put(&store, block, B).await.unwrap();
    }
    let used_bytes = store.usage().used_bytes;
    assert!(used_bytes < fixture.settings.segment_bytes / 2);
    put(&store, &block(7, 1200), A).await.unwrap();
    assert_eq!(store.release(A).await.unwrap().0, 1);
    // Only poll the usage, because a command would keep the writer from going idle.
    while store.usage().used_bytes != used_bytes {
        tokio::task::yield_now().await;
    }
    assert_all_intact(&store, &kept).await;
    assert_eq!(store.release(B).await.unwrap().0, 2);
    while store.usage().used_bytes != 0 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test(start_paused = true)]
async fn idle_store_keeps_little_garbage_even_if_every_segment_is_mostly_live() {
    let mut fixture = Fixture::new();
    fixture.settings.segment_bytes = 12 * 4080;
    let store = fixture.start().await;
    for seed in 0..120 {
        put(&store, &block(seed, 4000), if seed % 12 == 0 { A } else { B }).await.unwrap();
    }
    store.release(A).await.unwrap();
    for _ in 0..10_000 {
        tokio::task::yield_now().await;
    }
    let files = fixture.disk.list().await.unwrap();
    let size = files.iter().map(|(_, length)| length).sum::<u64>();
    let live = 110 * 4080;
    assert!(size <= live + live / 32, "{size} bytes of files for {live}");
}

#[tokio::test(start_paused = true)]
async fn freeing_many_small_blocks_flushes_the_index() {
    let mut fixture = Fixture::new();
    (fixture.settings.capacity_bytes, fixture.settings.small_block_bytes) = (8 << 20, 64 << 10);
    let store = fixture.start().await;
    for seed in 0..100 {
        put(&store, &block(seed, 4000), A).await.unwrap();
    }
    // One freed block does not justify a flush.
    put(&store, &block(100, 4000), B).await.unwrap();
    assert_eq!(store.release(B).await.unwrap().0, 1);
    for _ in 0..1000 {
        tokio::task::yield_now().await;
    }
    assert_eq!(fixture.disk.settled(), 0);
    assert_eq!(store.release(A).await.unwrap().0, 100);
    while fixture.disk.settled() == 0 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test(start_paused = true)]
async fn mark_corrupt_verifies_the_block_first() {
    let (_fixture, store) = holding(&[]).await;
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
async fn recovery_truncates_a_torn_tail() {
    let blocks = [block(1, 4000), block(2, 3000)];
    let (fixture, _store) = holding(&blocks).await;
    fixture.env.kill().await;
    // Append a valid header with an incomplete block, then garbage.
    fixture.disk.corrupt(FIRST, |bytes| {
        bytes.extend_from_within(..2000);
        bytes.extend([0x5A; 100]);
    });
    let store = fixture.start().await;
    assert_eq!(store.metrics().torn_bytes.get(), 2100);
    assert_eq!(store.usage().used_bytes, 7160);
    put(&store, &block(3, 1000), A).await.unwrap();
    assert_all_intact(&store, &[blocks[0].clone(), blocks[1].clone(), block(3, 1000)]).await;
}

#[tokio::test(start_paused = true)]
async fn corruption_in_the_tail_loses_only_that_block() {
    for at in [10, 100] {
        let blocks = [block(1, 4000), block(2, 4000), block(3, 4000)];
        let (fixture, _store) = holding(&blocks).await;
        fixture.env.kill().await;
        fixture.disk.crash_losing_all();
        fixture.disk.corrupt(FIRST, |bytes| bytes[4080 + at] ^= 1);
        let store = fixture.start().await;
        let held = store.has(blocks.iter().map(|block| block.0).collect()).await.unwrap();
        assert_eq!(held, [true, false, true], "byte {at}");
        assert_all_intact(&store, &[blocks[0].clone(), blocks[2].clone()]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn blocks_of_a_missing_or_truncated_segment_count_as_missing() {
    for is_gone in [true, false] {
        let blocks = [block(1, 4000), block(2, 4000), block(3, 4000)];
        let (fixture, store) = holding(&blocks).await;
        store.stop().await;
        let file = RefCell::new(Vec::new());
        fixture.disk.corrupt(FIRST, |bytes| file.borrow_mut().clone_from(bytes));
        if is_gone {
            fixture.disk.remove(FIRST).await.unwrap();
        } else {
            fixture.disk.corrupt(FIRST, |bytes| bytes.truncate(4080 + 4079));
        }
        // The second restart finds the same state.
        for _ in 0..2 {
            let store = fixture.restart().await;
            let held = store.has(blocks.iter().map(|block| block.0).collect()).await.unwrap();
            assert_eq!(held, [!is_gone, false, false]);
            assert_eq!(store.usage().blocks, u64::from(!is_gone));
            store.stop().await;
        }
        let store = fixture.restart().await;
        for block in &blocks[1..] {
            put(&store, block, A).await.unwrap();
        }
        assert_all_intact(&store, &blocks[1..]).await;
        if !is_gone {
            continue;
        }
        // The file returns, as when a disk is mounted again. Its blocks come back with only their
        // original owner.
        store.stop().await;
        drop(fixture.disk.open(FIRST, true).await.unwrap());
        fixture.disk.corrupt(FIRST, |bytes| bytes.clone_from(&file.borrow()));
        let store = fixture.restart().await;
        assert_all_intact(&store, &blocks).await;
        assert_eq!(store.usage().blocks, 3);
        assert_eq!(store.owners_after(None, 9).await.unwrap(), [A]);
    }
}

#[tokio::test(start_paused = true)]
async fn rebuilds_a_lost_index_from_the_segments() {
    let (fixture, store) = holding(&[]).await;
    let blocks: Vec<_> = (0..20).map(|seed| block(seed, 4000)).collect();
    for block in &blocks {
        store.put(block.0, block.1.clone(), A, true).await.unwrap();
    }
    store.claim(blocks.iter().map(|block| block.0).collect(), B, false).await.unwrap();
    store.stop().await;
    fixture.disk.lose_index();
    let store = fixture.restart().await;
    assert_all_intact(&store, &blocks).await;
    assert_eq!(store.usage().blocks, 20);
    assert_eq!(store.owners(blocks[3].0).await.unwrap(), [A]);
    // No segment records `B`'s references, so releasing `A` must not free the blocks.
    assert_eq!(store.release(A).await.unwrap(), (0, 0));
    assert_all_intact(&store, &blocks).await;
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_rebuild_still_protects_every_block() {
    use node_runtime::env::{Batch, Disk, Durability, Map};
    use protocol_base::index::{Segment, reference_keys, segment_key};

    let blocks: Vec<_> = (0..3).map(|seed| block(seed, 4000)).collect();
    let (fixture, store) = holding(&blocks).await;
    store.stop().await;
    fixture.disk.lose_index();
    // An interrupted rebuild has recorded the segment and added the placeholder owner to its first
    // block.
    let mut begun = Batch::default();
    begun.put(Map::Segments, segment_key(1), Segment::default().encode());
    for key in reference_keys(&blocks[0].0, &OwnerId::REPAIR) {
        begun.put(Map::References, key, Bytes::new());
    }
    fixture.disk.write(begun, Durability::Synced).await.unwrap();
    let store = fixture.restart().await;
    assert!(store.has_unknown_references());
    assert_eq!(store.release(A).await.unwrap(), (0, 0));

    store.set_accepting(false).await.unwrap();
    store.restore_references(vec![blocks[2].0], B).await.unwrap();
    assert_eq!(store.release(OwnerId::REPAIR).await.unwrap().0, 2);
    assert_all_intact(&store, &blocks[2..]).await;
}

#[tokio::test(start_paused = true)]
async fn queued_puts_share_a_sync_and_are_deduplicated() {
    let mut fixture = Fixture::new();
    fixture.settings.segment_bytes = 1 << 20;
    let store = fixture.start().await;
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
async fn releases_many_references_in_steps() {
    let mut fixture = Fixture::new();
    fixture.settings.capacity_bytes = 8 << 20;
    let store = fixture.start().await;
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
async fn dead_owners_share_syncs_and_a_power_cut_undoes_only_whole_steps() {
    let fixture = Fixture::new();
    let store = fixture.start().await;
    let owner = |number: u64| OwnerId::from_bytes(u128::from(number + 1).to_be_bytes());
    // Each block has two adjacent owners. The last owner has more references than one step removes.
    let references = (0..2000).map(|it| (it / 2, it)).chain((1000..1600).map(|it| (it, 2000)));
    let puts = references.map(|(number, of)| {
        let (cid, bytes) = block(number, 20);
        store.put(cid, bytes, owner(of), true)
    });
    futures::future::try_join_all(puts).await.unwrap();
    put(&store, &block(0, 20), A).await.unwrap();
    fixture.disk.take_index_syncs();

    // One call for each, as after slow deletions.
    for number in 0..100 {
        store.release_dead(&[owner(number)]).await.unwrap();
    }
    assert_eq!((store.usage().blocks, fixture.disk.take_index_syncs()), (1551, 0));
    let rest: Vec<OwnerId> = (100..=2000).map(owner).collect();
    assert_eq!(store.release_dead(&rest).await.unwrap(), (1550, 1550 * 20));
    assert_eq!(fixture.disk.take_index_syncs(), 4);

    // The last 132 references were not synced.
    let store = fixture.cut_power().await;
    assert_eq!(store.owners_after(None, 10).await.unwrap(), [owner(2000), A]);
    assert_eq!(store.release_dead(&[owner(2000)]).await.unwrap().0, 132);
    assert_eq!(store.usage().blocks, 1);
}

#[tokio::test(start_paused = true)]
async fn a_block_beyond_the_limit_is_refused() {
    let store = Fixture::new().start().await;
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
        let (fixture, store) = holding(&[]).await;
        assert!(futures::FutureExt::now_or_never(put(&store, &block, A)).is_none());
        for _ in 0..steps {
            tokio::task::yield_now().await;
        }
        let store = fixture.restart().await;
        put(&store, &block, A).await.unwrap();
        fixture.env.kill().await;
        fixture.disk.crash_losing_all();
        assert_all_intact(&fixture.start().await, std::slice::from_ref(&block)).await;
    }
}

//! Tests a store with several volumes that fail, fill up, return, join and drain.

use bytes::Bytes;
use prometheus_client::metrics::counter::Counter;
use protocol_api::DiskState::{self, Drained, Failed, Full, Missing, Online};
use protocol_base::erasure::StorageClass;
use protocol_base::fault_injection::Bugs;
use protocol_base::placement::Partition;
use protocol_base::{Cid, Codec, OwnerId, Prng};

use super::store_test::{A, B, TestStore};
use super::testing::{MemoryDisk, TestEnv};
use super::{DeletionGuard, InventoryQuery, StoreError, StoreSettings, SummaryCache, start};

type Block = (Cid, Bytes);

const MIB: u64 = 1 << 20;

/// The size of a record of [`block`].
const RECORD_BYTES: u64 = 4080;

struct Fixture {
    disk: MemoryDisk,
    env: TestEnv<MemoryDisk>,
}

impl Fixture {
    fn new(sizes: &[u64]) -> Self {
        let disk = MemoryDisk::new(1 << 30);
        sizes.iter().for_each(|size| disk.add_volume(*size));
        Self { env: TestEnv::new(disk.clone()), disk }
    }

    async fn try_restart(&self) -> Result<TestStore, StoreError> {
        self.env.kill().await;
        let mut settings = StoreSettings::with_capacity(1 << 30);
        (settings.segment_bytes, settings.small_block_bytes) = (16_000, 512);
        settings.reserve_bytes = Some(0);
        start(self.env.clone(), settings).await
    }

    async fn restart(&self) -> TestStore {
        self.try_restart().await.unwrap()
    }

    fn set_missing(&self, volume: usize, is_missing: bool) {
        self.disk.change_volume(volume, |it| {
            (it.is_broken, it.volume.missing) = (is_missing, is_missing.then(|| "gone".into()));
        });
    }
}

fn block(seed: u64) -> Block {
    let mut prng = Prng::new(seed);
    let bytes: Bytes = (0..500).flat_map(|_| prng.next_u64().to_le_bytes()).collect();
    (Cid::of(Codec::Raw, &bytes), bytes)
}

async fn put_all(store: &TestStore, seeds: std::ops::Range<u64>, owner: OwnerId) -> Vec<Block> {
    let blocks: Vec<Block> = seeds.map(block).collect();
    for (cid, bytes) in &blocks {
        store.put_verified(*cid, bytes.clone(), owner, false).await.unwrap();
    }
    blocks
}

/// Returns the blocks that are not held, and checks that every way of asking agrees.
async fn missing(store: &TestStore, blocks: &[Block]) -> Vec<Block> {
    let all = InventoryQuery { partitions: None, after: None, limit: 1000 };
    let rows = store.rows(all).await.unwrap().rows;
    let mut missing = Vec::new();
    for (cid, bytes) in blocks {
        let is_held = store.has(vec![*cid]).await.unwrap()[0];
        assert_eq!(rows.iter().any(|row| row.cid == *cid), is_held);
        assert_eq!(
            store.get_verified(*cid).await.ok().flatten().as_ref(),
            is_held.then_some(bytes)
        );
        if !is_held {
            assert_eq!(store.claim(vec![*cid], B, false).await.unwrap(), [None]);
            missing.push((*cid, bytes.clone()));
        }
    }
    missing
}

async fn states(store: &TestStore) -> Vec<DiskState> {
    store.disk_report().await.disks.iter().map(|disk| disk.state).collect()
}

async fn wait_until(condition: impl Fn() -> bool) {
    for _ in 0..100_000 {
        if condition() {
            return;
        }
        tokio::task::yield_now().await;
    }
    panic!("the writer did not get there");
}

#[tokio::test]
async fn volumes_fill_in_proportion_to_their_sizes_and_a_new_one_catches_up() {
    let fixture = Fixture::new(&[MIB, 2 * MIB]);
    let mut blocks = put_all(&fixture.restart().await, 0..120, A).await;
    let records = |volume| fixture.disk.volume_bytes(volume) / RECORD_BYTES;
    assert_eq!([0, 1].map(records), [40, 80]);
    fixture.disk.add_volume(MIB);
    let store = fixture.restart().await;
    blocks.extend(put_all(&store, 120..160, A).await);
    assert_eq!([0, 1, 2].map(records), [40, 80, 40]);
    assert_eq!(missing(&store, &blocks).await, []);
}

#[tokio::test]
async fn a_failed_sync_isolates_its_volume_and_the_put_goes_elsewhere() {
    let fixture = Fixture::new(&[MIB; 3]);
    let store = fixture.restart().await;
    let mut blocks = put_all(&store, 0..26, A).await;
    let mut summary = SummaryCache::new(store.clone(), Bugs::NONE, Counter::default());
    summary.refresh().await.unwrap();
    let on_first = fixture.disk.volume_bytes(0) / RECORD_BYTES;
    fixture.disk.change_volume(0, |it| it.sync_fails = true);
    blocks.extend(put_all(&store, 26..40, A).await);

    let lost = missing(&store, &blocks).await;
    assert_eq!((lost.len() as u64, store.usage().blocks), (on_first, 40 - on_first));
    let summary = summary.refresh().await.unwrap().summary;
    assert_eq!(summary.bucket(Partition::of(&lost[0].0)).rows, 0);
    let report = store.disk_report().await;
    assert_eq!((report.disks[0].state, report.missing_bytes), (Failed, on_first * RECORD_BYTES));
    assert!(report.disks[0].error.as_ref().unwrap().contains("input/output"));
    assert_eq!(store.disk_capacity(), (2 * MIB / 10 * 9, 3 * MIB / 10 * 9));
    let mut to_refill = Vec::new();
    for number in store.absent_segments().iter() {
        to_refill.extend(store.records_in(*number, 0).await.unwrap().into_iter().map(|it| it.1));
    }
    assert_eq!(to_refill, lost.iter().map(|block| block.0).collect::<Vec<_>>());

    for (cid, bytes) in lost {
        store.put(cid, bytes, OwnerId::REPAIR, false).await.unwrap();
    }
    assert_eq!((store.usage().blocks, store.disk_report().await.missing_bytes), (40, 0));
    assert_eq!(store.corrupt_found(), 0);
    fixture.env.kill().await;
    fixture.disk.crash_losing_all();
    fixture.set_missing(0, true);
    assert_eq!(missing(&fixture.restart().await, &blocks).await, []);
}

#[tokio::test]
async fn a_read_error_isolates_a_volume_but_the_last_one_stops_the_store() {
    let fixture = Fixture::new(&[MIB; 2]);
    let store = fixture.restart().await;
    let blocks = put_all(&store, 0..8, A).await;
    fixture.disk.change_volume(0, |it| it.is_broken = true);
    assert_eq!(store.get(blocks[0].0).await.unwrap(), None);
    assert_eq!(missing(&store, &blocks).await, blocks[..4]);
    store.check_disks().await.unwrap();
    assert_eq!((store.usage().blocks, store.usage().used_bytes), (4, 4 * RECORD_BYTES));
    fixture.disk.change_volume(1, |it| it.is_broken = true);
    assert!(store.get(blocks[7].0).await.is_err());
    assert!(store.failed().await.contains("no such device"));
}

#[tokio::test]
async fn each_dropout_counts_but_a_late_mount_does_not() {
    let fixture = Fixture::new(&[MIB; 2]);
    (0..2).for_each(|it| fixture.disk.change_volume(it, |disk| disk.volume.id = format!("{it}")));
    put_all(&fixture.restart().await, 0..8, A).await;
    fixture.set_missing(0, true);
    let store = fixture.restart().await;
    for dropouts in 0..4 {
        fixture.set_missing(0, false);
        assert!(store.reattach_disk(0).await.unwrap());
        let disks = store.disk_report().await.disks;
        let counts: Vec<_> = disks.iter().map(|disk| disk.errors.unwrap().dropouts).collect();
        assert_eq!(counts, [dropouts, 0]);
        fixture.disk.change_volume(0, |it| it.is_broken = true);
        store.check_disks().await.unwrap();
        store.check_disks().await.unwrap();
    }
}

#[tokio::test]
async fn puts_avoid_full_volumes_until_all_are_full() {
    let fixture = Fixture::new(&[4 * MIB, 4 * MIB, 4 * MIB]);
    let store = fixture.restart().await;
    let mut blocks = put_all(&store, 0..2, A).await;
    fixture.disk.change_volume(0, |it| it.is_over_quota = true);
    fixture.disk.change_volume(1, |it| it.volume.size_bytes = 1);
    blocks.extend(put_all(&store, 2..30, A).await);
    assert_eq!([0, 1, 2].map(|it| fixture.disk.volume_bytes(it) / RECORD_BYTES), [2, 0, 28]);
    assert_eq!(states(&store).await[1..], [Full, Online]);
    fixture.disk.change_volume(2, |it| it.is_over_quota = true);
    let (cid, bytes) = block(99);
    assert!(matches!(store.put(cid, bytes, A, false).await, Err(StoreError::Full { .. })));
    assert_eq!(missing(&store, &blocks).await, []);
}

#[tokio::test]
async fn a_missing_volume_returns_with_the_blocks_that_are_still_referenced() {
    let fixture = Fixture::new(&[MIB; 2]);
    let store = fixture.restart().await;
    let mut kept = put_all(&store, 0..8, A).await;
    let freed = put_all(&store, 8..16, B).await;
    store.stop().await;
    fixture.set_missing(0, true);
    let store = fixture.restart().await;
    assert_eq!(states(&store).await[0], Missing);
    assert_eq!(missing(&store, &kept).await, kept[..4]);
    // The blocks outlive their first owner if a walk restores another reference meanwhile.
    let other = OwnerId::from_bytes([0xC; 16]);
    store.restore_references(kept.iter().map(|it| it.0).collect(), other).await.unwrap();
    assert_eq!(store.release(A).await.unwrap().0, 0);
    assert_eq!(store.release(B).await.unwrap().0, 8);
    kept.extend(put_all(&store, 16..24, A).await);
    assert_eq!(store.usage().blocks, 12);

    fixture.set_missing(0, false);
    let store = fixture.restart().await;
    assert_eq!((missing(&store, &kept).await, store.usage().blocks), (vec![], 16));
    assert_eq!(missing(&store, &freed).await, freed);
    assert!(!store.has_unknown_references());
    wait_until(|| store.usage().used_bytes == 16 * RECORD_BYTES).await;
}

#[tokio::test]
async fn an_index_rebuild_waits_until_a_missing_volume_returns_or_is_removed() {
    for is_removed in [false, true] {
        let fixture = Fixture::new(&[MIB; 2]);
        let store = fixture.restart().await;
        let blocks = put_all(&store, 0..8, A).await;
        store.stop().await;
        fixture.disk.lose_index();
        fixture.set_missing(1, true);
        let error = fixture.try_restart().await.unwrap_err().fault().detail;
        assert!(error.contains("shoald remove-disk /1 --lost"), "{error}");
        fixture.set_missing(1, false);
        fixture.disk.change_volume(1, |it| it.is_removed = is_removed);
        let store = fixture.restart().await;
        assert_eq!(missing(&store, &blocks).await, blocks[if is_removed { 4 } else { 8 }..]);
    }
}

#[tokio::test]
async fn a_drained_volume_can_be_removed() {
    let fixture = Fixture::new(&[4 * MIB; 3]);
    let mut blocks = put_all(&fixture.restart().await, 0..26, A).await;
    fixture.disk.change_volume(0, |it| it.volume.is_draining = true);
    let store = fixture.restart().await;
    blocks.extend(put_all(&store, 26..30, A).await);
    wait_until(|| fixture.disk.volume_bytes(0) == 0).await;
    store.set_accepting(true).await.unwrap();
    assert_eq!(states(&store).await, [Drained, Online, Online]);
    fixture.env.kill().await;
    fixture.disk.crash_losing_all();
    fixture.disk.change_volume(0, |it| it.is_removed = true);
    let store = fixture.restart().await;
    assert_eq!((missing(&store, &blocks).await, store.lost_files()), (vec![], 0));
}

#[tokio::test]
async fn absent_blocks_do_not_keep_a_surplus_partition_from_being_deleted() {
    let fixture = Fixture::new(&[MIB; 2]);
    let store = fixture.restart().await;
    // The store does not verify CIDs, so these blocks can share a partition.
    let cid = |last: u8| {
        Cid::from_digest(Codec::Raw, std::array::from_fn(|at| last * u8::from(at == 31)))
    };
    let cids: Vec<Cid> = (0..8).map(cid).collect();
    for cid in &cids {
        store.put(*cid, block(0).1, A, false).await.unwrap();
    }
    fixture.disk.change_volume(0, |it| it.is_broken = true);
    store.check_disks().await.unwrap();
    let summary = store
        .summarize(StorageClass::Replicated, None, Bugs::NONE, &Counter::default(), None)
        .await
        .unwrap();
    let partition = Partition::of(&cids[0]);
    let confirmed = vec![(partition, summary.bucket(partition))];
    let deleted = store
        .delete_partitions(StorageClass::Replicated, confirmed, DeletionGuard::new(|| true))
        .await
        .unwrap();
    assert_eq!(deleted.blocks, 4);
    assert_eq!(store.owned_after(A, None, 99).await.unwrap(), cids[..4]);
}

#[tokio::test]
async fn a_read_only_volume_is_served_and_drained_without_being_changed() {
    let fixture = Fixture::new(&[MIB]);
    let store = fixture.restart().await;
    let mut blocks = put_all(&store, 0..2, A).await;
    put_all(&store, 2..10, B).await;
    fixture.disk.corrupt("0000000003.segment", |bytes| bytes.extend(b"a torn tail"));
    let size = fixture.disk.volume_bytes(0);
    fixture.disk.add_volume(8 * MIB);
    fixture.disk.change_volume(0, |it| it.volume.read_only = Some("read-only".into()));

    let store = fixture.restart().await;
    assert_eq!(states(&store).await, [DiskState::ReadOnly, Online]);
    store.release(B).await.unwrap();
    blocks.extend(put_all(&store, 10..30, A).await);
    assert!(missing(&store, &blocks).await.is_empty());
    assert_eq!(fixture.disk.volume_bytes(1), 20 * RECORD_BYTES);

    fixture.disk.change_volume(0, |it| it.volume.is_draining = true);
    let store = fixture.restart().await;
    wait_until(|| store.metrics().reclaimed_bytes.get() == 10 * RECORD_BYTES).await;
    assert_eq!(states(&fixture.restart().await).await, [Drained, Online]);
    assert_eq!(fixture.disk.volume_bytes(0), size);

    fixture.disk.change_volume(0, |it| it.volume.read_only = None);
    assert!(missing(&fixture.restart().await, &blocks).await.is_empty());
    assert_eq!(fixture.disk.volume_bytes(0), 0);
}

#[tokio::test]
async fn a_volume_keeps_room_for_the_small_blocks_that_it_has_no_copy_of() {
    let fixture = Fixture::new(&[10 * RECORD_BYTES]);
    let store = fixture.restart().await;
    store.note_small_copies(0, 0);
    // With their headers, these take as much space as four records.
    for bytes in (0..40).map(|number| Bytes::from(vec![number; 328])) {
        store.put(Cid::of(Codec::Raw, &bytes), bytes, A, false).await.unwrap();
    }
    assert_eq!(store.disk_report().await.free_bytes, Some(6 * RECORD_BYTES));
    fixture.env.advance(std::time::Duration::from_secs(60));
    put_all(&store, 0..6, A).await;
    let (cid, bytes) = block(6);
    assert!(matches!(store.put(cid, bytes, A, false).await, Err(StoreError::Full { .. })));
}

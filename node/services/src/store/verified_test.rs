//! Tests which reads skip SHA-256, and that none of them returns wrong bytes.

use bytes::Bytes;
use node_runtime::env::{Batch, Disk, Durability, Map};
use protocol_base::index::{BlockLocation, block_key};
use protocol_base::record::RecordHeader;
use protocol_base::{Cid, Codec, OwnerId};

use super::store_test::{A, B};
use super::testing::{MemoryDisk, TestEnv};
use super::{Store, StoreError, StoreSettings, segment, start};

/// Large enough for a segment, and for its hash to count as a computation.
const RECORD_BYTES: usize = 100_000;

struct Fixture {
    disk: MemoryDisk,
    env: TestEnv<MemoryDisk>,
    store: Store<TestEnv<MemoryDisk>>,
}

impl Fixture {
    async fn start(disk: MemoryDisk) -> Self {
        let mut settings = StoreSettings::with_capacity(8 << 20);
        (settings.reserve_bytes, settings.segment_bytes) = (Some(0), 1 << 20);
        let env = TestEnv::new(disk.clone());
        Self { store: start(env.clone(), settings).await.unwrap(), disk, env }
    }

    /// Returns a store with a verified record of each fill, in order.
    async fn with_records(records: &[(u8, OwnerId)]) -> Self {
        let fixture = Self::start(MemoryDisk::new(64 << 20)).await;
        for (fill, owner) in records {
            let (cid, bytes) = record(*fill);
            fixture.store.put_verified(cid, bytes, *owner, false).await.unwrap();
        }
        fixture
    }

    /// Waits until the writer has handled all earlier commands.
    async fn settle(&self) {
        self.store.set_accepting(true).await.unwrap();
    }

    async fn hashes_to_read(&self, fill: u8) -> usize {
        let (cid, bytes) = record(fill);
        self.settle().await;
        self.env.take_computations();
        assert!(self.store.get_verified(cid).await.unwrap() == Some(bytes));
        self.env.take_computations()
    }

    async fn assert_corrupt(&self, cid: Cid) {
        assert!(matches!(self.store.get_verified(cid).await, Err(StoreError::Corrupt { .. })));
        assert_eq!(self.store.has(vec![cid]).await.unwrap(), [false]);
    }

    async fn set_row(&self, map: Map, cid: &Cid, value: Bytes) {
        let mut batch = Batch::default();
        batch.put(map, block_key(cid), value);
        self.disk.write(batch, Durability::Synced).await.unwrap();
    }

    /// Replaces the first record with one that claims to be `cid` and has valid checksums.
    fn overwrite(&self, cid: Cid, bytes: &[u8]) {
        let header = RecordHeader::of(cid, A, false, bytes).unwrap().encode();
        let record = [&header[..], bytes].concat();
        let replace = |file: &mut Vec<u8>| file[..record.len()].copy_from_slice(&record);
        self.disk.corrupt(&segment::name_of(1), replace);
    }
}

fn record(fill: u8) -> (Cid, Bytes) {
    let bytes = Bytes::from(vec![fill; RECORD_BYTES]);
    (Cid::of(Codec::Raw, &bytes), bytes)
}

#[tokio::test]
async fn verified_record_is_not_hashed_after_a_restart_or_compaction() {
    let fixture =
        Fixture::with_records(&[(1, A), (2, A), (3, A), (4, B), (5, B), (6, B), (7, B)]).await;
    assert_eq!(fixture.hashes_to_read(1).await, 0);
    fixture.store.stop().await;
    let fixture = Fixture::start(fixture.disk).await;
    assert_eq!(fixture.hashes_to_read(2).await, 0);
    fixture.store.release(B).await.unwrap();
    fixture.settle().await;
    assert!(fixture.store.metrics().moved_bytes.get() >= 3 * RECORD_BYTES as u64);
    assert_eq!(fixture.hashes_to_read(3).await, 0);
}

#[tokio::test]
async fn record_without_a_verified_checksum_is_hashed_once() {
    let fixture = Fixture::with_records(&[(1, A)]).await;
    let (cid, bytes) = record(2);
    fixture.store.put(cid, bytes, A, false).await.unwrap();
    assert_eq!((fixture.hashes_to_read(2).await, fixture.hashes_to_read(2).await), (1, 0));
    fixture.store.stop().await;
    fixture.disk.lose_index();
    let fixture = Fixture::start(fixture.disk).await;
    assert_eq!((fixture.hashes_to_read(1).await, fixture.hashes_to_read(1).await), (1, 0));
}

#[tokio::test]
async fn detects_a_flipped_bit_in_a_verified_record() {
    let fixture = Fixture::with_records(&[(1, A)]).await;
    fixture.disk.corrupt(&segment::name_of(1), |file| file[5_000] ^= 1);
    fixture.assert_corrupt(record(1).0).await;
}

#[tokio::test]
async fn detects_a_forged_record_and_a_record_of_another_block() {
    for claimed in [1, 2] {
        let fixture = Fixture::with_records(&[(1, A)]).await;
        fixture.overwrite(record(claimed).0, &record(2).1);
        fixture.assert_corrupt(record(1).0).await;
    }
}

#[tokio::test]
async fn compaction_does_not_make_a_forged_record_verified() {
    let fixture = Fixture::with_records(&[(1, A), (2, B), (3, B)]).await;
    fixture.overwrite(record(1).0, &record(9).1);
    fixture.store.release(B).await.unwrap();
    fixture.settle().await;
    assert!(fixture.store.metrics().moved_bytes.get() > 0);
    fixture.assert_corrupt(record(1).0).await;
}

#[tokio::test]
async fn detects_a_location_that_points_at_another_verified_record() {
    let fixture = Fixture::with_records(&[(1, A), (2, A)]).await;
    let bytes = u32::try_from(RECORD_BYTES).unwrap();
    let first = BlockLocation::Segment { number: 1, offset: 0, bytes };
    fixture.set_row(Map::Blocks, &record(2).0, first.encode()).await;
    fixture.assert_corrupt(record(2).0).await;
}

#[tokio::test]
async fn small_block_is_read_until_it_is_corrupt_or_released() {
    let fixture = Fixture::with_records(&[]).await;
    let [altered, released] =
        ["one", "two"].map(|text| (Cid::of(Codec::Raw, text.as_bytes()), text));
    for ((cid, text), owner) in [(altered, A), (released, B)] {
        fixture.store.put_verified(cid, text.into(), owner, false).await.unwrap();
        assert_eq!(fixture.store.get_verified(cid).await.unwrap().unwrap(), text);
    }
    fixture.set_row(Map::Small, &altered.0, released.1.into()).await;
    fixture.assert_corrupt(altered.0).await;
    fixture.store.release(B).await.unwrap();
    assert_eq!(fixture.store.get_verified(released.0).await.unwrap(), None);
}

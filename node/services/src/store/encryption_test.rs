//! Tests a store that encrypts its records.

use std::cell::RefCell;

use bytes::Bytes;
use protocol_base::record::{SEALED_HEADER_BYTES, StoredHeader};
use protocol_base::sealing::{Cipher, DataKey};
use protocol_base::{Cid, Codec, OwnerId, Prng};

use super::store_test::{A, B, TestStore};
use super::testing::{MemoryDisk, TestEnv};
use super::{StoreError, StoreSettings, segment, start};

const BLOCK_BYTES: usize = 140_000;
const RECORD_BYTES: usize = SEALED_HEADER_BYTES + BLOCK_BYTES;

fn encrypting_disk() -> MemoryDisk {
    let mut disk = MemoryDisk::new(64 << 20);
    disk.cipher = Some(Cipher::new(DataKey::from_bytes([1; 32]), [2; 16]));
    disk
}

async fn restart(env: &TestEnv<MemoryDisk>) -> Result<TestStore, StoreError> {
    env.kill().await;
    let mut settings = StoreSettings::with_capacity(16 << 20);
    (settings.reserve_bytes, settings.segment_bytes) = (Some(0), 2 << 20);
    start(env.clone(), settings).await
}

/// Blocks with an even seed are compressible.
fn block(seed: u64) -> (Cid, Bytes) {
    let mut prng = Prng::new(seed);
    let mask = if seed.is_multiple_of(2) { 0x03 } else { 0xFF };
    let bytes: Bytes = (0..BLOCK_BYTES).map(|_| prng.next_u64().to_le_bytes()[0] & mask).collect();
    (Cid::of(Codec::Raw, &bytes), bytes)
}

async fn put(store: &TestStore, seed: u64, owner: OwnerId) {
    let (cid, bytes) = block(seed);
    store.put_verified(cid, bytes, owner, false).await.unwrap();
}

/// Checks that the store holds exactly the blocks below `count`, and returns their stored size.
async fn assert_holds(store: &TestStore, count: u64) -> u64 {
    for (cid, bytes) in (0..count).map(block) {
        assert!(store.get(cid).await.unwrap() == Some(bytes.clone()));
        assert!(store.get_verified(cid).await.unwrap() == Some(bytes));
    }
    let report = store.disk_report().await;
    assert_eq!(report.logical_bytes, count * BLOCK_BYTES as u64);
    report.stored_bytes
}

fn first_segment(disk: &MemoryDisk) -> Vec<u8> {
    let contents = RefCell::default();
    disk.corrupt(&segment::name_of(1), |bytes| drop(contents.replace(bytes.clone())));
    contents.into_inner()
}

#[tokio::test]
async fn encrypted_records_survive_compaction_a_crash_and_an_index_rebuild() {
    let disk = encrypting_disk();
    let env = TestEnv::new(disk.clone());
    let store = restart(&env).await.unwrap();
    store.enable_compression();
    for seed in 0..12 {
        put(&store, seed, if seed < 4 { A } else { B }).await;
    }
    let file = first_segment(&disk);
    let plain = block(1).1;
    assert!(!file.windows(16).any(|bytes| *bytes == plain[..16]));
    store.release(B).await.unwrap();
    let stored = assert_holds(&store, 4).await;
    assert!(stored < 3 * BLOCK_BYTES as u64, "compression comes first, but {stored} are stored");
    while store.usage().used_bytes != stored + 4 * SEALED_HEADER_BYTES as u64 {
        tokio::task::yield_now().await;
    }
    put(&store, 4, A).await;
    let stored = assert_holds(&store, 5).await;

    env.kill().await;
    disk.crash_losing_all();
    assert_eq!(assert_holds(&restart(&env).await.unwrap(), 5).await, stored);
    env.kill().await;
    disk.lose_index();
    assert_eq!(assert_holds(&restart(&env).await.unwrap(), 5).await, stored);
}

#[tokio::test]
async fn a_block_costs_one_computation_each_way_and_is_not_hashed() {
    let env = TestEnv::new(encrypting_disk());
    let store = restart(&env).await.unwrap();
    store.enable_compression();
    for seed in 0..2 {
        put(&store, seed, A).await;
        assert_eq!(env.take_computations(), 1);
        assert!(store.get_verified(block(seed).0).await.unwrap().is_some());
        assert_eq!(env.take_computations(), 1);
    }
}

#[tokio::test]
async fn an_altered_swapped_or_plain_record_is_not_served_and_can_be_rewritten() {
    let alterations: [fn(&mut Vec<u8>); 3] = [
        |file| file[1_000] ^= 1,
        |file| {
            // The second record, under the first one's CID and with valid checksums.
            let mut header = StoredHeader::decode(&file[RECORD_BYTES..]).unwrap();
            header.record.cid = block(0).0;
            file.copy_within(RECORD_BYTES.., 0);
            file[..SEALED_HEADER_BYTES].copy_from_slice(&header.encode());
        },
        |file| {
            let (cid, bytes) = block(0);
            let header = StoredHeader::of(cid, A, false, &bytes, None, None).unwrap();
            let record = [&header.encode()[..], &bytes].concat();
            file[..record.len()].copy_from_slice(&record);
        },
    ];
    for alter in alterations {
        let disk = encrypting_disk();
        let store = restart(&TestEnv::new(disk.clone())).await.unwrap();
        put(&store, 0, A).await;
        put(&store, 1, A).await;
        disk.corrupt(&segment::name_of(1), alter);
        assert!(matches!(store.get(block(0).0).await, Err(StoreError::Corrupt { .. })));
        put(&store, 0, OwnerId::REPAIR).await;
        assert_holds(&store, 2).await;
    }
}

#[tokio::test]
async fn compaction_does_not_copy_an_altered_record() {
    let disk = encrypting_disk();
    let store = restart(&TestEnv::new(disk.clone())).await.unwrap();
    for seed in 0..6 {
        put(&store, seed, if seed < 2 { A } else { B }).await;
    }
    disk.corrupt(&segment::name_of(1), |file| file[RECORD_BYTES + 1_000] ^= 1);
    store.release(B).await.unwrap();
    while store.usage().used_bytes > 2 * RECORD_BYTES as u64 {
        tokio::task::yield_now().await;
    }
    assert_eq!((store.corrupt_found(), store.usage().blocks), (1, 1));
    assert_eq!(store.metrics().moved_bytes.get(), RECORD_BYTES as u64);
    put(&store, 1, OwnerId::REPAIR).await;
    assert_holds(&store, 2).await;
}

#[tokio::test]
async fn a_store_refuses_segments_of_the_other_kind_and_leaves_them_whole() {
    for is_written_encrypted in [true, false] {
        let encrypting = encrypting_disk();
        let mut plain = encrypting.clone();
        plain.cipher = None;
        let (writer, reader) =
            if is_written_encrypted { (encrypting, plain) } else { (plain, encrypting) };
        let env = TestEnv::new(writer.clone());
        put(&restart(&env).await.unwrap(), 0, A).await;
        env.kill().await;
        writer.lose_index();
        let error = restart(&TestEnv::new(reader)).await.unwrap_err().fault().detail;
        assert!(error.contains("does not belong to this data directory"), "{error}");
        assert_holds(&restart(&env).await.unwrap(), 1).await;
    }
}

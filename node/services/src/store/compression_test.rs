//! Tests a store that mixes compressed and plain records.

use bytes::Bytes;
use protocol_base::{Cid, Codec, OwnerId, Prng};

use super::store_test::{A, B, TestStore};
use super::testing::{MemoryDisk, TestEnv};
use super::{StoreError, StoreSettings, segment, start};

const BLOCK_BYTES: u32 = 70_000;

async fn restart(env: &TestEnv<MemoryDisk>) -> TestStore {
    env.kill().await;
    let mut settings = StoreSettings::with_capacity(8 << 20);
    (settings.reserve_bytes, settings.segment_bytes) = (Some(0), 1 << 20);
    start(env.clone(), settings).await.unwrap()
}

/// Blocks with an even seed compress to about a quarter.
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
        assert_eq!(store.lengths(vec![cid]).await.unwrap(), [Some(BLOCK_BYTES)]);
        assert!(store.get(cid).await.unwrap() == Some(bytes.clone()));
        assert!(store.get_verified(cid).await.unwrap() == Some(bytes));
    }
    let report = store.disk_report().await;
    assert_eq!(report.logical_bytes, count * u64::from(BLOCK_BYTES));
    report.stored_bytes
}

#[tokio::test]
async fn mixed_records_survive_compaction_a_crash_and_an_index_rebuild() {
    let disk = MemoryDisk::new(64 << 20);
    let env = TestEnv::new(disk.clone());
    let store = restart(&env).await;
    put(&store, 0, A).await;
    assert_eq!(assert_holds(&store, 1).await, u64::from(BLOCK_BYTES), "it is off by default");
    store.enable_compression();
    for seed in 1..12 {
        put(&store, seed, if seed < 6 { A } else { B }).await;
    }
    assert_eq!(store.release(B).await.unwrap(), (6, 6 * u64::from(BLOCK_BYTES)));
    let stored = assert_holds(&store, 6).await;
    assert!((4 * 70_000..4 * 70_000 + 50_000).contains(&stored), "{stored}");
    while store.usage().used_bytes != stored + 6 * 80 {
        tokio::task::yield_now().await;
    }
    assert_eq!(assert_holds(&store, 6).await, stored);
    put(&store, 6, A).await;
    let stored = assert_holds(&store, 7).await;

    env.kill().await;
    disk.crash_losing_all();
    assert_eq!(assert_holds(&restart(&env).await, 7).await, stored);
    env.kill().await;
    disk.lose_index();
    assert_eq!(assert_holds(&restart(&env).await, 7).await, stored);
}

#[tokio::test]
async fn only_compressible_blocks_cost_a_computation_and_none_is_hashed() {
    let env = TestEnv::new(MemoryDisk::new(64 << 20));
    let store = restart(&env).await;
    store.enable_compression();
    for (seed, computations) in [(1, 0), (2, 1)] {
        env.take_computations();
        put(&store, seed, A).await;
        assert_eq!(env.take_computations(), computations);
        assert!(store.get_verified(block(seed).0).await.unwrap().is_some());
        assert_eq!(env.take_computations(), computations);
    }
}

#[tokio::test]
async fn a_corrupt_compressed_record_is_not_served_and_can_be_rewritten() {
    let disk = MemoryDisk::new(64 << 20);
    let store = restart(&TestEnv::new(disk.clone())).await;
    store.enable_compression();
    put(&store, 0, A).await;
    disk.corrupt(&segment::name_of(1), |bytes| bytes[1000] ^= 1);
    assert!(matches!(store.get_verified(block(0).0).await, Err(StoreError::Corrupt { .. })));
    assert_eq!(store.usage().blocks, 0);
    put(&store, 0, OwnerId::REPAIR).await;
    assert!(assert_holds(&store, 1).await < 25_000);
}

//! Tests the deletion of surplus partitions, on an in-memory disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use protocol_base::erasure::StorageClass;
use protocol_base::placement::Partition;
use protocol_base::{Cid, Codec, OwnerId};
use protocol_blocks::repair::{Bucket, Summary};

use super::store_test::{A, B, TestStore};
use super::testing::{MemoryDisk, TestEnv};
use super::{DeletionGuard, InventoryQuery, StoreSettings, start};

async fn store() -> TestStore {
    let env = TestEnv::new(MemoryDisk::new(10 << 20));
    let mut settings = StoreSettings::with_capacity(1 << 20);
    (settings.reserve_bytes, settings.small_block_bytes) = (Some(0), 50);
    start(env, settings).await.unwrap()
}

/// Stores blocks of 1 to `count` bytes, both small and in segments. Every third has two owners.
async fn fill(store: &TestStore, count: u8) -> Vec<Cid> {
    let mut cids = Vec::new();
    for number in 1..=count {
        let bytes = Bytes::from(vec![number; number.into()]);
        let cid = Cid::of(Codec::Raw, &bytes);
        for owner in if number % 3 == 0 { vec![A, B] } else { vec![B] } {
            store.put(cid, bytes.clone(), owner, true).await.unwrap();
        }
        cids.push(cid);
    }
    cids
}

/// Returns the digest of each non-empty partition.
async fn buckets(store: &TestStore) -> Vec<(Partition, Bucket)> {
    buckets_in(store, StorageClass::Replicated).await
}

async fn buckets_in(store: &TestStore, class: StorageClass) -> Vec<(Partition, Bucket)> {
    let wanted = InventoryQuery { partitions: None, after: None, limit: 5_000 };
    let mut summary = Summary::new();
    store.rows_in(class, wanted).await.unwrap().rows.iter().for_each(|row| summary.insert(row));
    summary.partitions().collect()
}

fn always() -> DeletionGuard {
    DeletionGuard::new(|| true)
}

#[tokio::test]
async fn deletes_only_the_confirmed_partitions() {
    let store = store().await;
    let cids = fill(&store, 100).await;
    let all = buckets(&store).await;
    let surplus: Vec<_> = all.iter().step_by(2).copied().collect();
    let deleted =
        store.delete_partitions(StorageClass::Replicated, surplus.clone(), always()).await.unwrap();
    let is_going =
        |cid: &Cid| surplus.iter().any(|(partition, _)| *partition == Partition::of(cid));
    let gone = cids.iter().filter(|cid| is_going(cid)).count() as u64;
    assert_eq!((deleted.partitions, deleted.blocks), (surplus.len() as u64, gone));
    assert_eq!(store.usage().blocks, 100 - gone);
    for (cid, held) in cids.iter().zip(store.has(cids.clone()).await.unwrap()) {
        assert_eq!(held, !is_going(cid));
        assert_eq!(store.owners(*cid).await.unwrap().is_empty(), is_going(cid));
    }
    let left: Vec<_> = all.iter().skip(1).step_by(2).copied().collect();
    assert_eq!(buckets(&store).await, left);
    // Releasing the owners frees everything that remains.
    store.release(A).await.unwrap();
    store.release(B).await.unwrap();
    assert_eq!(store.usage().blocks, 0);
    assert_eq!(store.owners_after(None, 10).await.unwrap(), []);
}

#[tokio::test]
async fn keeps_partitions_that_changed_since_confirmation() {
    let store = store().await;
    let cids = fill(&store, 10).await;
    let all = buckets(&store).await;
    // Since the digests were taken, three blocks lost an owner, one gained and lost one, and one
    // gained one.
    store.claim(vec![cids[0]], A, false).await.unwrap();
    store.release(A).await.unwrap();
    store.claim(vec![cids[3]], A, false).await.unwrap();
    let changed = [cids[2], cids[5], cids[8], cids[3]].map(|cid| Partition::of(&cid));
    let deleted =
        store.delete_partitions(StorageClass::Replicated, all.clone(), always()).await.unwrap();
    assert_eq!(deleted.partitions, 6);
    let left: Vec<Partition> =
        buckets(&store).await.into_iter().map(|(partition, _)| partition).collect();
    let mut changed = changed.to_vec();
    changed.sort();
    assert_eq!(left, changed);
}

#[tokio::test]
async fn deletes_nothing_unless_the_condition_holds() {
    let store = store().await;
    fill(&store, 10).await;
    let all = buckets(&store).await;
    let may = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&may);
    let guard = DeletionGuard::new(move || flag.load(Ordering::Relaxed));
    let deleted = store
        .delete_partitions(StorageClass::Replicated, all.clone(), guard.clone())
        .await
        .unwrap();
    assert_eq!((deleted.partitions, store.usage().blocks), (0, 10));
    assert_eq!(buckets(&store).await, all);
    may.store(true, Ordering::Relaxed);
    assert_eq!(
        store.delete_partitions(StorageClass::Replicated, all, guard).await.unwrap().partitions,
        10
    );
}

#[tokio::test]
async fn keeps_the_references_of_corrupt_blocks() {
    let store = store().await;
    let cids = fill(&store, 4).await;
    // A corrupt block's references are in no inventory.
    let wrong = Cid::of(Codec::Raw, b"right");
    store.put(wrong, Bytes::from_static(b"wrong"), A, false).await.unwrap();
    let all = buckets(&store).await;
    store.mark_corrupt(wrong).await;
    let mut confirmed = all.clone();
    confirmed.extend(all.iter().map(|(partition, _)| (*partition, Bucket::default())));
    assert_eq!(
        store
            .delete_partitions(StorageClass::Replicated, confirmed, always())
            .await
            .unwrap()
            .partitions,
        4
    );
    assert_eq!(store.has(cids).await.unwrap(), [false; 4]);
    store.put(wrong, Bytes::from_static(b"right"), OwnerId::REPAIR, false).await.unwrap();
    assert_eq!(buckets(&store).await.len(), 1, "the reference was kept");
}

#[tokio::test]
async fn deleting_a_partition_in_one_class_keeps_the_other_classes() {
    let classes = ["replicated", "2+1", "4+2"].map(|text| text.parse::<StorageClass>().unwrap());
    let keys = classes.map(|class| Cid::of(Codec::Raw, b"block").in_class(class));
    for surplus in classes {
        let store = store().await;
        for key in keys {
            store.put(key, Bytes::from(vec![1; 100]), A, false).await.unwrap();
        }
        let confirmed = buckets_in(&store, surplus).await;
        for other in classes.into_iter().filter(|class| *class != surplus) {
            let deleted = store.delete_partitions(other, confirmed.clone(), always()).await;
            assert_eq!(deleted.unwrap().partitions, 0, "a confirmation covers one class");
        }
        let deleted = store.delete_partitions(surplus, confirmed, always()).await.unwrap();
        assert_eq!((deleted.partitions, deleted.blocks), (1, 1));
        assert_eq!(store.has(keys.to_vec()).await.unwrap(), classes.map(|class| class != surplus));
        let kept: Vec<Cid> = keys.into_iter().filter(|key| key.class() != surplus).collect();
        assert_eq!(store.owned_after(A, None, 10).await.unwrap(), kept);
    }
}

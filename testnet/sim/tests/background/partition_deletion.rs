//! Deleting a partition that is too large for one write.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use node_services::store::{DeletedPartitions, DeletionGuard, Store};
use protocol_base::OwnerId;
use protocol_base::erasure::StorageClass;
use protocol_base::limits::STORE_DROP_ROWS_MAX;
use protocol_base::placement::Partition;
use protocol_blocks::repair::Bucket;
use protocol_metadata::metadata::upload_in;
use testnet_sim::{Machine, SimEnv, World};

use super::{block, full_scan, holds, put, start_store};

/// References to block 0, as that many identical files would create.
const OWNERS: u64 = STORE_DROP_ROWS_MAX as u64 + 100;

type Confirmed = Vec<(Partition, Bucket)>;

fn with_large_partition(test: impl AsyncFnOnce(&World, &Store<SimEnv>, Confirmed)) {
    let body = async |world: World| {
        let machine = Machine::new(&world, 0);
        let store = start_store(&machine).await;
        let puts = stream::iter(0..OWNERS).map(|number| put(&store, 0, upload_in(1, 2 * number)));
        puts.buffer_unordered(256).count().await;
        let confirmed = full_scan(&store).await.partitions().collect();
        test(&world, &store, confirmed).await;
    };
    testnet_sim::run(1, false, body).expect("the runtime starts");
}

async fn owners(store: &Store<SimEnv>, limit: usize) -> Vec<OwnerId> {
    store.owners_after(None, limit).await.expect("the index is readable")
}

async fn delete_partitions(store: &Store<SimEnv>, confirmed: Confirmed) -> DeletedPartitions {
    store
        .delete_partitions(StorageClass::Replicated, confirmed, DeletionGuard::new(|| true))
        .await
        .expect("the disk works")
}

#[test]
fn a_large_partition_is_deleted() {
    with_large_partition(async |_, store, confirmed| {
        let deleted = delete_partitions(store, confirmed).await;
        assert_eq!(deleted, DeletedPartitions { partitions: 1, blocks: 1, bytes: 8, too_large: 0 });
        assert_eq!((store.usage().blocks, owners(store, 1).await), (0, Vec::new()));
        assert_eq!(store.owners(block(0).0).await.unwrap(), []);
    });
}

#[test]
fn a_large_partition_that_differs_from_the_confirmation_is_untouched() {
    with_large_partition(async |_, store, confirmed| {
        // The count stays the same, and only the last range differs.
        store.release(upload_in(1, 2 * (OWNERS - 1))).await.unwrap();
        put(store, 0, upload_in(2, 0)).await;
        assert_eq!(delete_partitions(store, confirmed).await, DeletedPartitions::default());
        assert_eq!(owners(store, usize::MAX).await.len() as u64, OWNERS);
    });
}

#[test]
fn a_reference_added_during_the_deletion_keeps_its_block() {
    // One late owner sorts into a range that is already deleted, the other into one that is not.
    for late in [upload_in(1, 1), upload_in(2, 0)] {
        with_large_partition(async |world, store, confirmed| {
            let add = async {
                while owners(store, 1).await == [upload_in(1, 0)] {
                    world.clock().sleep(Duration::from_micros(100)).await;
                }
                store.claim(vec![block(0).0], late, false).await.unwrap()
            };
            let (deleted, claimed) = tokio::join!(delete_partitions(store, confirmed), add);
            assert_eq!((claimed, deleted.blocks), (vec![Some(8)], 0));
            assert!(owners(store, usize::MAX).await.contains(&late));
            assert_eq!(store.get(block(0).0).await.unwrap(), Some(block(0).1));
        });
    }
}

#[test]
fn an_expired_confirmation_stops_the_deletion_and_a_new_one_completes_it() {
    with_large_partition(async |_, store, confirmed| {
        let checks = AtomicU32::new(0);
        let expiring = DeletionGuard::new(move || checks.fetch_add(1, Ordering::Relaxed) < 3);
        assert_eq!(
            store.delete_partitions(StorageClass::Replicated, confirmed, expiring).await.unwrap(),
            DeletedPartitions::default()
        );
        let left = owners(store, usize::MAX).await.len() as u64;
        assert!(0 < left && left < OWNERS, "{left} references are left");
        assert!(holds(store, 0).await);

        let confirmed = full_scan(store).await.partitions().collect();
        assert_eq!(delete_partitions(store, confirmed).await.partitions, 1);
        assert!(!holds(store, 0).await);
    });
}

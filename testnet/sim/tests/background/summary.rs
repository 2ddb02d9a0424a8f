//! The incremental inventory summary, compared with a full scan.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use node_peer::repair::ScanMetrics;
use node_services::store::{DeletionGuard, Store, SummaryCache};
use protocol_base::erasure::StorageClass;
use protocol_base::fault_injection::Bugs;
use protocol_base::limits::FULL_SCAN_INTERVAL;
use protocol_base::{OwnerId, Prng};
use protocol_metadata::metadata::upload_in;
use testnet_sim::{Machine, SimEnv, World};

use super::{block, full_scan, put, start_store};

const SEEDS: u64 = 20;

/// Applies one random operation of those that can change the inventory.
async fn mutate(store: &Store<SimEnv>, mut prng: Prng) {
    let (number, owner) = (prng.below(150), upload_in(1, prng.below(8)));
    let (cid, bytes) = block(number);
    match prng.below(12) {
        0..5 => put(store, number, owner).await,
        5 | 6 => {
            let cids = (0..40).map(|_| block(prng.below(150)).0).collect();
            store.claim(cids, owner, false).await.expect("the disk works");
        }
        7 => drop(store.release(owner).await.expect("the disk works")),
        8 | 9 => {
            // The store trusts its caller, so this plants a corrupt replica unless one is stored.
            let corrupt = Bytes::from(vec![0xFF; bytes.len()]);
            store.put(cid, corrupt, owner, false).await.expect("the disk works");
            store.mark_corrupt(cid).await;
        }
        10 => {
            // Rewrites change no reference. They fail for blocks that have none.
            let rewrite = |(cid, bytes)| store.put(cid, bytes, OwnerId::REPAIR, false);
            join_all((number..number + 40).map(block).map(rewrite)).await;
        }
        _ => {
            let summary = full_scan(store).await;
            let some = summary.partitions().filter(|_| prng.chance(1, 8)).collect();
            store
                .delete_partitions(StorageClass::Replicated, some, DeletionGuard::new(|| true))
                .await
                .expect("the disk works");
        }
    }
}

#[test]
#[ignore = "long"]
fn the_incremental_summary_equals_a_full_scan() {
    for seed in crate::seeds(SEEDS) {
        let body = async |world: World| {
            let (machine, mut prng) = (Machine::new(&world, 0), world.prng());
            let store = start_store(&machine).await;
            let mut cache = SummaryCache::new(store.clone(), Bugs::NONE, Default::default());
            assert!(cache.refresh().await.unwrap().is_full_scan);
            for step in 0..40 {
                let writes = join_all((0..8).map(|_| mutate(&store, prng.fork())));
                // A refresh races with the writes, and is sometimes cancelled.
                let mut delay = |micros| Duration::from_micros(prng.below(micros));
                let (clock, start, timeout) = (world.clock(), delay(8_000), delay(1_000));
                let racing = async {
                    clock.sleep(start).await;
                    tokio::select! {
                        biased;
                        refreshed = cache.refresh() => drop(refreshed.unwrap()),
                        () = clock.sleep(timeout) => {}
                    }
                };
                tokio::join!(writes, racing);
                let refreshed = cache.refresh().await.unwrap();
                assert!(!refreshed.is_full_scan);
                let scanned = full_scan(&store).await;
                let is_equal = refreshed.summary.partitions().eq(scanned.partitions());
                assert!(is_equal, "seed {seed}, step {step}");
            }
            assert!(store.corrupt_found() > 0 && store.usage().blocks > 0);
        };
        testnet_sim::run(seed, false, body).unwrap();
    }
}

#[test]
fn a_refresh_reads_only_changed_partitions_until_the_daily_scan() {
    let body = async |world: World| {
        let machine = Machine::new(&world, 0);
        let store = start_store(&machine).await;
        let (old, new) = (upload_in(1, 0), upload_in(1, 1));
        join_all((0..200).map(|number| put(&store, number, old))).await;
        let rows = ScanMetrics::default().summary_rows;
        let mut cache = SummaryCache::new(store.clone(), Bugs::NONE, rows.clone());
        let mut rows_read = async || {
            let before = rows.get();
            cache.refresh().await.unwrap();
            rows.get() - before
        };
        assert_eq!(rows_read().await, 200);
        assert_eq!(rows_read().await, 0);
        put(&store, 7, new).await;
        put(&store, 200, new).await;
        assert_eq!(rows_read().await, 3);
        store.release(new).await.unwrap();
        assert_eq!(rows_read().await, 1);
        world.clock().sleep(FULL_SCAN_INTERVAL).await;
        assert_eq!(rows_read().await, 200);
        assert_eq!(rows_read().await, 0);
    };
    testnet_sim::run(1, false, body).unwrap();
}

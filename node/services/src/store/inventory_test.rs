//! Tests inventory listing, on an in-memory disk.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use node_runtime::env::{DiskError, Map, MapReader};
use protocol_base::erasure::StorageClass;
use protocol_base::index::{self, BlockLocation};
use protocol_base::placement::Partition;
use protocol_base::{Cid, Codec};
use protocol_blocks::repair::{Row, RowKey};
use protocol_metadata::metadata::Source;

use super::store_test::{A, B};
use super::testing::{MemoryDisk, TestEnv};
use super::{InventoryQuery, Store, StoreSettings, inventory, start};

async fn store() -> Store<TestEnv<MemoryDisk>> {
    let env = TestEnv::new(MemoryDisk::new(10 << 20));
    let mut settings = StoreSettings::with_capacity(1 << 20);
    settings.reserve_bytes = Some(0);
    start(env, settings).await.unwrap()
}

/// Stores blocks of 1 to `count` bytes, every third with two owners. Returns their sorted rows.
async fn fill(store: &Store<TestEnv<MemoryDisk>>, count: u8) -> Vec<Row> {
    let mut rows = Vec::new();
    for number in 1..=count {
        let bytes = Bytes::from(vec![number; number.into()]);
        let cid = Cid::of(if number % 2 == 0 { Codec::Raw } else { Codec::DagPb }, &bytes);
        let owners = if number % 3 == 0 { vec![A, B] } else { vec![B] };
        for owner in owners {
            store.put(cid, bytes.clone(), owner, false).await.unwrap();
            rows.push(Row { cid, owner, root: false, bytes: number.into() });
        }
    }
    rows.sort_unstable();
    rows
}

async fn all(
    store: &Store<TestEnv<MemoryDisk>>,
    partitions: Option<Vec<Partition>>,
    limit: usize,
) -> Vec<Row> {
    let partitions: Option<Arc<[Partition]>> = partitions.map(Into::into);
    let (mut found, mut after): (Vec<Row>, Option<RowKey>) = (Vec::new(), None);
    loop {
        let wanted = InventoryQuery { partitions: partitions.clone(), after, limit };
        let page = store.rows(wanted).await.unwrap();
        assert!(page.rows.len() <= limit);
        found.extend(page.rows);
        let Some(next) = page.next else { return found };
        assert!(after < Some(next), "the cursor advances");
        after = Some(next);
    }
}

#[tokio::test]
async fn lists_all_rows_in_order_for_any_page_size() {
    let store = store().await;
    let rows = fill(&store, 120).await;
    for limit in [1, 7, 160, 5_000] {
        assert_eq!(all(&store, None, limit).await, rows, "{limit}");
    }
}

#[tokio::test]
async fn lists_only_the_selected_partitions() {
    let store = store().await;
    let rows = fill(&store, 120).await;
    let held: BTreeSet<Partition> = rows.iter().map(Row::partition).collect();
    // Select every other non-empty partition, and many empty ones.
    let mut wanted: BTreeSet<Partition> = held.iter().step_by(2).copied().collect();
    wanted.extend(Partition::all().step_by(100).filter(|partition| !held.contains(partition)));
    let expected: Vec<Row> =
        rows.iter().filter(|row| wanted.contains(&row.partition())).copied().collect();
    let wanted: Vec<Partition> = wanted.into_iter().collect();
    for limit in [1, 10, 5_000] {
        assert_eq!(all(&store, Some(wanted.clone()), limit).await, expected, "{limit}");
    }
    assert_eq!(all(&store, Some(Vec::new()), 1).await, []);
}

#[tokio::test]
async fn omits_corrupt_blocks_and_released_references() {
    let store = store().await;
    let mut rows = fill(&store, 10).await;
    // Store bytes that do not match their CID.
    let wrong = Cid::of(Codec::Raw, b"right");
    store.put(wrong, Bytes::from_static(b"wrong"), A, false).await.unwrap();
    assert_eq!(all(&store, None, 3).await.len(), rows.len() + 1);
    store.mark_corrupt(wrong).await;
    assert_eq!(all(&store, None, 3).await, rows);
    store.release(A).await.unwrap();
    rows.retain(|row| row.owner != A);
    assert_eq!(all(&store, None, 3).await, rows);
}

#[tokio::test]
async fn rebuilt_index_lists_the_owners_named_in_records() {
    let disk = MemoryDisk::new(10 << 20);
    let env = TestEnv::new(disk.clone());
    let mut settings = StoreSettings::with_capacity(1 << 20);
    (settings.reserve_bytes, settings.small_block_bytes) = (Some(0), 0);
    let store = start(env.clone(), settings.clone()).await.unwrap();
    let rows = fill(&store, 10).await;
    env.kill().await;
    disk.lose_index();
    let store = start(env, settings).await.unwrap();
    // A record names only its block's first owner. Repair restores the others.
    let found = all(&store, None, 3).await;
    assert!(found.iter().all(|row| rows.contains(row)), "{found:?} of {rows:?}");
    let blocks = |rows: &[Row]| rows.iter().map(|row| row.cid.to_string()).collect::<BTreeSet<_>>();
    assert_eq!(blocks(&found), blocks(&rows));
}

/// An index that counts its seeks and the rows that they return.
#[derive(Default)]
struct CountedIndex {
    blocks: BTreeMap<Bytes, Bytes>,
    references: BTreeMap<Bytes, Bytes>,
    cost: Cell<(usize, usize)>,
}

impl MapReader for CountedIndex {
    fn get(&self, map: Map, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        Ok(self.scan(map, key, Some(&index::key_after(key)), 1)?.pop().map(|(_, value)| value))
    }

    fn scan(
        &self,
        map: Map,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        let rows = if map == Map::Blocks { &self.blocks } else { &self.references };
        let found = rows.scan(from, until, limit).unwrap();
        let (seeks, returned) = self.cost.get();
        self.cost.set((seeks + 1, returned + found.len()));
        Ok(found)
    }
}

#[test]
fn listing_seeks_per_batch_and_not_per_row() {
    let mut counted = CountedIndex::default();
    let mut rows = Vec::new();
    for number in 0..4_000_u32 {
        let cid = Cid::of(Codec::Raw, &number.to_be_bytes());
        let is_stored = number % 7 != 0;
        let is_referenced = number % 5 != 0;
        if is_stored {
            let location = BlockLocation::Small { bytes: number, checksum: 0 };
            counted.blocks.insert(index::block_key(&cid), location.encode());
        }
        if is_referenced {
            let [key, _] = index::reference_keys(&cid, &A);
            counted.references.insert(key, Bytes::new());
        }
        if is_stored && is_referenced {
            rows.push(Row { cid, owner: A, root: false, bytes: number });
        }
    }
    rows.sort_unstable();
    let list = |partitions| {
        let wanted = InventoryQuery { partitions, after: None, limit: usize::MAX };
        (
            inventory::read(&counted, StorageClass::Replicated, &wanted).unwrap().rows,
            counted.cost.take(),
        )
    };

    let (found, (seeks, _)) = list(None);
    assert_eq!(found, rows);
    assert!(seeks <= 12, "{seeks} seeks");

    let scattered: Vec<Partition> = rows.iter().step_by(1_000).map(Row::partition).collect();
    rows.retain(|row| scattered.contains(&row.partition()));
    let (found, (seeks, returned)) = list(Some(scattered.as_slice().into()));
    assert_eq!(found, rows);
    // Two per partition, and one more if its last block is missing.
    assert!(seeks <= 3 * scattered.len(), "{seeks} seeks");
    assert!(returned <= 70 * scattered.len(), "{returned} rows");
}

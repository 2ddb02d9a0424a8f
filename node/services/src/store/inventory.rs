//! Lists this peer's inventory: one row per reference to a stored block, in block order.
//!
//! Reference keys start with the block's digest, so a partition is one key range. Corrupt blocks
//! are omitted because they cannot be served, and so is the placeholder owner `OwnerId::REPAIR`.
//! The `root` flag is always false, because nothing uses it. Only the index is read.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use node_runtime::env::{Database, Disk, DiskError, Env, Map, MapReader};
use protocol_base::erasure::StorageClass;
use protocol_base::index::{self, BlockLocation};
use protocol_base::placement::Partition;
use protocol_base::{Cid, OwnerId};
use protocol_blocks::repair::{Row, RowKey};

use super::error::StoreError;
use super::handle::Store;

/// References examined per call. This takes a few milliseconds, after which other reads get a turn.
const EXAMINED_MAX: usize = 4096;

/// References per scan when listing all partitions.
const FULL_SCAN_ROWS: usize = 1024;
/// References per scan when listing selected partitions, each of which may have only a few.
const PARTITION_SCAN_ROWS: usize = 64;

/// A request for one page of the inventory.
#[derive(Clone, Debug)]
pub struct InventoryQuery {
    /// The partitions to list, sorted, or `None` for all.
    pub partitions: Option<Arc<[Partition]>>,
    /// Start after this row.
    pub after: Option<RowKey>,
    /// Maximum number of rows. Must be at least one.
    pub limit: usize,
}

/// One page of the inventory.
#[derive(Clone, Debug, Default)]
pub struct InventoryPage {
    /// The rows, in key order.
    pub rows: Vec<Row>,
    /// The `after` of the next page, if there may be one.
    pub next: Option<RowKey>,
}

impl InventoryQuery {
    fn has(&self, partition: Partition) -> bool {
        self.partitions.as_ref().is_none_or(|all| all.binary_search(&partition).is_ok())
    }

    fn lists(&self, class: StorageClass, reference: &RowKey) -> bool {
        reference.owner != OwnerId::REPAIR
            && reference.cid.class() == class
            && self.has(Partition::of(&reference.cid))
    }

    /// Returns the first key to scan, or `None` if no partition is selected.
    fn begin(&self) -> Option<Bytes> {
        let first = match &self.partitions {
            Some(partitions) => index::references_from(*partitions.first()?),
            None => Bytes::from_static(index::REFERENCES),
        };
        let next_key = self.after.map(|after| {
            let [key, _] = index::reference_keys(&after.cid, &after.owner);
            index::key_after(&key)
        });
        Some(next_key.map_or(first.clone(), |next_key| next_key.max(first)))
    }

    /// Returns where to continue after `key`, skipping to the next wanted partition if necessary.
    fn resume_after(&self, key: &[u8]) -> Option<Bytes> {
        let at = index::reference_in(key).map(|reference| Partition::of(&reference.cid));
        let (Some(partitions), Some(at)) = (&self.partitions, at.filter(|at| !self.has(*at)))
        else {
            return Some(index::key_after(key));
        };
        let next = partitions.partition_point(|partition| *partition < at);
        partitions.get(next).map(|partition| index::references_from(*partition))
    }
}

impl<E: Env> Store<E> {
    /// Returns a page of the replicas from one snapshot. It can have fewer than `limit` rows, or
    /// none, even if more follow. Cost: two index seeks per selected partition or batch of rows.
    pub async fn rows(&self, wanted: InventoryQuery) -> Result<InventoryPage, StoreError> {
        self.rows_in(StorageClass::Replicated, wanted).await
    }

    /// Like [`Self::rows`], for any class. Each class has an inventory of its own.
    pub async fn rows_in(
        &self,
        class: StorageClass,
        wanted: InventoryQuery,
    ) -> Result<InventoryPage, StoreError> {
        self.shared.check()?;
        let disk = self.shared.env.disk();
        let absent = self.shared.volumes.absent();
        let list = move |reader: &dyn MapReader| read(&absent.mask(reader), class, &wanted);
        let rows = disk.query(Database::Blocks, list).await;
        rows.map_err(|error| self.shared.disk_error(error))
    }
}

pub(super) fn read(
    reader: &dyn MapReader,
    class: StorageClass,
    wanted: &InventoryQuery,
) -> Result<InventoryPage, DiskError> {
    let (_, until) = index::range_of(index::REFERENCES);
    let scan_rows = if wanted.partitions.is_some() { PARTITION_SCAN_ROWS } else { FULL_SCAN_ROWS };
    let mut found = InventoryPage::default();
    let mut examined = 0;
    let mut last = wanted.after;
    let mut from = wanted.begin();
    while let Some(begin) = from.take() {
        let keys = reader.scan(Map::References, &begin, until.as_deref(), scan_rows)?;
        if keys.len() == scan_rows {
            from = keys.last().and_then(|(key, _)| wanted.resume_after(key));
        }
        let references = keys.iter().filter_map(|(key, _)| index::reference_in(key));
        let last_listed = references.clone().rfind(|at| wanted.lists(class, at));
        let mut blocks = BlockCursor {
            reader,
            until: last_listed.map(|at| index::key_after(&index::block_key(&at.cid))),
            scan_rows,
            scanned: VecDeque::new(),
        };
        for at in references {
            if found.rows.len() >= wanted.limit || examined >= EXAMINED_MAX {
                found.next = last;
                return Ok(found);
            }
            examined += 1;
            last = Some(at);
            if wanted.lists(class, &at)
                && let Some(bytes) = blocks.held_bytes(&at.cid)?
            {
                found.rows.push(Row { cid: at.cid, owner: at.owner, root: false, bytes });
            }
        }
    }
    Ok(found)
}

/// Looks up blocks in ascending order by scanning, which is far cheaper than a lookup for each.
struct BlockCursor<'a> {
    reader: &'a dyn MapReader,
    /// The key after the last block that will be looked up.
    until: Option<Bytes>,
    scan_rows: usize,
    scanned: VecDeque<(Bytes, Bytes)>,
}

impl BlockCursor<'_> {
    /// Returns a block's length, or `None` if it is missing or corrupt.
    fn held_bytes(&mut self, cid: &Cid) -> Result<Option<u32>, DiskError> {
        let key = index::block_key(cid);
        while self.scanned.front().is_some_and(|(found, _)| *found < key) {
            self.scanned.pop_front();
        }
        if self.scanned.is_empty() {
            let until = self.until.as_deref();
            self.scanned = self.reader.scan(Map::Blocks, &key, until, self.scan_rows)?.into();
        }
        let row = self.scanned.front().filter(|(found, _)| *found == key);
        let location = row.and_then(|(_, value)| BlockLocation::decode(value));
        let location = location.filter(|location| location.is_held());
        Ok(location.and_then(|location| u32::try_from(location.block_bytes()).ok()))
    }
}

//! [`BlockCache`], an in-memory cache of verified blocks that is bounded in bytes.
//!
//! It keeps frequently and recently read blocks, so a one-off read does not evict popular ones. It
//! has no background task and no time-based policy, so the same calls always keep the same blocks.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard, RwLock};
use protocol_base::Cid;

use super::metrics::CacheMetrics;
use super::slot::Slot;
use super::table::Table;
use super::verified::VerifiedBlock;
use crate::env::Env;

/// Memory per entry besides its bytes: the CID, list nodes and a share of the hash table. It is
/// estimated from the type sizes and rounded up. Caching many empty blocks would measure it.
pub const ENTRY_OVERHEAD_BYTES: u32 = 512;

/// Smaller blocks are copied before they are cached. Otherwise they would keep their whole frame
/// alive, including a head of up to 64 KiB that is not counted.
const COPIED_BELOW_BYTES: usize = 64 << 10;

/// A handle to the block cache. Clones share it.
#[derive(Clone)]
pub struct BlockCache {
    /// `None` if the cache is disabled.
    enabled: Option<Enabled>,
    metrics: CacheMetrics,
}

#[derive(Clone)]
struct Enabled {
    /// Occasionally replaced by a resized table with the same blocks.
    table: Arc<RwLock<Table>>,
    /// Held during an insert and its evictions, so that the cache exceeds its capacity by at most
    /// one block.
    insert_lock: Arc<Mutex<()>>,
}

impl Enabled {
    fn table(&self) -> Table {
        self.table.read().clone()
    }

    /// Returns `None` instead of waiting for the lock, because resizing a large table takes seconds.
    fn try_lock(&self) -> Option<MutexGuard<'_, ()>> {
        self.insert_lock.try_lock()
    }
}

impl fmt::Debug for BlockCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlockCache").field("metrics", &self.metrics).finish_non_exhaustive()
    }
}

impl BlockCache {
    /// Returns an empty cache that uses at most `capacity_bytes`, plus one block during an insert.
    /// Zero disables it.
    #[must_use]
    pub fn new(capacity_bytes: u64) -> Self {
        let metrics = CacheMetrics::default();
        metrics.capacity_bytes.set(i64::try_from(capacity_bytes).unwrap_or(i64::MAX));
        let enabled = (capacity_bytes > 0).then(|| Enabled {
            table: Arc::new(RwLock::new(Table::new(capacity_bytes))),
            insert_lock: Arc::default(),
        });
        Self { enabled, metrics }
    }

    /// Returns a cached block. Hits and misses both count towards the block's frequency, which
    /// decides its admission.
    #[must_use]
    pub fn get(&self, cid: &Cid) -> Option<Bytes> {
        // A block that is being evicted counts as a miss.
        let found = self.enabled.as_ref()?.table().blocks.get(cid).and_then(|slot| slot.bytes());
        if found.is_some() {
            self.metrics.hits.inc();
        } else {
            self.metrics.misses.inc();
        }
        found
    }

    /// Returns whether a block is cached, without counting an access.
    #[must_use]
    pub fn contains(&self, cid: &Cid) -> bool {
        self.enabled.as_ref().is_some_and(|enabled| enabled.table().blocks.contains_key(cid))
    }

    /// Offers a block to the cache. It is admitted if it is read more often than the blocks it
    /// would evict, and is skipped during a concurrent insert.
    ///
    /// Cost: a copy of a small block, and the bookkeeping for reads since the last call. A few calls
    /// in a cache's lifetime also rebuild its table.
    pub fn put(&self, block: &VerifiedBlock) {
        if self.insert(block) {
            self.resize();
        }
    }

    /// Like [`Self::put`], but rebuilds the table where that does not block other tasks.
    pub async fn offer(&self, env: &impl Env, block: &VerifiedBlock) {
        if self.insert(block) {
            let cache = self.clone();
            env.compute(move || cache.resize()).await;
        }
    }

    /// Inserts a block, and returns whether the table now needs resizing.
    fn insert(&self, block: &VerifiedBlock) -> bool {
        let Some(enabled) = &self.enabled else { return false };
        let bytes = match block.bytes() {
            short if short.len() < COPIED_BELOW_BYTES => Bytes::copy_from_slice(short),
            long => long.clone(),
        };
        let Some(_insert_lock) = enabled.try_lock() else { return false };
        let table = enabled.table();
        table.blocks.insert(block.cid(), Arc::new(Slot::new(bytes)));
        // Evict now, or inserts could exceed the capacity during moka's delay of 300 ms.
        table.blocks.run_pending_tasks();
        let held_bytes = i64::try_from(table.blocks.weighted_size()).unwrap_or(i64::MAX);
        self.metrics.held_bytes.set(held_bytes);
        table.needs_resize()
    }

    /// Rebuilds the table if it still needs resizing. If an insert holds the lock, the next insert retries.
    fn resize(&self) {
        let Some(enabled) = &self.enabled else { return };
        let Some(_insert_lock) = enabled.try_lock() else { return };
        let table = enabled.table();
        if table.needs_resize() {
            let resized = table.resized();
            *enabled.table.write() = resized;
        }
    }

    #[must_use]
    pub fn metrics(&self) -> &CacheMetrics {
        &self.metrics
    }
}

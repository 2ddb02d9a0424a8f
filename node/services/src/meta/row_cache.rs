//! An LRU cache of the metadata rows that are read repeatedly, such as users, keys and buckets.
//!
//! In a large database, each of them would cost every request a lookup in every level. The cache is
//! bounded in bytes. A write updates a cached row but does not insert one.
//!
//! A reader works on a disk snapshot, and the cache must not show it any other state. It therefore
//! notes the [`Epoch`] before it takes the snapshot, and uses only rows that have not changed since.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use bytes::Bytes;
use lru::LruCache;
use node_runtime::env::{DiskError, MapReader};
use parking_lot::{Mutex, MutexGuard};
use protocol_metadata::metadata::{Source, SourceError};

use super::machine::Changes;
use super::recent_scans::RecentScans;
use super::source::Generation;

/// Cache capacity. The rows that every request reads take a few hundred bytes.
const CACHE_BYTES_MAX: usize = 4 << 20;
/// Approximate overhead per cached row.
const ROW_BYTES: usize = 128;
/// Rows that one reader may insert, so that a listing or a batch of writes evicts few others.
const INSERTS_MAX: usize = 32;
/// Further rows that a batch of commands remembers for itself. An object write reads about fifteen.
const BATCH_ROWS_MAX: usize = 64;

/// Counts the starts and ends of the state machine's writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Epoch(u64);

/// The row cache.
#[derive(Debug)]
pub(super) struct RowCache {
    cache: Mutex<CacheState>,
}

#[derive(Debug)]
struct CacheState {
    /// The generation that the cached rows belong to.
    generation: u32,
    /// The current generation on disk and since when, unless it is being replaced.
    current: Option<(u32, Epoch)>,
    epoch: Epoch,
    is_writing: bool,
    rows: LruCache<Bytes, CachedRow>,
    bytes: usize,
}

#[derive(Debug)]
struct CachedRow {
    /// `None` caches the absence of a row.
    value: Option<Bytes>,
    /// Since when the disk has had this value. `None` while it is being overwritten.
    since: Option<Epoch>,
}

/// A [`Source`] that reads a snapshot through the cache.
pub(super) struct CachedGeneration<'a> {
    disk: &'a Generation<'a>,
    rows: &'a RowCache,
    began: Epoch,
    inserts_left: Cell<usize>,
    /// For a batch of commands, the last rows that it read and could not insert.
    batch_rows: Option<RefCell<BTreeMap<Vec<u8>, Option<Bytes>>>>,
    batch_scans: Option<RefCell<RecentScans>>,
}

impl RowCache {
    pub(super) fn new() -> Self {
        let epoch = Epoch(0);
        let rows = LruCache::unbounded();
        let cache =
            CacheState { generation: 0, current: None, epoch, is_writing: false, rows, bytes: 0 };
        Self { cache: Mutex::new(cache) }
    }

    pub(super) fn epoch(&self) -> Epoch {
        self.lock().epoch
    }

    /// Records the current generation on disk. It must be `None` during a write that replaces it.
    pub(super) fn set_current_generation(&self, generation: Option<u32>) {
        let mut cache = self.lock();
        let epoch = Epoch(cache.epoch.0 + 1);
        cache.epoch = epoch;
        cache.current = generation.map(|number| (number, epoch));
    }

    /// Returns the current generation of `reader`, a snapshot that was taken no earlier than `began`.
    /// This costs a lookup only if the generation may have changed since then.
    pub(super) fn current_generation<'a>(
        &self,
        reader: &'a dyn MapReader,
        began: Epoch,
    ) -> Result<Generation<'a>, DiskError> {
        let current = self.lock().current;
        match current {
            Some((number, since)) if since <= began => Ok(Generation::new(reader, number)),
            Some(_) | None => Generation::current(reader),
        }
    }

    /// Returns a cached reader of `disk`, a snapshot that was taken no earlier than `began`.
    pub(super) fn over<'a>(
        &'a self,
        disk: &'a Generation<'a>,
        began: Epoch,
    ) -> CachedGeneration<'a> {
        let mut cache = self.lock();
        if cache.generation < disk.number() {
            (cache.generation, cache.bytes) = (disk.number(), 0);
            cache.rows.clear();
        }
        let inserts_left = Cell::new(INSERTS_MAX);
        let (batch_rows, batch_scans) = (None, None);
        CachedGeneration { disk, rows: self, began, inserts_left, batch_rows, batch_scans }
    }

    /// Returns the reader for a batch of commands, which read some rows more than once.
    /// The state machine is the only writer, so its snapshot is current.
    pub(super) fn for_batch<'a>(&'a self, disk: &'a Generation<'a>) -> CachedGeneration<'a> {
        let (batch_rows, batch_scans) = (Some(RefCell::default()), Some(RefCell::default()));
        CachedGeneration { batch_rows, batch_scans, ..self.over(disk, self.epoch()) }
    }

    /// Hides the rows that a write is about to change. A write that failed may begin again.
    pub(super) fn begin_write(&self, changes: &Changes) {
        let mut cache = self.lock();
        (cache.epoch, cache.is_writing) = (Epoch(cache.epoch.0 + 1), true);
        for (key, _) in changes {
            if let Some(row) = cache.rows.peek_mut(key) {
                row.since = None;
            }
        }
    }

    /// Updates the cached rows once the write is visible on disk.
    pub(super) fn end_write(&self, changes: Changes) {
        let mut cache = self.lock();
        (cache.epoch, cache.is_writing) = (Epoch(cache.epoch.0 + 1), false);
        for (key, value) in changes {
            if cache.rows.contains(&key) {
                cache.insert(key, value);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, CacheState> {
        self.cache.lock()
    }
}

impl CacheState {
    fn insert(&mut self, key: Bytes, value: Option<Bytes>) {
        let row = CachedRow { value, since: Some(self.epoch) };
        self.bytes += weight(&key, &row);
        if let Some((key, old)) = self.rows.push(key, row) {
            self.bytes -= weight(&key, &old);
        }
        while self.bytes > CACHE_BYTES_MAX {
            let Some((key, row)) = self.rows.pop_lru() else { break };
            self.bytes -= weight(&key, &row);
        }
    }
}

fn weight(key: &Bytes, row: &CachedRow) -> usize {
    ROW_BYTES + key.len() + row.value.as_ref().map_or(0, Bytes::len)
}

impl CachedGeneration<'_> {
    /// Locks the cache, unless it belongs to another generation.
    fn cache(&self) -> Option<MutexGuard<'_, CacheState>> {
        Some(self.rows.lock()).filter(|cache| cache.generation == self.disk.number())
    }
}

impl Source for CachedGeneration<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, SourceError> {
        if let Some(mut cache) = self.cache()
            && let Some(row) = cache.rows.get(key)
            && row.since.is_some_and(|since| since <= self.began)
        {
            return Ok(row.value.clone());
        }
        let mut batch_rows = self.batch_rows.as_ref().map(RefCell::borrow_mut);
        if let Some(value) = batch_rows.as_ref().and_then(|rows| rows.get(key)) {
            return Ok(value.clone());
        }
        let value = self.disk.get(key)?;
        if let Some(left) = self.inserts_left.get().checked_sub(1)
            && let Some(mut cache) = self.cache()
            && cache.epoch == self.began
            && !cache.is_writing
        {
            self.inserts_left.set(left);
            cache.insert(Bytes::copy_from_slice(key), value.clone());
        } else if let Some(rows) = &mut batch_rows {
            if rows.len() == BATCH_ROWS_MAX {
                rows.clear();
            }
            rows.insert(key.to_vec(), value.clone());
        }
        Ok(value)
    }

    fn scan(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, SourceError> {
        let Some(mut recent) = self.batch_scans.as_ref().map(RefCell::borrow_mut) else {
            return self.disk.scan(from, until, limit);
        };
        if let Some(rows) = recent.get(from, until, limit) {
            return Ok(rows);
        }
        let rows = self.disk.scan(from, until, limit)?;
        recent.insert(from, until, limit, &rows);
        Ok(rows)
    }
}

#[cfg(test)]
mod tests;

//! An LRU cache of the rows that the state machine reads repeatedly, such as users, buckets and
//! usage counters.
//!
//! It is bounded in bytes. Only the state machine's task uses it, and that task is the only writer,
//! so the cache always matches the disk. A write updates a cached row but does not insert one.

use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use lru::LruCache;
use protocol::metadata::{Source, SourceError};

use super::source::Generation;

/// Cache capacity. It must hold the rows of one batch; those that every command reads take a few
/// hundred bytes.
const CACHE_BYTES_MAX: usize = 4 << 20;
/// Approximate overhead per cached row.
const ROW_BYTES: usize = 128;

/// The row cache.
#[derive(Debug)]
pub(super) struct RowCache {
    cache: Mutex<CacheState>,
}

#[derive(Debug)]
struct CacheState {
    /// The generation that the cached rows belong to.
    generation: u32,
    /// `None` caches the absence of a row.
    values: LruCache<Bytes, Option<Bytes>>,
    bytes: usize,
}

/// A [`Source`] that reads a generation through the cache.
pub(super) struct CachedGeneration<'a> {
    disk: &'a Generation<'a>,
    rows: &'a RowCache,
}

impl RowCache {
    pub(super) fn new() -> Self {
        let cache = CacheState { generation: 0, values: LruCache::unbounded(), bytes: 0 };
        Self { cache: Mutex::new(cache) }
    }

    /// Returns a cached reader of `disk`, which must include every write passed to
    /// [`Self::changed`].
    pub(super) fn over<'a>(&'a self, disk: &'a Generation<'a>) -> CachedGeneration<'a> {
        let mut cache = self.lock();
        if cache.generation != disk.number() {
            *cache =
                CacheState { generation: disk.number(), values: LruCache::unbounded(), bytes: 0 };
        }
        drop(cache);
        CachedGeneration { disk, rows: self }
    }

    /// Updates the cached rows after a write to the most recently read generation.
    pub(super) fn changed(&self, changes: Vec<(Bytes, Option<Bytes>)>) {
        let mut cache = self.lock();
        for (key, value) in changes {
            if cache.values.contains(&key) {
                cache.insert(key, value);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, CacheState> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CacheState {
    fn insert(&mut self, key: Bytes, value: Option<Bytes>) {
        self.bytes += weight(&key, value.as_ref());
        if let Some((key, old)) = self.values.push(key, value) {
            self.bytes -= weight(&key, old.as_ref());
        }
        while self.bytes > CACHE_BYTES_MAX {
            let Some((key, value)) = self.values.pop_lru() else { break };
            self.bytes -= weight(&key, value.as_ref());
        }
    }
}

fn weight(key: &Bytes, value: Option<&Bytes>) -> usize {
    ROW_BYTES + key.len() + value.map_or(0, Bytes::len)
}

impl Source for CachedGeneration<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, SourceError> {
        if let Some(value) = self.rows.lock().values.get(key) {
            return Ok(value.clone());
        }
        let value = self.disk.get(key)?;
        self.rows.lock().insert(Bytes::copy_from_slice(key), value.clone());
        Ok(value)
    }

    fn scan(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, SourceError> {
        self.disk.scan(from, until, limit)
    }
}

#[cfg(test)]
#[path = "row_cache_test.rs"]
mod tests;

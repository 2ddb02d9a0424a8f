//! Wraps a RocksDB database as a set of ordered maps, and classifies its errors.

use std::cell::Cell;
use std::path::Path;
use std::sync::OnceLock;

use bytes::Bytes;
use node_runtime::env::{Batch, Change, Database, DiskError, Map, MapReader, ValueCipher};
use parking_lot::Mutex;
use rocksdb::perf::get_memory_usage_stats;
use rocksdb::{
    Cache, ColumnFamily, DB, Direction, ErrorKind, FlushOptions, IteratorMode, ReadOptions,
    ReadTier, Snapshot, WriteBatch,
};

use super::options::Resources;
use super::rebuild;
use super::recovery::{self, InvalidTail, OpenError, Recovered, TRUNCATED_MARKER};
use super::sync_mark::SyncMark;
use super::thread_pool::Health;

/// Rows that a query may read on its caller's thread, at a few microseconds each.
const INLINE_ROWS_MAX: usize = 64;
/// Room in a RocksDB batch for a change's header and encryption, or for the key of a deletion.
const CHANGE_OVERHEAD_BYTES: usize = 64;
/// Table files that each database keeps open by default.
pub const TABLE_FILES_MAX: usize = 256;

/// The remedy for corrupt metadata.
const REPLACE_PEER: &str = "get a ticket with `shoal cluster invite` and start this peer with --rejoin TICKET, which keeps its blocks; a cluster's only peer needs `shoald recover --from` with a snapshot or a blocks disk instead";

/// A key and its stored value.
type RawEntry = (Box<[u8]>, Box<[u8]>);

/// One open RocksDB database.
pub(super) struct Index {
    database: Database,
    db: DB,
    values: ValueCipher,
    sync_mark: Mutex<SyncMark>,
    cut_records: u64,
    health: Health,
    /// Why the block index must be rebuilt, once that is recorded on disk.
    corruption: OnceLock<String>,
}

/// A consistent snapshot of a database.
pub(super) struct SnapshotReader<'a> {
    index: &'a Index,
    snapshot: Snapshot<'a>,
}

/// A snapshot reader that uses only the write buffers and the block cache. After a miss, its
/// results must be discarded.
struct CachedReader<'a> {
    frozen: SnapshotReader<'a>,
    rows_left: Cell<usize>,
    has_missed: Cell<bool>,
}

/// Returns the bytes used by the databases' write buffers and by their block cache.
pub(super) fn memory(indexes: &[&Index], cache: &Cache) -> Option<(u64, u64)> {
    let dbs: Vec<&DB> = indexes.iter().map(|index| &index.db).collect();
    let memory = get_memory_usage_stats(Some(&dbs), Some(&[cache])).ok()?;
    Some((memory.mem_table_total, memory.cache_total))
}

impl Index {
    /// Opens or creates the database of `database` in `dir`.
    pub(super) fn open(
        database: Database,
        dir: &Path,
        resources: &Resources,
        health: Health,
    ) -> Result<Self, DiskError> {
        let opened = match database {
            Database::Blocks => rebuild::open(dir, resources),
            Database::Metadata => recovery::open(database, dir, resources),
        };
        match opened {
            Ok(Recovered { db, sync_mark, cut_records }) => Ok(Self {
                database,
                db,
                values: resources.values.clone(),
                sync_mark: Mutex::new(sync_mark),
                cut_records,
                health,
                corruption: OnceLock::new(),
            }),
            Err(OpenError::RocksDb(error)) if is_full(&error) => Err(DiskError::Full),
            Err(OpenError::RocksDb(error)) => {
                Err(health.fail(describe_error(database, "cannot be opened", &error)))
            }
            Err(OpenError::Io(error)) => {
                Err(health.write_error(&format!("recover the WAL in {}", dir.display()), &error))
            }
            Err(OpenError::CorruptRaftLog(tail)) => Err(health.fail(corrupt_raft_log(&tail))),
        }
    }

    /// Returns a lower bound on the WAL records lost to corruption when the database was opened.
    pub(super) fn cut_records(&self) -> u64 {
        self.cut_records
    }

    /// Returns why this index needs a rebuild, if a read or write found it corrupt.
    pub(super) fn corruption(&self) -> Option<&String> {
        self.corruption.get()
    }

    /// Requests a rebuild at the next start if an error proves that the block index is corrupt.
    fn note_corruption(&self, error: &rocksdb::Error) {
        if rebuild::is_corruption(error) {
            let reason = describe_error(self.database, "cannot be used", error);
            self.request_rebuild(error.as_ref(), reason);
        }
    }

    fn request_rebuild(&self, error: &str, reason: String) {
        if self.database != Database::Blocks || self.corruption().is_some() {
            return;
        }
        match rebuild::mark_corrupt(self.db.path(), error) {
            Ok(()) => {
                let reason = self.corruption.get_or_init(|| reason);
                tracing::warn!(reason, "the block index needs a rebuild");
            }
            Err(err) => tracing::debug!(%err, "cannot mark the block index as corrupt"),
        }
    }

    /// Copies and decrypts the result of a lookup.
    fn found(
        &self,
        map: Map,
        key: &[u8],
        stored: Option<&[u8]>,
    ) -> Result<Option<Bytes>, DiskError> {
        let stored = stored.map(Bytes::copy_from_slice);
        self.values.open_found(map, key, stored).map_err(|error| self.altered(error))
    }

    /// Decrypts an entry of a scan.
    fn entry(&self, map: Map, (key, stored): RawEntry) -> Result<(Bytes, Bytes), DiskError> {
        let value =
            self.values.open(map, &key, stored.into()).map_err(|error| self.altered(error))?;
        Ok((key.into(), value))
    }

    /// Handles a value that fails authentication like any other corruption of its database.
    fn altered(&self, error: DiskError) -> DiskError {
        let DiskError::Corrupt { detail } = error else { return error };
        let reason = describe(self.database, "cannot be read", &detail, true);
        self.request_rebuild(&detail, reason.clone());
        DiskError::Corrupt { detail: reason }
    }

    pub(super) fn get(&self, map: Map, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        let value = self.db.get_pinned_cf(self.family(map)?, key);
        let value = value.map_err(|error| self.read_error(error))?;
        self.found(map, key, value.as_deref())
    }

    /// Returns the values of a few keys, or `None` if that would read a file.
    pub(super) fn get_cached(
        &self,
        map: Map,
        keys: &[Bytes],
    ) -> Result<Option<Vec<Option<Bytes>>>, DiskError> {
        if keys.len() > INLINE_ROWS_MAX {
            return Ok(None);
        }
        // One key needs no snapshot, which would take the database's mutex twice.
        if let [key] = keys {
            return match self.db.get_pinned_cf_opt(self.family(map)?, key, &cache_only()) {
                Ok(value) => Ok(Some(vec![self.found(map, key, value.as_deref())?])),
                Err(error) if error.kind() == ErrorKind::Incomplete => Ok(None),
                Err(error) => Err(self.read_error(error)),
            };
        }
        let read = |reader: &dyn MapReader| keys.iter().map(|key| reader.get(map, key)).collect();
        self.try_in_memory(read).transpose()
    }

    pub(super) fn get_many(
        &self,
        map: Map,
        keys: &[Bytes],
    ) -> Result<Vec<Option<Bytes>>, DiskError> {
        let values = self.db.batched_multi_get_cf(self.family(map)?, keys, false);
        let copied = keys.iter().zip(values).map(|(key, value)| {
            let value = value.map_err(|error| self.read_error(error))?;
            self.found(map, key, value.as_deref())
        });
        copied.collect()
    }

    pub(super) fn scan(
        &self,
        map: Map,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        let Some(mut options) = scan_options(from, until) else { return Ok(Vec::new()) };
        // Periodic scans of all references would evict frequently read rows.
        options.fill_cache(map != Map::References);
        let mode = IteratorMode::From(from, Direction::Forward);
        let entries = self.db.iterator_cf_opt(self.family(map)?, options, mode);
        self.copy(map, entries, limit, usize::MAX)
    }

    /// Takes a snapshot. RocksDB retains overwritten values until it is dropped.
    pub(super) fn freeze(&self) -> SnapshotReader<'_> {
        SnapshotReader { index: self, snapshot: self.db.snapshot() }
    }

    /// Runs a query on the caller's thread without reading any file. Returns `None` if it needs
    /// uncached data or more than [`INLINE_ROWS_MAX`] rows.
    pub(super) fn try_in_memory<T>(
        &self,
        query: impl Fn(&dyn MapReader) -> Result<T, DiskError>,
    ) -> Option<Result<T, DiskError>> {
        let reader = CachedReader {
            frozen: self.freeze(),
            rows_left: Cell::new(INLINE_ROWS_MAX),
            has_missed: Cell::new(false),
        };
        let result = query(&reader);
        (!reader.has_missed.get()).then_some(result)
    }

    /// Copies at most `limit` entries, and stops once they total `bytes` or more.
    fn copy(
        &self,
        map: Map,
        entries: impl Iterator<Item = Result<RawEntry, rocksdb::Error>>,
        limit: usize,
        bytes: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        let mut copied = Vec::new();
        let mut size = 0;
        for entry in entries.take(limit) {
            let (key, value) = self.entry(map, entry.map_err(|error| self.read_error(error))?)?;
            size += key.len() + value.len();
            copied.push((key, value));
            if size >= bytes {
                break;
            }
        }
        Ok(copied)
    }

    /// Applies the batches atomically. They are not durable until [`Self::sync`].
    pub(super) fn write<'a>(
        &self,
        batches: impl Iterator<Item = &'a Batch> + Clone,
    ) -> Result<(), DiskError> {
        let changes = batches.flat_map(|batch| &batch.changes);
        let bytes = changes.clone().map(|change| CHANGE_OVERHEAD_BYTES + put_bytes(change));
        let mut group = WriteBatch::with_capacity_bytes(bytes.sum());
        for change in changes {
            match change {
                Change::Put { map, key, value } => {
                    group.put_cf(self.family(*map)?, key, self.values.seal(*map, key, value));
                }
                Change::Delete { map, key } => group.delete_cf(self.family(*map)?, key),
                Change::DeleteRange { map, from, until } => {
                    group.delete_range_cf(self.family(*map)?, from, until);
                }
            }
        }
        self.db.write(group).map_err(|error| self.write_error("cannot be written", error))
    }

    /// Makes all earlier writes durable. Unlike a synced write, this does not block other writers.
    pub(super) fn sync(&self) -> Result<(), DiskError> {
        // Any failure is fatal, even on a full disk: a later successful sync would not reveal what
        // was lost.
        let mut mark = self.sync_mark.lock();
        let synced = mark
            .advance(|| self.db.flush_wal(true))
            .inspect_err(|error| self.note_corruption(error));
        synced.map_err(|error| {
            self.health.fail(describe_error(self.database, "cannot be synced", &error))
        })
    }

    /// Flushes the write buffers to tables, which frees their WAL. Tables that hold mostly
    /// deletions are then compacted in the background.
    pub(super) fn settle(&self) -> Result<(), DiskError> {
        let maps = Map::ALL.into_iter().filter(|map| map.database() == self.database);
        let families = maps.map(|map| self.family(map)).collect::<Result<Vec<_>, _>>()?;
        let families: Vec<_> = families.iter().collect();
        let flushed = self.db.flush_cfs_opt(&families, &FlushOptions::default());
        flushed.map_err(|error| self.write_error("cannot be flushed", error))
    }

    /// Stops background work. The database closes when it is dropped.
    pub(super) fn stop_background_work(&self) {
        self.db.cancel_all_background_work(true);
    }

    fn family(&self, map: Map) -> Result<&ColumnFamily, DiskError> {
        let family = self.db.cf_handle(map.name());
        let detail =
            || format!("no column family {} in the {:?} database", map.name(), self.database);
        family.ok_or_else(|| DiskError::Failed { detail: detail() })
    }

    /// Classifies a write error. A full disk is not fatal.
    fn write_error(&self, what: &str, error: rocksdb::Error) -> DiskError {
        self.note_corruption(&error);
        if is_full(&error) {
            DiskError::Full
        } else {
            self.health.fail(describe_error(self.database, what, &error))
        }
    }

    /// Classifies a read error. Corruption is not fatal, because other rows stay readable.
    fn read_error(&self, error: rocksdb::Error) -> DiskError {
        if error.as_ref().contains("Too many open files") {
            return DiskError::Closed;
        }
        self.note_corruption(&error);
        let is_damaged = error.kind() == ErrorKind::Corruption
            || error.to_string().contains("Input/output error");
        let detail = describe_error(self.database, "cannot be read", &error);
        if is_damaged { DiskError::Corrupt { detail } } else { self.health.fail(detail) }
    }
}

/// Describes a database error, with the remedy if it is corruption.
fn describe_error(database: Database, what: &str, error: &rocksdb::Error) -> String {
    describe(database, what, error.as_ref(), error.kind() == ErrorKind::Corruption)
}

fn describe(database: Database, what: &str, error: &str, is_damaged: bool) -> String {
    let (folder, remedy) = match database {
        Database::Blocks => ("index", "the next start rebuilds it"),
        Database::Metadata => ("metadata", REPLACE_PEER),
    };
    let text = format!("{folder}/ {what}: {error}");
    if is_damaged { format!("{text}; {folder}/ is corrupt: {remedy}") } else { text }
}

/// Describes a corrupt Raft log and how to recover from it.
fn corrupt_raft_log(InvalidTail { path, offset, later, .. }: &InvalidTail) -> String {
    let later: String = later.iter().map(|path| format!(" && rm {}", path.display())).collect();
    let marker = path.with_file_name(TRUNCATED_MARKER);
    let path = path.display();
    let marker = marker.display();
    format!(
        "the Raft log {path} is corrupt at byte {offset}; {REPLACE_PEER}. If no other peer is left, restore a snapshot with \
         `shoald recover --from`, or discard the \
         most recent metadata changes with: truncate -s {offset} {path}{later} && touch {marker}"
    )
}

impl SnapshotReader<'_> {
    /// Returns at most `limit` entries with `from <= key < until`, and stops once they total
    /// `bytes` or more. Paging through a whole map must not evict other rows, so this caches nothing.
    pub(super) fn page(
        &self,
        map: Map,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
        bytes: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        let Some(mut options) = scan_options(from, until) else { return Ok(Vec::new()) };
        options.fill_cache(false);
        let mode = IteratorMode::From(from, Direction::Forward);
        let entries = self.snapshot.iterator_cf_opt(self.index.family(map)?, options, mode);
        self.index.copy(map, entries, limit, bytes)
    }
}

impl MapReader for SnapshotReader<'_> {
    fn get(&self, map: Map, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        let value = self.snapshot.get_pinned_cf(self.index.family(map)?, key);
        let value = value.map_err(|error| self.index.read_error(error))?;
        self.index.found(map, key, value.as_deref())
    }

    fn scan(
        &self,
        map: Map,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        let Some(mut options) = scan_options(from, until) else { return Ok(Vec::new()) };
        // Listing the inventory would evict frequently read rows.
        options.fill_cache(limit == 1 || !matches!(map, Map::Blocks | Map::References));
        let mode = IteratorMode::From(from, Direction::Forward);
        let entries = self.snapshot.iterator_cf_opt(self.index.family(map)?, options, mode);
        self.index.copy(map, entries, limit, usize::MAX)
    }
}

impl CachedReader<'_> {
    /// Charges `rows` to the row budget. Exceeding it counts as a miss.
    fn take(&self, rows: usize) -> Result<(), DiskError> {
        match self.rows_left.get().checked_sub(rows) {
            Some(left) => {
                self.rows_left.set(left);
                Ok(())
            }
            None => Err(self.miss()),
        }
    }

    fn miss(&self) -> DiskError {
        self.has_missed.set(true);
        DiskError::Failed { detail: "the data is not cached".to_owned() }
    }

    /// Classifies a read error. `Incomplete` means that the data is not cached.
    fn read_error(&self, error: rocksdb::Error) -> DiskError {
        if error.kind() == ErrorKind::Incomplete {
            self.miss()
        } else {
            self.frozen.index.read_error(error)
        }
    }
}

impl MapReader for CachedReader<'_> {
    fn get(&self, map: Map, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        self.take(1)?;
        let SnapshotReader { index, snapshot } = &self.frozen;
        let value = snapshot.get_pinned_cf_opt(index.family(map)?, key, cache_only());
        let value = value.map_err(|error| self.read_error(error))?;
        index.found(map, key, value.as_deref())
    }

    fn scan(
        &self,
        map: Map,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        // Charge the whole limit, so that long scans go to a reader thread.
        self.take(limit)?;
        let SnapshotReader { index, snapshot } = &self.frozen;
        let Some(mut options) = scan_options(from, until) else { return Ok(Vec::new()) };
        options.set_read_tier(ReadTier::BlockCache);
        let mode = IteratorMode::From(from, Direction::Forward);
        let entries = snapshot.iterator_cf_opt(index.family(map)?, options, mode).take(limit);
        entries
            .map(|entry| index.entry(map, entry.map_err(|error| self.read_error(error))?))
            .collect()
    }
}

/// Returns the bytes that a change adds to its map.
pub(super) fn put_bytes(change: &Change) -> usize {
    match change {
        Change::Put { key, value, .. } => key.len() + value.len(),
        Change::Delete { .. } | Change::DeleteRange { .. } => 0,
    }
}

/// Returns the options of a lookup that reads no file.
fn cache_only() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_read_tier(ReadTier::BlockCache);
    options
}

/// Returns the options of a scan, or `None` if its range is empty.
fn scan_options(from: &[u8], until: Option<&[u8]>) -> Option<ReadOptions> {
    let mut options = ReadOptions::default();
    if let Some(until) = until {
        if until <= from {
            return None;
        }
        options.set_iterate_upper_bound(until.to_vec());
    }
    Some(options)
}

/// Returns whether an error means that the disk is full. The binding exposes only its text.
fn is_full(error: &rocksdb::Error) -> bool {
    let text: &str = error.as_ref();
    text.contains("No space left on device") || text.contains("Disk quota exceeded")
}

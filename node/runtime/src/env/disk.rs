//! The disk interface: ordered maps with atomic batches, and files with positional I/O.
//!
//! Each map belongs to one of two databases ([`Database`]). They write and sync independently, so
//! block traffic never delays Raft.
//!
//! After a crash, all synced data is present. Of a database's unsynced batches, some prefix in
//! queue order survives, and each batch survives whole or not at all. The unsynced tail of a file
//! may end anywhere. A failed sync is never retried. Until the machine reboots, cached reads can
//! return the bytes that it did not write, and a later sync succeeds without writing them.
//!
//! Files are on one or more [`Volume`]s. A failed file operation on a separate volume concerns only
//! that volume, until [`Disk::reattach`] succeeds. Otherwise the peer must stop, as it must after a failure of a database.

use std::future::Future;
use std::ops::Range;

use bytes::Bytes;
use protocol_base::sealing::Cipher;

/// One of the two databases. Each has its own write-ahead log and syncs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Database {
    /// The block index, and other data that can tolerate waiting behind block writes.
    Blocks,
    /// The Raft log and state machine, whose syncs never wait for block writes.
    Metadata,
}

impl Database {
    pub const ALL: [Self; 2] = [Self::Blocks, Self::Metadata];
}

/// A named map, ordered by key bytes. It corresponds to a RocksDB column family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Map {
    /// The location of each block.
    Blocks,
    /// The owners that reference each block.
    References,
    /// The contents of small blocks.
    Small,
    /// Segment file metadata and store totals.
    Segments,
    /// The addresses of known peers, and other cached cluster state.
    Peers,
    /// Other clusters' catalogs; see `node_peer::federation`.
    Catalogs,
    /// The job queue and other local tables, each under its own key prefix.
    Jobs,
    /// Entries of the Raft log, by index.
    RaftLog,
    /// The Raft vote and identity, and the applied and purged log positions.
    RaftState,
    /// The Raft state machine (`protocol_metadata::metadata`), under a prefix that changes with each
    /// installed snapshot.
    Metadata,
}

impl Map {
    pub const ALL: [Self; 10] = [
        Self::Blocks,
        Self::References,
        Self::Small,
        Self::Segments,
        Self::Peers,
        Self::Catalogs,
        Self::Jobs,
        Self::RaftLog,
        Self::RaftState,
        Self::Metadata,
    ];

    /// Returns the column family name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Blocks => "blocks",
            Self::References => "references",
            Self::Small => "small",
            Self::Segments => "segments",
            Self::Peers => "peers",
            Self::Catalogs => "catalogs",
            Self::Jobs => "jobs",
            Self::RaftLog => "raft_log",
            Self::RaftState => "raft_state",
            Self::Metadata => "metadata",
        }
    }

    /// Returns the database that holds this map.
    #[must_use]
    pub const fn database(self) -> Database {
        match self {
            Self::Blocks
            | Self::References
            | Self::Small
            | Self::Segments
            | Self::Peers
            | Self::Catalogs
            | Self::Jobs => Database::Blocks,
            Self::RaftLog | Self::RaftState | Self::Metadata => Database::Metadata,
        }
    }
}

/// Why a disk operation failed.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// The disk is full, and the operation had no effect.
    #[error("no space left on the disk")]
    Full,
    /// The file does not exist.
    #[error("file {name} does not exist")]
    Missing { name: String },
    /// The device or file system failed, possibly during a sync. It must not be used again.
    #[error("disk failed: {detail}")]
    Failed { detail: String },
    /// Stored data cannot be read at present. Other entries and files are unaffected.
    #[error("disk returned corrupt data: {detail}")]
    Corrupt { detail: String },
    /// The disk is unavailable but intact: the peer is shutting down, or is temporarily out of file
    /// descriptors or memory.
    #[error("the peer is shutting down or is out of file descriptors or memory; try again")]
    Closed,
}

/// One operation in a [`Batch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Sets a key.
    Put { map: Map, key: Bytes, value: Bytes },
    /// Removes a key if it exists.
    Delete { map: Map, key: Bytes },
    /// Removes every key with `from <= key < until`, at the cost of a single operation.
    DeleteRange { map: Map, from: Bytes, until: Bytes },
}

impl Change {
    #[must_use]
    pub const fn map(&self) -> Map {
        match self {
            Self::Put { map, .. } | Self::Delete { map, .. } | Self::DeleteRange { map, .. } => {
                *map
            }
        }
    }
}

/// Changes to one database that become visible and durable atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// The changes, in the order they apply.
    pub changes: Vec<Change>,
}

impl Batch {
    pub fn put(&mut self, map: Map, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.changes.push(Change::Put { map, key: key.into(), value: value.into() });
    }

    pub fn delete(&mut self, map: Map, key: impl Into<Bytes>) {
        self.changes.push(Change::Delete { map, key: key.into() });
    }

    /// Removes every key with `from <= key < until`.
    pub fn delete_range(&mut self, map: Map, from: impl Into<Bytes>, until: impl Into<Bytes>) {
        self.changes.push(Change::DeleteRange { map, from: from.into(), until: until.into() });
    }

    /// Returns the database that this batch changes, or [`Database::Blocks`] if it is empty.
    ///
    /// # Errors
    /// [`DiskError::Failed`] if it spans both databases, because it could not be atomic.
    pub fn database(&self) -> Result<Database, DiskError> {
        let database =
            self.changes.first().map_or(Database::Blocks, |change| change.map().database());
        match self.changes.iter().find(|change| change.map().database() != database) {
            None => Ok(database),
            Some(other) => Err(DiskError::Failed {
                detail: format!(
                    "a batch spans two databases at column family {}",
                    other.map().name()
                ),
            }),
        }
    }
}

/// Whether a completed write survives a power cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// The write survives a power cut.
    Synced,
    /// The write may be lost until a later sync. If it is, so are all later writes to its database.
    Buffered,
}

/// The capacity of a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Space available to this peer.
    pub free_bytes: u64,
    pub total_bytes: u64,
}

/// A directory for files, usually on a device of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Volume {
    /// The path by which operators know the volume.
    pub path: String,
    /// Identifies a separate volume, whatever its path is. Empty for the data directory.
    pub id: String,
    /// The volume's size when it was last seen. Set only if there are several volumes.
    pub size_bytes: u64,
    /// Whether the volume's contents are to move to the other volumes.
    pub is_draining: bool,
    /// Whether the volume can fail and return while the databases keep working.
    pub is_separate: bool,
    /// Why the volume was unavailable at startup.
    pub missing: Option<String>,
    /// Why the volume cannot be written, although its files can be read.
    pub read_only: Option<String>,
}

/// A consistent snapshot of one database for the duration of a [`Disk::query`]. Its calls block.
pub trait MapReader {
    /// Returns the value of a key.
    ///
    /// # Errors
    /// Any [`DiskError`]. A map of the other database gives [`DiskError::Failed`].
    fn get(&self, map: Map, key: &[u8]) -> Result<Option<Bytes>, DiskError>;

    /// Returns at most `limit` entries with `from <= key < until`, in order. `None` means no upper
    /// bound.
    fn scan(
        &self,
        map: Map,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError>;
}

/// A snapshot of one database that can be held across calls while writes continue. It pins disk
/// space until the last clone is dropped, so hold it briefly.
pub trait DiskSnapshot: Clone + Send + Sync + 'static {
    /// Returns at most `limit` entries with `from <= key < until`, in order. Stops early once their
    /// keys and values total `bytes` or more.
    fn scan(
        &self,
        map: Map,
        from: Bytes,
        until: Option<Bytes>,
        limit: usize,
        bytes: usize,
    ) -> impl Future<Output = Result<Vec<(Bytes, Bytes)>, DiskError>> + Send;
}

/// A peer's databases and files. Clones share the same disk.
pub trait Disk: Clone + Send + Sync + 'static {
    /// An open file.
    type File: DiskFile;
    /// A database snapshot.
    type View: DiskSnapshot;

    /// Returns the value of a key.
    fn get(
        &self,
        map: Map,
        key: Bytes,
    ) -> impl Future<Output = Result<Option<Bytes>, DiskError>> + Send;

    /// Returns the values of `keys`, in the same order, with a single disk call.
    fn get_many(
        &self,
        map: Map,
        keys: Vec<Bytes>,
    ) -> impl Future<Output = Result<Vec<Option<Bytes>>, DiskError>> + Send;

    /// Returns at most `limit` entries with `from <= key < until`, in order. `None` means no upper
    /// bound.
    fn scan(
        &self,
        map: Map,
        from: Bytes,
        until: Option<Bytes>,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<(Bytes, Bytes)>, DiskError>> + Send;

    /// Runs `query` on a snapshot that includes every completed write.
    ///
    /// The closure may block on a reader thread. It may also run more than once: an implementation
    /// can try it on cached data first and discard the result.
    ///
    /// # Errors
    /// [`DiskError`], including any that `query` returns.
    fn query<T: Send + 'static>(
        &self,
        database: Database,
        query: impl Fn(&dyn MapReader) -> Result<T, DiskError> + Send + 'static,
    ) -> impl Future<Output = Result<T, DiskError>> + Send;

    /// Runs `change` on a snapshot like [`Self::query`], then applies the batch that it returns as
    /// a buffered write, after all batches already queued.
    ///
    /// The snapshot does not see concurrent writes, so the caller must be the only writer of the
    /// keys that `change` reads.
    ///
    /// # Errors
    /// [`DiskError`], including any that `change` returns. After any error but `Full`, the state is
    /// unknown and the peer must stop.
    fn transact<T: Send + 'static>(
        &self,
        database: Database,
        change: impl Fn(&dyn MapReader) -> Result<(Batch, T), DiskError> + Send + 'static,
    ) -> impl Future<Output = Result<T, DiskError>> + Send {
        async move {
            let (batch, value) = self.query(database, change).await?;
            self.write(batch, Durability::Buffered).await?;
            Ok(value)
        }
    }

    /// Takes a snapshot that includes every completed write and none that starts later. Waits while
    /// [`protocol_base::limits::DISK_VIEWS_MAX`] snapshots are open.
    fn freeze(
        &self,
        database: Database,
    ) -> impl Future<Output = Result<Self::View, DiskError>> + Send;

    /// Applies a batch to one database. Concurrent writers share a sync.
    ///
    /// Batches are applied and become durable in the order in which these futures are first polled.
    /// A queued batch is written even if its caller is cancelled.
    ///
    /// # Errors
    /// [`DiskError`]. After any error but `Full`, the state is unknown and the peer must stop.
    fn write(
        &self,
        batch: Batch,
        durability: Durability,
    ) -> impl Future<Output = Result<(), DiskError>> + Send;

    /// Returns the cipher of a peer that encrypts. The disk then encrypts map values itself, and
    /// callers must encrypt what they write to files.
    fn cipher(&self) -> Option<&Cipher> {
        None
    }

    /// Returns the volumes. There is at least one, and the list never changes.
    fn volumes(&self) -> Vec<Volume> {
        vec![Volume::default()]
    }

    /// Returns a handle whose [`Self::open`], [`Self::list`], [`Self::remove`] and [`Self::space`]
    /// use the volume at `index` in [`Self::volumes`], instead of the first one.
    #[must_use]
    fn volume(&self, _index: usize) -> Self {
        self.clone()
    }

    /// Checks that this handle's volume reads correctly, and lets a failed one accept calls again. Returns why it
    /// cannot be written, if so. Files that were open during a failure must be opened again.
    ///
    /// # Errors
    /// [`DiskError`] if the volume does not work.
    fn reattach(&self) -> impl Future<Output = Result<Option<String>, DiskError>> + Send {
        async { self.space().await.map(|_| None) }
    }

    /// Opens a file. If it is missing and `create` is set, creates it and syncs its directory
    /// entry.
    fn open(
        &self,
        name: &str,
        create: bool,
    ) -> impl Future<Output = Result<Self::File, DiskError>> + Send;

    /// Returns the names and lengths of all files, sorted by name.
    fn list(&self) -> impl Future<Output = Result<Vec<(String, u64)>, DiskError>> + Send;

    /// Durably removes a file. Open handles can still read it.
    fn remove(&self, name: &str) -> impl Future<Output = Result<(), DiskError>> + Send;

    /// Flushes a database so that the space of deleted entries can be reclaimed. Its contents do
    /// not change.
    ///
    /// # Errors
    /// [`DiskError`]. After any error but `Full`, the state is unknown and the peer must stop.
    fn settle(&self, database: Database) -> impl Future<Output = Result<(), DiskError>> + Send;

    /// Returns the space on the device that holds the files.
    fn space(&self) -> impl Future<Output = Result<Space, DiskError>> + Send;

    /// Returns the space on the device that holds the databases, or `None` if they are stored with
    /// the files.
    fn database_space(&self) -> impl Future<Output = Result<Option<Space>, DiskError>> + Send {
        std::future::ready(Ok(None))
    }

    /// Returns the space on the device that holds the databases, whether or not it also holds the
    /// files.
    fn metadata_space(&self) -> impl Future<Output = Result<Space, DiskError>> + Send {
        async {
            match self.database_space().await? {
                Some(space) => Ok(space),
                None => self.space().await,
            }
        }
    }
}

/// An open file. Clones share it.
#[expect(clippy::len_without_is_empty, reason = "no caller needs `is_empty`")]
pub trait DiskFile: Clone + Send + Sync + 'static {
    /// Writes `parts` contiguously at `offset`. They are not durable until [`DiskFile::sync`].
    fn write_at(
        &self,
        offset: u64,
        parts: Vec<Bytes>,
    ) -> impl Future<Output = Result<(), DiskError>> + Send;

    /// Reads `len` bytes at `offset`, or fewer at the end of the file.
    fn read_at(
        &self,
        offset: u64,
        len: usize,
    ) -> impl Future<Output = Result<Bytes, DiskError>> + Send;

    /// Like [`DiskFile::read_at`], but bypasses the operating system's cache.
    fn read_uncached_at(
        &self,
        offset: u64,
        len: usize,
    ) -> impl Future<Output = Result<Bytes, DiskError>> + Send {
        self.read_at(offset, len)
    }

    /// Drops the file's clean pages from the operating system's cache.
    fn evict(&self) -> impl Future<Output = Result<(), DiskError>> + Send {
        std::future::ready(Ok(()))
    }

    /// Frees the space of a range, whose contents become undefined. Returns `false` if the file system cannot.
    fn punch_hole(
        &self,
        _range: Range<u64>,
    ) -> impl Future<Output = Result<bool, DiskError>> + Send {
        std::future::ready(Ok(false))
    }

    /// Makes everything written so far durable.
    ///
    /// # Errors
    /// [`DiskError`]. The file must not be written again, because the state of the unsynced data is
    /// unknown.
    fn sync(&self) -> impl Future<Output = Result<(), DiskError>> + Send;

    /// Returns the length.
    fn len(&self) -> impl Future<Output = Result<u64, DiskError>> + Send;

    /// Durably truncates the file to `len` bytes.
    fn truncate(&self, len: u64) -> impl Future<Output = Result<(), DiskError>> + Send;
}

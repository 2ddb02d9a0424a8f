//! Where a disk keeps its segments, and how much memory and how many files it may use.

use std::path::PathBuf;

use node_runtime::env::{Database, MemoryBudget, ValueCipher, Volume};
use protocol_base::sealing::Cipher;
use rocksdb::Cache;

use super::index::TABLE_FILES_MAX;

/// Options of [`RealDisk::open`](super::RealDisk::open).
#[derive(Clone, Debug)]
pub struct DiskOptions {
    /// An existing directory for segment files, instead of `segments/` in the data directory.
    pub segments_dir: Option<PathBuf>,
    /// Separate directories for segment files. Unless it is empty, this replaces `segments_dir`.
    pub volumes: Vec<VolumeOptions>,
    /// Table files that each of the two databases keeps open.
    pub table_files: usize,
    /// Sizes RocksDB's cache and write buffers.
    pub memory: MemoryBudget,
    /// Encrypts the data. It must have the data key with which the directory was created, if any.
    pub cipher: Option<Cipher>,
}

impl Default for DiskOptions {
    fn default() -> Self {
        Self {
            segments_dir: None,
            volumes: Vec::new(),
            table_files: TABLE_FILES_MAX,
            memory: MemoryBudget::default(),
            cipher: None,
        }
    }
}

/// A directory for segment files that can fail and return while the databases keep working.
#[derive(Clone, Debug, Default)]
pub struct VolumeOptions {
    /// What [`Disk::volumes`](node_runtime::env::Disk::volumes) reports.
    pub volume: Volume,
    /// The directory. It is never created.
    pub segments_dir: PathBuf,
    /// A file on the same device. The volume fails unless it contains `id`.
    pub marker: PathBuf,
    /// The text that the `marker` file must contain.
    pub id: String,
    /// The number of volumes on this file system. Each reports an equal share of its space.
    pub sharers: u64,
}

/// The resources that the two databases may use.
pub(super) struct Resources {
    /// The RocksDB block cache. It is shared, so that an idle database leaves its room to the other.
    pub(super) cache: Cache,
    pub(super) table_files: usize,
    pub(super) values: ValueCipher,
    /// The size of the databases' file system.
    pub(super) device_bytes: u64,
    write_buffer_bytes: usize,
}

impl Resources {
    pub(super) fn new(options: &DiskOptions) -> Self {
        Self {
            // A hit in this cache takes no lock. An entry size of 0 lets its table grow as needed.
            cache: Cache::new_hyper_clock_cache(options.memory.database_cache_bytes, 0),
            table_files: options.table_files,
            values: ValueCipher::new(options.cipher.clone()),
            device_bytes: u64::MAX,
            write_buffer_bytes: options.memory.write_buffer_bytes,
        }
    }

    /// Returns the total size of one database's write buffers. The block index gets more, because
    /// it holds small blocks.
    pub(super) fn write_buffer_bytes(&self, database: Database) -> usize {
        match database {
            Database::Blocks => self.write_buffer_bytes / 3 * 2,
            Database::Metadata => self.write_buffer_bytes / 3,
        }
    }
}

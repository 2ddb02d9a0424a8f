//! The disk driver: RocksDB for the ordered maps, and plain files for segments.
//!
//! This is the only module that uses `rocksdb`. Blocking calls run on dedicated threads behind
//! bounded queues, not on the async runtime. Each database has a few readers, and writers that
//! group many writes into one sync. One more thread per volume writes segment files.
//!
//! A failed sync is never retried. After a fatal error, every call fails, unless the error
//! concerns only a separate volume.

mod direct;
mod driver;
mod file;
mod file_system;
#[cfg(test)]
mod file_test;
mod index;
mod metrics;
mod offline;
mod options;
mod presence;
mod rebuild;
mod recovery;
mod salvage;
mod sync_mark;
mod thread_pool;
mod tuning;
mod view;
mod volume;
mod writer;

pub use driver::RealDisk;
pub use file::RealFile;
pub use file_system::{renumbers_inodes, weakness};
pub use index::TABLE_FILES_MAX;
pub use offline::OfflineDatabase;
pub use options::{DiskOptions, VolumeOptions};
pub use rebuild::{index_marked_corrupt, take_rebuild_reason};
pub use view::RealView;
pub use writer::deletion_floor_bytes;

//! The disk driver: RocksDB for the maps, plain files for segments.
//!
//! The one home of the package `rocksdb`. Blocking calls run on a fixed number of threads of its own, each
//! behind a bounded queue, and never on the runtime's: one writes the index of each home, many writes sharing a
//! sync; one writes files; a few read. What indexes take of memory is looked up where it is asked for.
//! Never: retries a failed sync. From the first failure on every call fails.

mod direct;
mod driver;
mod file;
#[cfg(test)]
mod file_test;
mod index;
mod lane;
mod metrics;
mod options;
mod rebuild;
mod recovery;
mod salvage;
mod sync_mark;
mod view;
mod writer;

pub use driver::RealDisk;
pub use file::RealFile;
pub use index::TABLE_FILES_MAX;
pub use options::DiskOptions;
pub use rebuild::index_marked_corrupt;
pub use view::RealView;

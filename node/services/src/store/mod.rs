//! The block store: a peer's blocks and the references to them.
//!
//! Blocks of at least [`StoreSettings::small_block_bytes`] are records in append-only segment
//! files, and smaller ones are stored in the index. One writer task makes all changes, and groups
//! many puts into one sync. Readers go directly to the disk.
//!
//! Segments may be compressed and encrypted record by record, and spread over several volumes. The
//! store runs on without a volume that is separate from the databases, and uses it again when it returns.
//!
//! **A referenced byte leaves the disk only when a verified replacement exists.** A failed or wrong read may come from
//! the cable or the memory, so it never frees anything: see `suspects`, `gaps` and `reattach`.
//!
//! Acknowledged writes are durable. After a crash the index may lag behind a segment, so recovery
//! replays the segment's tail. A failed sync is never retried. Callers must verify a block against
//! its CID before they put it. `docs/internals/protocol.md` specifies the formats.
//!
//! A *reference* records that an *owner*, such as an upload, needs a block. A block is freed when its last
//! reference is removed. A *put* stores a block with a reference, and a *claim* adds references to blocks that are
//! already stored.

mod batch;
mod changes;
mod command;
mod compaction;
#[cfg(test)]
mod compression_test;
mod delete;
#[cfg(test)]
mod delete_test;
mod disk_errors;
mod disks;
#[cfg(test)]
mod disks_test;
#[cfg(test)]
mod encryption_test;
mod error;
mod extent;
mod fragments;
mod gaps;
mod garbage;
mod group;
mod handle;
mod hold;
mod holes;
mod inventory;
#[cfg(test)]
mod inventory_test;
mod lost;
mod metrics;
#[cfg(test)]
mod model_test;
mod payload;
mod placeholder;
mod progress;
mod read;
#[cfg(test)]
mod real_test;
mod reattach;
mod recent;
mod recovery;
mod references;
mod release;
mod replay;
mod scrub;
mod scrub_order;
#[cfg(test)]
mod scrub_test;
mod segment;
mod settings;
mod skipped;
mod space;
#[cfg(test)]
mod store_test;
mod summary;
mod suspects;
mod task;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod unreadable_test;
mod update;
mod verified;
#[cfg(test)]
mod verified_test;
mod volumes;

pub use delete::{DeletedPartitions, DeletionGuard};
pub use disk_errors::{ErrorLedger, ReadFailure};
pub use disks::DiskReport;
pub use error::StoreError;
pub use handle::{Store, start};
pub use inventory::{InventoryPage, InventoryQuery};
pub use metrics::StoreMetrics;
pub use scrub::UncheckedFragment;
pub use scrub_order::{ScrubBlock, ScrubPage, ScrubRun};
pub use settings::{StoreSettings, Usage};
pub use skipped::SKIPPED_RANGES;
pub use summary::{RefreshedSummary, SummaryCache};

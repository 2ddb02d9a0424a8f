//! A simulated disk that can lose unsynced data, tear writes, fill up, slow down and corrupt data.

mod device;
mod encryption;
mod handle;
mod inspect;
pub(crate) mod outage;
mod row_count;
mod spindle;
#[cfg(test)]
mod tests;
mod volumes;

use node_fakes::{file, maps};

pub use device::{Device, DiskProfile, MetadataBackup};
pub use handle::{SimDisk, SimFile, SimView};

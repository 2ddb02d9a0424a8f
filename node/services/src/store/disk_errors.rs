//! Counts the errors of each disk, so that a failing one can be named.
//!
//! The counts are in memory. The daemon saves them outside the index, because corruption causes that to be rebuilt.

use std::collections::{BTreeMap, VecDeque};

use node_runtime::env::Env;
use parking_lot::MutexGuard;
use protocol_api::DiskErrors;
use protocol_base::index::{BlockEntry, BlockLocation, block_key};
use protocol_base::{Cid, Fault, Kind};
use serde::{Deserialize, Serialize};

use super::handle::{Shared, Store};

/// The bad records that are remembered for each disk. A disk with more has long been reported.
const REMEMBERED_MAX: usize = 256;

/// The volume id of the data directory.
const DATA_DIR: &str = "";

/// Stands for the disk of a segment file that recovery did not find, until the saved counts are restored.
const UNKNOWN_DISK: &str = "?";

/// The errors of each disk, by volume id. A new disk has a new id, so it starts at zero. A saved ledger also shows
/// which disks the peer had.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorLedger(BTreeMap<String, DiskRecord>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct DiskRecord {
    counts: DiskErrors,
    /// Checksums of the names of the latest bad records.
    counted: VecDeque<u32>,
}

/// How a read went wrong.
#[derive(Clone, Copy, Debug)]
pub enum ReadFailure {
    Unreadable,
    Corrupt,
}

impl ErrorLedger {
    fn count(&mut self, disk: &str, record: &[u8], failure: ReadFailure) {
        let DiskRecord { counts, counted } = self.0.entry(disk.to_owned()).or_default();
        let checksum = crc32fast::hash(record);
        if counted.contains(&checksum) {
            return;
        }
        counted.push_front(checksum);
        counted.truncate(REMEMBERED_MAX);
        let count = match failure {
            ReadFailure::Unreadable => &mut counts.read_errors,
            ReadFailure::Corrupt => &mut counts.corrupt_blocks,
        };
        *count = count.saturating_add(1);
    }

    pub(super) fn counts_mut(&mut self, disk: &str) -> &mut DiskErrors {
        &mut self.0.entry(disk.to_owned()).or_default().counts
    }

    pub(super) fn counts(&self, disk: &str) -> DiskErrors {
        self.0.get(disk).map(|record| record.counts).unwrap_or_default()
    }
}

impl<E: Env> Shared<E> {
    pub(super) fn error_ledger(&self) -> MutexGuard<'_, ErrorLedger> {
        self.errors.lock()
    }

    /// Returns the errors of the data directory, unless it is a volume and so has them in its report.
    pub(super) fn data_dir_errors(&self) -> Option<DiskErrors> {
        let is_volume = self.volumes.list.iter().any(|volume| volume.id == DATA_DIR);
        (!is_volume).then(|| self.error_ledger().counts(DATA_DIR))
    }

    /// Counts synced blocks that a segment's file no longer has.
    pub(super) fn count_lost_writes(&self, segment: u32, blocks: u64) {
        let volume = self.volumes.home(segment).map(|volume| &self.volumes.list[volume]);
        let disk = volume.map_or(UNKNOWN_DISK, |volume| &volume.id);
        self.error_ledger().counts_mut(disk).lost_writes += blocks;
    }

    /// Counts a failed read, unless the index no longer has the block there: it has then moved, was freed, or is
    /// suspect already. A read that succeeds when it is repeated counts too, because a bad cable fails that way.
    pub(super) async fn count_failed_read(&self, cid: &Cid, entry: BlockEntry, how: ReadFailure) {
        if !self.lookup(cid).await.is_ok_and(|row| row == Some(entry)) {
            return;
        }
        let disk = match entry.location() {
            BlockLocation::Small { .. } => Some(DATA_DIR),
            BlockLocation::Segment { number, .. } => {
                self.volumes.home(number).map(|volume| self.volumes.list[volume].id.as_str())
            }
            BlockLocation::Corrupt => None,
        };
        if let Some(disk) = disk {
            // A repaired block has a new location, so it counts again if it goes bad again.
            self.error_ledger().count(disk, &[block_key(cid), entry.encode()].concat(), how);
        }
    }
}

impl<E: Env> Store<E> {
    /// Counts a bad record that the caller keeps on a volume, or with `None` in the data directory. `record` is any
    /// name for it, such as its file and offset. Each name counts once.
    pub fn count_disk_error(&self, volume: Option<usize>, record: &[u8], failure: ReadFailure) {
        let disk = volume.map_or(DATA_DIR, |volume| &self.shared.volumes.list[volume].id);
        self.shared.error_ledger().count(disk, record, failure);
    }

    /// Resets the counts of the volume at `path`, or of the data directory if `path` is empty.
    pub fn reset_disk_errors(&self, path: &str) -> Result<(), Fault> {
        let volumes = &self.shared.volumes.list;
        let is_named = |own: &str| std::path::Path::new(own) == std::path::Path::new(path);
        let disk = match volumes.iter().find(|volume| is_named(&volume.path)) {
            _ if path.is_empty() => DATA_DIR,
            Some(volume) => &volume.id,
            None => {
                let paths: Vec<&str> = volumes.iter().map(|volume| volume.path.as_str()).collect();
                let detail = format!("the peer has no such disk; it has {}", paths.join(", "));
                return Err(Fault::new(Kind::NotFound, detail));
            }
        };
        self.shared.error_ledger().0.insert(disk.to_owned(), DiskRecord::default());
        Ok(())
    }

    pub fn disk_errors(&self) -> ErrorLedger {
        self.shared.error_ledger().clone()
    }

    /// Adds the counts of an earlier run, except those of disks that the peer no longer has.
    pub fn restore_disk_errors(&self, saved: ErrorLedger) {
        let volumes = &self.shared.volumes.list;
        let is_kept = |id: &str| id == DATA_DIR || volumes.iter().any(|volume| volume.id == id);
        let mut ledger = self.shared.error_ledger();
        // Files are also missing after a disk was given up, and the index does not say which disk had them. So
        // they count only against a single disk that was the only one in the earlier run too.
        if ledger.0.remove(UNKNOWN_DISK).is_some()
            && let [only] = volumes.as_slice()
            && saved.0.contains_key(&only.id)
            && saved.0.keys().all(|id| is_kept(id))
        {
            ledger.counts_mut(&only.id).lost_writes += 1;
        }
        for volume in volumes {
            ledger.counts_mut(&volume.id);
        }
        for (id, old) in saved.0.into_iter().filter(|(id, _)| is_kept(id)) {
            let DiskRecord { counts, counted } = ledger.0.entry(id).or_default();
            counts.merge(old.counts);
            counted.extend(old.counted);
            counted.truncate(REMEMBERED_MAX);
        }
    }
}

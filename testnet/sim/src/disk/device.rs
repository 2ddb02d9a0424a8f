//! A simulated storage device: its maps and files, its latency and its failure modes.
//!
//! A device outlives the processes that use it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Batch, Database, DiskError, Durability, Map, Space};
use parking_lot::Mutex;
use protocol_base::index::{self, BlockLocation, TOTALS_KEY, Totals, footprint, small_checksum};
use protocol_base::{OwnerId, Prng};
use tokio::sync::oneshot;

use super::encryption::DeviceKey;
use super::file::FileContent;
use super::maps::Maps;
use super::outage::Outage;
use super::spindle::Spindle;
use super::volumes::SimVolume;
use crate::rng::SharedRng;

/// Default capacity of a device.
const CAPACITY_BYTES: u64 = 1 << 30;

/// Latency and failure rate of a device. The default is a healthy SSD.
#[derive(Clone, Copy, Debug)]
pub struct DiskProfile {
    /// Minimum and maximum latency of a read.
    pub read: (Duration, Duration),
    /// Minimum and maximum latency of a write to the page cache.
    pub write: (Duration, Duration),
    /// Minimum and maximum latency of a sync.
    pub sync: (Duration, Duration),
    /// Multiplier for all latencies. Above 1 for a slow disk.
    pub slowness: u32,
    /// Syncs that fail, in parts per million.
    pub sync_failures: u64,
}

impl Default for DiskProfile {
    fn default() -> Self {
        let us = Duration::from_micros;
        Self {
            read: (us(50), us(300)),
            write: (us(50), us(400)),
            sync: (us(200), us(4_000)),
            slowness: 1,
            sync_failures: 0,
        }
    }
}

/// A device with its content. It belongs to one machine.
#[derive(Debug)]
pub struct Device {
    name: String,
    pub(super) rng: SharedRng,
    pub(super) state: Mutex<State>,
    /// `None` unless the machine encrypts.
    pub(super) key: Mutex<Option<DeviceKey>>,
}

/// A backup of a device's metadata database.
#[derive(Debug)]
pub struct MetadataBackup(Maps);

impl MetadataBackup {
    /// Returns the Raft vote and log entries, which other peers rely on being durable.
    #[must_use]
    pub fn vote_and_log(&self) -> Vec<(Bytes, Bytes)> {
        let vote: &[u8] = b"vote";
        let votes = self.0.entries(Map::RaftState, vote, Some(b"votf"), usize::MAX);
        let log = self.0.entries(Map::RaftLog, &[], None, usize::MAX);
        votes.into_iter().chain(log).collect()
    }
}

/// A batch queued for the write-ahead log.
#[derive(Debug)]
pub(super) struct QueuedBatch {
    pub(super) batch: Batch,
    pub(super) durability: Durability,
    pub(super) reply: oneshot::Sender<Result<(), DiskError>>,
}

pub(super) type File = Arc<Mutex<FileContent>>;

/// The maps of one database, and the queue of its write-ahead log.
#[derive(Debug, Default)]
pub(super) struct SimDatabase {
    pub(super) maps: Maps,
    pub(super) queue: Vec<QueuedBatch>,
    /// Whether a task is writing the log.
    pub(super) writing: bool,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) profile: DiskProfile,
    pub(super) capacity_bytes: u64,
    pub(super) blocks: SimDatabase,
    pub(super) metadata: SimDatabase,
    pub(super) volumes: Vec<SimVolume>,
    /// The files of all volumes.
    pub(super) files: BTreeMap<String, File>,
    /// Files removed since the last directory sync. A power cut may bring them back.
    pub(super) unlinked: BTreeMap<String, File>,
    /// Set by a failed sync. Every operation then fails until the process restarts.
    pub(super) has_failed: bool,
    pub(super) fails_next_file_sync: bool,
    pub(super) outage: Option<Outage>,
    pub(super) outage_reads: u64,
    /// The rows that queries have requested by key or received from a scan.
    pub(super) rows_read: u64,
    /// Whether even a single volume is on another disk than the databases.
    pub(super) has_blocks_disk: bool,
    pub(super) spindle: Spindle,
}

impl State {
    fn empty(profile: DiskProfile, capacity_bytes: u64) -> Self {
        Self {
            profile,
            capacity_bytes,
            blocks: SimDatabase::default(),
            metadata: SimDatabase::default(),
            volumes: vec![SimVolume::default()],
            files: BTreeMap::new(),
            unlinked: BTreeMap::new(),
            has_failed: false,
            fails_next_file_sync: false,
            outage: None,
            outage_reads: 0,
            rows_read: 0,
            has_blocks_disk: false,
            spindle: Spindle::default(),
        }
    }

    pub(super) fn database(&self, which: Database) -> &SimDatabase {
        match which {
            Database::Blocks => &self.blocks,
            Database::Metadata => &self.metadata,
        }
    }

    pub(super) fn database_mut(&mut self, which: Database) -> &mut SimDatabase {
        match which {
            Database::Blocks => &mut self.blocks,
            Database::Metadata => &mut self.metadata,
        }
    }

    /// Returns the free and total space.
    pub(super) fn space(&self) -> Space {
        let in_files: u64 = self.files.values().map(|file| file.lock().len()).sum();
        let used = in_files + self.blocks.maps.bytes() + self.metadata.maps.bytes();
        Space {
            free_bytes: self.capacity_bytes.saturating_sub(used),
            total_bytes: self.capacity_bytes,
        }
    }

    /// Discards the queued writes and the error state of a process that has ended.
    fn detach(&mut self) {
        for which in Database::ALL {
            let database = self.database_mut(which);
            database.queue.clear();
            database.writing = false;
        }
        self.has_failed = false;
        self.volumes.iter_mut().for_each(|volume| volume.has_failed = false);
    }
}

impl Device {
    /// Returns an empty device.
    pub(crate) fn new(name: String, prng: Prng) -> Self {
        let state = State::empty(DiskProfile::default(), CAPACITY_BYTES);
        Self { name, rng: SharedRng::new(prng), state: Mutex::new(state), key: Mutex::default() }
    }

    /// Returns the device's name in the trace.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Changes how the device behaves from now on.
    pub fn set_profile(&self, profile: DiskProfile) {
        let mut state = self.state.lock();
        state.profile = profile;
        state.fails_next_file_sync = false;
    }

    /// Makes the next sync of a file fail, unless [`Self::set_profile`] is called first. The
    /// databases sync far more often, so a random failure rarely hits a file.
    pub fn fail_next_file_sync(&self) {
        self.state.lock().fails_next_file_sync = true;
    }

    /// Sets the capacity. Stored data is kept even if it exceeds the new capacity.
    pub fn set_capacity(&self, bytes: u64) {
        self.state.lock().capacity_bytes = bytes;
    }

    /// Returns the free and total space.
    #[must_use]
    pub fn space(&self) -> Space {
        self.state.lock().space()
    }

    /// Simulates a power cut, which loses a random part of the unsynced data.
    pub fn cut_power(&self) {
        let mut state = self.state.lock();
        state.detach();
        for which in Database::ALL {
            state.database_mut(which).maps.cut_power(&self.rng);
        }
        for (name, file) in std::mem::take(&mut state.unlinked) {
            if self.rng.chance_ppm(250_000) {
                state.files.entry(name).or_insert(file);
            }
        }
        for file in state.files.values() {
            file.lock().cut_power(&self.rng);
        }
    }

    /// Simulates a process crash. Unsynced writes survive in the page cache, and the databases
    /// recover them from their logs.
    pub fn kill_process(&self) {
        let mut state = self.state.lock();
        state.detach();
        for which in Database::ALL {
            state.database_mut(which).maps.recover();
        }
    }

    /// Erases the device.
    pub fn wipe(&self) {
        let mut state = self.state.lock();
        *state = State::empty(state.profile, state.capacity_bytes);
    }

    /// Erases the Raft log, vote and state but keeps the data directory's identity. To other peers
    /// this looks like a daemon that reused its Raft ID.
    pub fn erase_raft_state(&self) {
        let mut state = self.state.lock();
        state.detach();
        state.metadata.maps.keep_only(Map::RaftState, &[b"home", b"identity"]);
    }

    /// Empties the metadata database, as `--rejoin` and `shoald recover --from` do.
    pub fn discard_metadata(&self) {
        self.state.lock().metadata = SimDatabase::default();
    }

    /// Replaces the block index as the real driver replaces a corrupt one. Only the small blocks are
    /// salvaged, under the placeholder owner. No process may be running.
    pub fn rebuild_index(&self) {
        let mut state = self.state.lock();
        let old = std::mem::take(&mut state.blocks);
        let (mut batch, mut totals) = (Batch::default(), Totals::default());
        let values = self.reading_cipher();
        for (key, stored) in old.maps.entries(Map::Small, &[], None, usize::MAX) {
            let Ok(bytes) = values.open(Map::Small, &key, stored.clone()) else { continue };
            let (Some(cid), Ok(length)) = (index::block_in(&key), u32::try_from(bytes.len()))
            else {
                continue;
            };
            totals.blocks += 1;
            totals.small_bytes += footprint(stored.len() as u64);
            let checksum = small_checksum(&bytes, values.cipher().is_some());
            let location = BlockLocation::Small { bytes: length, checksum };
            for key in index::reference_keys(&cid, &OwnerId::REPAIR) {
                batch.put(Map::References, key, Bytes::new());
            }
            batch.put(Map::Blocks, key.clone(), location.encode());
            batch.put(Map::Small, key, stored);
            batch.put(Map::Segments, TOTALS_KEY, totals.encode());
        }
        state.blocks.maps.submit(vec![batch]);
        state.blocks.maps.recover();
    }

    /// Returns a backup of the metadata database, including the Raft log and vote.
    #[must_use]
    pub fn backup_metadata(&self) -> MetadataBackup {
        MetadataBackup(self.state.lock().metadata.maps.snapshot())
    }

    /// Replaces the metadata database with a backup. No process may be running.
    pub fn restore_metadata(&self, backup: &MetadataBackup) {
        self.state.lock().metadata.maps = backup.0.snapshot();
    }

    /// Flips one synced bit in a random file. Returns its location, or `None` if the file has no
    /// synced bytes.
    pub fn corrupt_file(&self) -> Option<String> {
        let state = self.state.lock();
        let total: u64 = state.files.values().map(|file| file.lock().len()).sum();
        let mut at = self.rng.below(total);
        for (name, file) in &state.files {
            let mut file = file.lock();
            if at < file.len() {
                let offset = file.corrupt(&self.rng)?;
                return Some(format!("{name}:{offset}"));
            }
            at -= file.len();
        }
        None
    }

    /// Corrupts one small block in the maps. Returns whether an intact block was hit.
    pub fn corrupt_small_block(&self) -> bool {
        self.state.lock().blocks.maps.corrupt(&self.rng)
    }

    /// Draws a latency from the range that `select` selects.
    pub(super) fn latency(
        &self,
        select: impl FnOnce(&DiskProfile) -> (Duration, Duration),
    ) -> Duration {
        let profile = self.state.lock().profile;
        let (min, max) = select(&profile);
        self.rng.between(min, max) * profile.slowness
    }

    /// Draws whether a sync fails. A failure makes `volume`, or else the whole device, unusable
    /// until the process restarts.
    pub(super) fn sync_fails(&self, volume: Option<usize>, is_doomed: bool) -> bool {
        let mut state = self.state.lock();
        let fails = is_doomed || self.rng.chance_ppm(state.profile.sync_failures);
        match volume {
            Some(volume) => state.volumes[volume].has_failed |= fails,
            None => state.has_failed |= fails,
        }
        fails
    }
}

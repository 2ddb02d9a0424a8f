//! Opens a database after checking its write-ahead log (WAL).
//!
//! An incomplete unsynced tail was never acknowledged and is dropped. Corruption in the block index
//! is truncated and counted, after the WAL has been set aside for `salvage`. Corruption in the Raft log
//! prevents startup. Records after a gap are never kept, because callers rely on a prefix of their
//! writes surviving.

use std::cmp::Ordering;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use node_runtime::env::{Database, Map};
use protocol_base::log_end::{LogEnd, log_end, log_end_after_sync, valid_length};
use protocol_base::record::checksum;
use rocksdb::{ColumnFamilyDescriptor, DB, DBRecoveryMode, Error};
use rustix::fs::{Advice, fadvise};

use super::options::Resources;
use super::rebuild::{SALVAGING_DIR, sync_parent};
use super::salvage;
use super::sync_mark::{SyncMark, wal_numbers, wal_path};
use super::tuning::{for_file_system, index_options, map_options, unused_family};

/// While this file exists, synced WAL data was discarded on purpose and the WAL sizes in RocksDB's
/// manifest are out of date. It is a file so that it survives a crash during recovery.
pub(super) const TRUNCATED_MARKER: &str = "wal-truncated";

/// Reads of an invalid WAL after which the start fails.
const WAL_READS_MAX: usize = 4;

/// An open database.
pub(super) struct Recovered {
    pub(super) db: DB,
    pub(super) sync_mark: SyncMark,
    /// A lower bound on the WAL records lost to corruption.
    pub(super) cut_records: u64,
}

/// Why a database was not opened.
pub(super) enum OpenError {
    RocksDb(Error),
    Io(io::Error),
    /// Starting without these records could undo a vote or a committed entry.
    CorruptRaftLog(InvalidTail),
}

impl From<io::Error> for OpenError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<Error> for OpenError {
    fn from(error: Error) -> Self {
        Self::RocksDb(error)
    }
}

/// The part of a WAL from its first unreadable record onwards.
#[derive(Debug)]
pub(super) struct InvalidTail {
    pub(super) path: PathBuf,
    pub(super) offset: u64,
    /// Newer WAL files, oldest first.
    pub(super) later: Vec<PathBuf>,
    end: LogEnd,
}

/// Opens or creates the database of `database` in `dir`.
///
/// RocksDB writes the replayed WAL to synced tables and starts a new manifest before it returns.
/// Records that a killed process or a failed sync left only in the page cache are therefore durable
/// before they can be read. Options that reuse either file would break this.
pub(super) fn open(
    database: Database,
    dir: &Path,
    resources: &Resources,
) -> Result<Recovered, OpenError> {
    let marker = dir.join(TRUNCATED_MARKER);
    let mut cut_records = 0;
    if let Some(tail) = invalid_tail(dir)? {
        let log = tail.path.display();
        let offset = tail.offset;
        match tail.end {
            LogEnd::Torn => tracing::info!(%log, offset, "dropping an incomplete WAL tail"),
            LogEnd::Damaged { .. } if database == Database::Metadata => {
                return Err(OpenError::CorruptRaftLog(tail));
            }
            LogEnd::Damaged { records, .. } => {
                tracing::error!(
                    %log,
                    offset,
                    records,
                    "the block index WAL is corrupt; its intact small blocks will be salvaged, and \
                     the others repaired from other replicas"
                );
                cut_records = records;
                File::create(&marker)?;
                File::open(dir)?.sync_all()?;
                set_aside(dir, &tail)?;
            }
        }
        truncate(dir, &tail)?;
    }
    let open = |verifies_wals| {
        let mut options = for_file_system(index_options(database, resources), dir)?;
        options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
        options.set_track_and_verify_wals_in_manifest(verifies_wals);
        DB::open_cf_descriptors(&options, dir, families(database, resources))
            .map_err(OpenError::RocksDb)
    };
    if marker.try_exists()? {
        // Opening without verification clears the WAL sizes from the manifest.
        let db = open(false)?;
        if database == Database::Blocks {
            // The discarded records may have added references to older blocks.
            salvage::protect_all_blocks(&db)?;
        }
        drop(db);
        fs::remove_file(&marker)?;
    }
    let db = open(true)?;
    Ok(Recovered { db, sync_mark: SyncMark::create(dir)?, cut_records })
}

/// Keeps the files of a corrupt WAL for salvage, because a later read may find them intact. The one that will be
/// truncated is replaced by a copy.
fn set_aside(dir: &Path, tail: &InvalidTail) -> io::Result<()> {
    let kept = dir.with_file_name(SALVAGING_DIR);
    fs::create_dir_all(&kept)?;
    for path in tail.later.iter().chain([&tail.path]) {
        salvage::link_into(&kept, path)?;
    }
    File::open(&kept)?.sync_all()?;
    sync_parent(dir)?;
    let copy = dir.join("wal-copy");
    fs::copy(&tail.path, &copy)?;
    File::open(&copy)?.sync_all()?;
    fs::rename(copy, &tail.path)
}

/// Reads a WAL with `read` until it is valid, or until two reads in a row agree.
fn read_until_stable(mut read: impl FnMut(bool) -> io::Result<Vec<u8>>) -> io::Result<Vec<u8>> {
    let mut previous = None;
    for _ in 0..WAL_READS_MAX {
        let log = read(previous.is_some())?;
        if valid_length(&log) == log.len() || previous == Some(checksum(&log)) {
            return Ok(log);
        }
        previous = Some(checksum(&log));
    }
    Err(io::Error::other("each read returns other bytes; check the disk's cable and the memory"))
}

fn truncate(dir: &Path, tail: &InvalidTail) -> io::Result<()> {
    for later in tail.later.iter().rev() {
        fs::remove_file(later)?;
    }
    // Make the removals durable before truncating. Otherwise a crash could hide the gap and leave
    // the newer files to be replayed.
    File::open(dir)?.sync_all()?;
    let log = OpenOptions::new().write(true).open(&tail.path)?;
    log.set_len(tail.offset)?;
    log.sync_all()
}

/// Finds the first WAL data that must not be replayed. Reads every WAL: tens of MiB at most.
fn invalid_tail(dir: &Path) -> io::Result<Option<InvalidTail>> {
    let mark = SyncMark::read(dir)?;
    let mut numbers = wal_numbers(dir)?.into_iter();
    while let Some(number) = numbers.next() {
        let path = wal_path(dir, number);
        let log = read_until_stable(|is_repeated| {
            if is_repeated {
                fadvise(File::open(&path)?, 0, None, Advice::DontNeed)?;
            }
            fs::read(&path)
        })?;
        let offset = valid_length(&log);
        if offset == log.len() {
            continue;
        }
        let synced = mark.map(|mark| match number.cmp(&mark.number) {
            Ordering::Less => usize::MAX,
            Ordering::Equal => usize::try_from(mark.length).unwrap_or(usize::MAX),
            Ordering::Greater => 0,
        });
        let end = synced.map_or_else(|| log_end(&log), |synced| log_end_after_sync(&log, synced));
        // If newer files may hold synced data, RocksDB checks a short WAL against its manifest.
        if end != LogEnd::Torn || mark.is_some_and(|mark| number >= mark.number) {
            let later = numbers.map(|number| wal_path(dir, number)).collect();
            return Ok(Some(InvalidTail { path, offset: offset as u64, later, end }));
        }
    }
    Ok(None)
}

fn families(database: Database, resources: &Resources) -> Vec<ColumnFamilyDescriptor> {
    let maps = Map::ALL.into_iter().filter(|map| map.database() == database);
    maps.map(|map| ColumnFamilyDescriptor::new(map.name(), map_options(map, resources)))
        .chain([unused_family()])
        .collect()
}

#[cfg(test)]
mod tests;

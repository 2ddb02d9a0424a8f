//! Keeps the ledger in `.shoal/state`, and decides whether a stored one can be trusted.

use std::cell::{Cell, RefCell};
use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use cli_base::failure::io_fault;
use cli_client::request::random_hex;
use cli_plan::two_way::ledger::{Ledger, Record, Replay, Revision, frame, replay};
use cli_transfer::trash::STATE_DIRECTORY;
use protocol_base::{Fault, Kind};

use super::home::HomeRecord;
use super::sides::STAGING;
use crate::local::log::{self, Durability, Log};
use crate::local::{birth, local_file};

const STATE_FILE: &str = ".shoal/state";
pub(super) const LOCK_FILE: &str = ".shoal/lock";

/// Whether the directory was synced before and now looks unmounted.
pub(super) fn is_missing(directory: &Path) -> bool {
    !exists(directory) && HomeRecord::load(directory).is_some_and(|it| it.is_missing(directory))
}

pub(super) fn exists(directory: &Path) -> bool {
    directory.join(STATE_FILE).exists()
}

/// Returns the locked file, or `None` if another process holds the lock.
pub(super) fn lock(directory: &Path) -> io::Result<Option<File>> {
    let file =
        File::options().write(true).create(true).truncate(false).open(directory.join(LOCK_FILE))?;
    // Some network file systems have no locks. A second writer is then noticed at the next commit.
    Ok((!matches!(file.try_lock(), Err(TryLockError::WouldBlock))).then_some(file))
}

/// A ledger as it was read.
#[derive(Debug)]
pub(super) struct StoredLedger {
    pub(super) replay: Replay,
    /// Whether the file must be written afresh.
    pub(super) is_new: bool,
    /// Whether an earlier base is lost or was discarded.
    pub(super) has_lost_base: bool,
}

/// Reads the ledger. Discards its base if it is a copy, or is older than one that this user has seen.
pub(super) fn load(directory: &Path) -> Result<StoredLedger, Fault> {
    let path = directory.join(STATE_FILE);
    let replay =
        log::read(&path, replay).map_err(|error| io_fault("cannot read", &path, &error))?;
    let birth = directory.join(LOCK_FILE).metadata().ok().and_then(|found| birth(&found));
    let seen = HomeRecord::load(directory).map(|home| home.revision);
    let stored = &replay.ledger.revision;
    let is_latest =
        seen.as_ref().is_none_or(|seen| seen.id == stored.id && seen.sequence <= stored.sequence);
    // Without the staged files, an interrupted download would pass for a finished one.
    let is_whole = replay.ledger.local_intents.is_empty() || directory.join(STAGING).is_dir();
    if !stored.id.is_empty() && stored.birth == birth && is_latest && is_whole {
        return Ok(StoredLedger { replay, is_new: false, has_lost_base: false });
    }
    let Ledger { location, cursor, withheld, rules, origins, .. } = replay.ledger;
    let revision = Revision { id: random_hex(), birth, sequence: 0 };
    let ledger =
        Ledger { revision, location, cursor, withheld, rules, origins, ..Ledger::default() };
    Ok(StoredLedger {
        replay: Replay { ledger, ..Replay::default() },
        is_new: true,
        has_lost_base: seen.is_some() || path.exists(),
    })
}

/// The state file of a locked directory.
#[derive(Debug)]
pub(super) struct Journal {
    directory: PathBuf,
    home: RefCell<HomeRecord>,
    /// The file's stamp after the last commit, or `None` if a commit has failed.
    stamp: Cell<Option<u64>>,
    log: Log<Record>,
    _lock: File,
}

impl Journal {
    pub(super) fn open(directory: &Path, lock: File, stored: &StoredLedger) -> io::Result<Self> {
        let (path, records) = (directory.join(STATE_FILE), Cell::new(stored.replay.records));
        let log = Log { path, durability: Durability::Synced, frame, records };
        let journal = Self {
            directory: directory.to_owned(),
            home: RefCell::new(HomeRecord::of(directory)),
            stamp: Cell::new(None),
            log,
            _lock: lock,
        };
        if stored.is_new {
            journal.log.rewrite(stored.replay.ledger.snapshot())?;
        } else {
            journal.log.truncate(stored.replay.bytes)?;
        }
        journal.stamp.set(journal.current_stamp());
        Ok(journal)
    }

    /// Fails if the file is not as the last commit left it. The folder must then be opened again.
    pub(super) fn check(&self) -> Result<(), Fault> {
        if self.stamp.get().is_some_and(|stamp| Some(stamp) == self.current_stamp()) {
            return Ok(());
        }
        let path = self.directory.join(STATE_DIRECTORY);
        Err(Fault::new(
            Kind::Conflict,
            format!("{} was removed or changed during the sync", path.display()),
        ))
    }

    pub(super) fn append(&self, ledger: &Ledger, records: &[Record]) -> Result<(), Fault> {
        self.check()?;
        self.stamp.set(None);
        // The snapshot is built only if the log needs it.
        let snapshot = std::iter::once(ledger).flat_map(Ledger::snapshot);
        self.log
            .compact(ledger.files.len() + ledger.folders.len(), snapshot)
            .and_then(|()| self.log.append(records.iter().cloned()))
            .map_err(|error| io_fault("cannot write", &self.log.path, &error))?;
        self.stamp.set(self.current_stamp());
        if let Some(Record::Revision(revision)) = records.last() {
            // Opening the folder has already warned of an unwritable cache.
            drop(self.remember(revision));
        }
        Ok(())
    }

    /// Records a durable revision outside the directory.
    pub(super) fn remember(&self, revision: &Revision) -> io::Result<()> {
        let mut home = self.home.borrow_mut();
        home.revision = revision.clone();
        home.save(&self.directory)
    }

    fn current_stamp(&self) -> Option<u64> {
        Some(local_file(&self.log.path.metadata().ok()?, false).stamp)
    }
}

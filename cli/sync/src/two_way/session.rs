//! Opens a folder for syncing, and runs the engine on it with the user's decisions.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::cell::RefCell;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::Duration;

use cli_base::failure::io_fault;
use cli_base::output::{self, Progress};
use cli_plan::two_way::ledger::Ledger;
use cli_transfer::blocking;
use cli_transfer::trash::{Trash, create_state_directory};
use protocol_base::{Fault, Kind};

use super::TwoWay;
use super::bucket::Bucket;
use super::directory::Directory;
use super::engine::{Engine, EngineSettings, Hold, IsUnsettled, Round};
use super::journal::{self, Journal};
use super::listing::LiveListing;
use super::monitor::Monitor;
use super::sides::STAGING;
use super::status::{self, Answer, Decision};
use crate::mirror::Side;

/// `shoal folder ls` holds the lock for a moment, so one attempt is not enough.
const LOCK_ATTEMPTS: usize = 10;
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(50);
/// The bytes that a round of a watch transfers itself. Other edits wait for them.
const WATCH_ROUND_BYTES: u64 = 4 << 20;

pub(super) type FolderEngine<'a> = Engine<Directory<'a>, Bucket<'a>>;

/// A locked folder.
pub(super) struct Session<'a> {
    pub(super) sync: TwoWay<'a>,
    pub(super) engine: FolderEngine<'a>,
    pub(super) monitor: Monitor,
}

impl<'a> TwoWay<'a> {
    /// Fails, before anything is created, if the directory cannot be the right one.
    pub(super) fn check_directory(self) -> Result<(), Fault> {
        if self.directory.metadata().is_ok_and(|found| !found.is_dir()) {
            return Err(Fault::new(
                Kind::Invalid,
                format!("cannot sync: {} is not a directory", self.directory.display()),
            ));
        }
        if journal::is_missing(self.directory) {
            Err(status::missing(self.directory))
        } else {
            Ok(())
        }
    }

    /// Without a journal, the engine serves only a dry run. Without a progress bar, it serves a watch.
    pub(super) fn engine(
        self,
        journal: Option<Journal>,
        ledger: Ledger,
        progress: Option<Progress>,
    ) -> FolderEngine<'a> {
        let side = Side { endpoints: self.endpoints, folder: self.folder };
        let settings = EngineSettings {
            jobs: self.jobs,
            max_delete: self.max_delete,
            checksum: self.checksum,
            round_bytes_max: progress.is_none().then_some(WATCH_ROUND_BYTES),
        };
        let listing = LiveListing::new(side, journal.is_none());
        let local = Directory::new(self.directory, journal, self.filter);
        let remote = Bucket {
            side,
            root: local.root.clone(),
            listing,
            folder_moves: RefCell::default(),
            progress: progress.unwrap_or_else(Progress::hidden),
        };
        Engine::new(local, remote, ledger, settings)
    }
}

impl<'a> Session<'a> {
    pub(super) async fn open(sync: TwoWay<'a>, progress: Option<Progress>) -> Result<Self, Fault> {
        let directory = sync.directory;
        sync.check_directory()?;
        let failed = |error: io::Error| io_fault("cannot sync", directory, &error);
        fs::create_dir_all(directory)
            .and_then(|()| create_state_directory(directory))
            .map_err(failed)?;
        let lock = lock(directory).await.map_err(failed)?.ok_or_else(|| {
            let detail = format!(
                "another sync of {} is running; {} shows its state",
                directory.display(),
                status::command("ls", directory)
            );
            Fault::new(Kind::Conflict, detail)
        })?;
        let stored = journal::load(directory)?;
        if stored.has_lost_base {
            output::warning(&format!(
                "the sync state of {} is lost or is an old copy, so both sides are merged and nothing is deleted",
                directory.display()
            ));
        }
        let journal = Journal::open(directory, lock, &stored).map_err(failed)?;
        fs::create_dir_all(directory.join(STAGING)).map_err(failed)?;
        if let Err(error) = journal.remember(&stored.replay.ledger.revision) {
            output::warning(&format!(
                "cannot record this sync, so the next one may not notice an unmounted or restored folder: {error}; set XDG_CACHE_HOME to a writable directory"
            ));
        }
        let session = Self {
            sync,
            engine: sync.engine(Some(journal), stored.replay.ledger, progress),
            monitor: Monitor::new(sync),
        };
        session.prune_trash().await;
        Ok(session)
    }

    /// Runs a round, and returns whether another must follow. Fails if the sync is held.
    pub(super) async fn round(&self, is_unsettled: IsUnsettled<'_>) -> Result<bool, Fault> {
        let mut result = Box::pin(self.engine.round(is_unsettled)).await;
        match result {
            Ok(Round::Held(hold)) => result = self.apply_answer(hold).await,
            // The question has gone away, and its answer must not apply to a later one.
            Ok(Round::Quiet) if self.engine.agenda.borrow().unsettled == 0 => {
                drop(Answer::take(self.sync.directory))
            }
            _ => {}
        }
        if let Some(share) = self.sync.folder.share()
            && self.engine.ledger.borrow().location == share.identity()
        {
            // The user may have accepted another share. Without the record, only renames are missed.
            drop(share.save());
        }
        self.monitor.end_round(self, &result);
        match result? {
            Round::Held(hold) => Err(self.sync.held(hold)),
            round @ (Round::Acted | Round::Quiet) => Ok(round == Round::Acted),
        }
    }

    async fn apply_answer(&self, hold: Hold) -> Result<Round, Fault> {
        let answer =
            Answer::take(self.sync.directory).filter(|it| it.remote == self.sync.location());
        match (hold, answer.map(|it| (it.hold, it.decision))) {
            (Hold::OtherBucket, Some((Hold::OtherBucket, _))) => {
                Box::pin(self.engine.forget_base()).await?
            }
            (
                Hold::Deletions { .. },
                Some((Hold::Deletions { local, remote }, Decision::Confirm)),
            ) => {
                self.engine.confirm_deletions(local.saturating_add(remote))?;
            }
            (Hold::Deletions { .. }, Some((Hold::Deletions { .. }, Decision::Merge))) => {
                self.engine.undo_deletions()?
            }
            _ => return Ok(Round::Held(hold)),
        }
        Ok(Round::Acted)
    }

    /// Tidies up after a burst of changes.
    pub(super) fn rest(&self) -> Result<(), Fault> {
        let Engine { local, agenda, ledger, .. } = &self.engine;
        self.engine.rest()?;
        // A download that an outage has interrupted can resume from its staged file.
        let may_resume = agenda.borrow().has_backlog()
            || agenda.borrow().failures.values().any(cli_transfer::is_transient);
        if may_resume || !ledger.borrow().local_intents.is_empty() {
            return Ok(());
        }
        local
            .clear_staging()
            .map_err(|error| io_fault("cannot clear", &local.root.join(STAGING), &error))
    }

    pub(super) async fn prune_trash(&self) {
        let trash = Trash::new(self.sync.directory);
        let prune = move || {
            trash.prune().map_err(|error| {
                io_fault("cannot remove old files from", &trash.directory(), &error)
            })
        };
        if let Err(fault) = blocking(prune).await {
            output::warning(&fault.detail);
        }
    }
}

async fn lock(directory: &Path) -> io::Result<Option<File>> {
    for _ in 0..LOCK_ATTEMPTS {
        if let Some(lock) = journal::lock(directory)? {
            return Ok(Some(lock));
        }
        tokio::time::sleep(LOCK_RETRY_DELAY).await;
    }
    Ok(None)
}

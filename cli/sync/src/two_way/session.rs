//! Opens a folder for syncing, and runs the engine on it with the user's decisions.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::Duration;

use cli_base::failure::io_fault;
use cli_base::output::{self, Progress};
use cli_base::target::SCHEME;
use cli_plan::two_way::ledger::Ledger;
use cli_transfer::trash::{Trash, create_state_directory};
use cli_transfer::{blocking, is_transient};
use protocol_base::{Fault, Kind};

use super::bucket::Bucket;
use super::decision::{Answer, Decision, record_shortfall};
use super::directory::Directory;
use super::engine::{Engine, EngineSettings, Event, Hold, IsUnsettled, Round};
use super::journal::{self, Journal};
use super::monitor::{Monitor, held_deletions};
use super::sides::{RemoteSide, STAGING};
use super::status::{self, REMOVED_FILE};
use super::symlinks::Symlinks;
use super::{TwoWay, privacy};
use crate::remote::Side;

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
        let is_dry_run = journal.is_none();
        let local = Directory::new(self.directory, journal, self.filter);
        let symlinks = Symlinks::new(ledger.revision.id.clone());
        let remote = Bucket::new(
            side,
            &local,
            symlinks,
            is_dry_run,
            progress.unwrap_or_else(Progress::hidden),
        );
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
        let monitor = Monitor::new(sync, progress.is_none());
        let stored =
            journal::load(directory).inspect_err(|fault| monitor.stop(directory, fault))?;
        if stored.has_lost_base {
            output::warning(&format!(
                "the sync state of {} is lost or is an old copy, so both sides are merged and nothing is deleted",
                directory.display()
            ));
        }
        let journal = Journal::open(directory, lock, &stored)
            .map_err(failed)
            .inspect_err(|fault| monitor.stop(directory, fault))?;
        fs::create_dir_all(directory.join(STAGING)).map_err(failed)?;
        if let Err(error) = journal.remember(&stored.replay.ledger.revision) {
            output::warning(&format!(
                "cannot record this sync, so the next one may not notice an unmounted or restored folder: {error}; set XDG_CACHE_HOME to a writable directory"
            ));
        }
        let session = Self {
            sync,
            engine: sync.engine(Some(journal), stored.replay.ledger, progress),
            monitor,
        };
        if directory.join(REMOVED_FILE).exists() {
            session.engine.forget_deletions()?;
            fs::remove_file(directory.join(REMOVED_FILE)).map_err(failed)?;
        }
        session.prune_trash().await;
        Ok(session)
    }

    /// Runs a round, and returns whether another must follow. Fails if the whole folder is held.
    pub(super) async fn round(&self, is_unsettled: IsUnsettled<'_>) -> Result<bool, Fault> {
        self.monitor.begin_round();
        let mut result = Box::pin(self.engine.round(is_unsettled)).await;
        if matches!(result, Ok(Round::Acted | Round::Quiet)) {
            Box::pin(privacy::exchange(&self.engine.local, &self.engine.remote)).await;
        }
        if let Ok(round) = result
            && Answer::is_waiting(self.sync.directory)
        {
            result = Box::pin(self.apply_answer(round)).await;
        }
        if let Some(share) = self.sync.folder.share()
            && self.engine.ledger.borrow().location == share.identity()
        {
            // The user may have accepted another share. Without the record, only renames are missed.
            drop(share.save());
        }
        let is_held = matches!(result, Ok(Round::Held(_)));
        let moved_to = if is_held { moved_to(&self.engine).await } else { None };
        self.monitor.end_round(self, &result, moved_to.as_deref());
        match result? {
            Round::Held(_) => Err(self.sync.replaced(moved_to.as_deref())),
            round @ (Round::Acted | Round::Quiet) => Ok(round == Round::Acted),
        }
    }

    /// Applies the decisions that answer the questions of the last round.
    async fn apply_answer(&self, mut round: Round) -> Result<Round, Fault> {
        let directory = self.sync.directory;
        let mut answer = Answer::read(directory);
        if answer.remote != self.sync.location() {
            answer = Answer::default();
        }
        if let Round::Held(_) = round {
            if answer.hold != Some(Hold::OtherBucket) {
                return Ok(round);
            }
            Answer::clear(directory)?;
            return Box::pin(self.engine.forget_base()).await.map(|()| Round::Acted);
        }
        let waiting = self.sync.waiting(&self.engine);
        // A decision or a status that version 0.4 stored names deletions only by their number.
        let by_number = answer.decision.filter(|_| answer.hold == held_deletions(&waiting));
        for (reason, group) in waiting {
            let by_id = answer.groups.iter().find(|(id, it)| group.is_answered_by(id, **it));
            let decision = by_id.map(|(_, it)| *it).or(by_number.filter(|_| group.is_deletion()));
            let Some(decision) = decision else { continue };
            // An earlier undo has looked at both sides again, which can change this question.
            if !self.sync.waiting(&self.engine).iter().any(|(_, now)| now.id == group.id) {
                continue;
            }
            let applied = Box::pin(self.engine.decide(reason, decision == Decision::Confirm)).await;
            if !applied.as_ref().is_err_and(is_transient) {
                self.report_outcome(applied.as_ref().copied())?;
                Answer::update(directory, |stored| {
                    stored.hold = None;
                    stored.groups.retain(|id, _| !id.starts_with(&group.reason));
                })?;
            }
            applied?;
            round = Round::Acted;
        }
        // The question has changed or gone away, and its answer must not apply to a later one.
        if round == Round::Quiet && self.engine.agenda.borrow().unsettled == 0 {
            self.report_outcome(Ok(false))?;
            Answer::clear(directory)?;
        }
        Ok(round)
    }

    /// Leaves what a decision could not do for `shoal folder merge`, which waits for it.
    fn report_outcome(&self, is_applied: Result<bool, &Fault>) -> Result<(), Fault> {
        let directory = self.sync.directory;
        let agenda = self.engine.agenda.borrow();
        let faults = agenda.events.iter().filter_map(|event| {
            let Event::NotRestored(fault) = event else { return None };
            Some(fault)
        });
        let mut lines = Vec::from_iter(faults.chain(is_applied.err()).map(|it| it.detail.clone()));
        if matches!(is_applied, Ok(false)) {
            let shown = directory.display();
            let lapse = format!("{shown} has changed since your decision, so it was not applied");
            output::warning(&lapse);
            lines.push(lapse);
        }
        record_shortfall(directory, &lines)
    }

    /// Tidies up after a burst of changes.
    pub(super) fn rest(&self) -> Result<(), Fault> {
        let Engine { local, agenda, ledger, .. } = &self.engine;
        self.engine.rest()?;
        // A download that an outage has interrupted can resume from its staged file.
        let may_resume =
            agenda.borrow().has_backlog() || agenda.borrow().failures.values().any(is_transient);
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

/// Returns where the remote folder that was synced is now, if it was renamed.
pub(super) async fn moved_to(engine: &FolderEngine<'_>) -> Option<String> {
    if engine.ledger.borrow().location != engine.remote.location() {
        return None;
    }
    Some(format!("{SCHEME}{}", Box::pin(engine.remote.moved_to()).await.ok()??))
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

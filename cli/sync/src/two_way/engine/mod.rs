//! Runs the rounds of a two-way sync. A round observes both sides, plans, and acts.
//!
//! The process may die at any point, so these rules hold throughout:
//!
//! - Local content is discarded only if it equals the base after it has left its name.
//! - Every remote replacement and deletion is conditional on the version that the round saw.
//! - The base changes only after both sides are durable.
//! - Without a base, both sides are merged and nothing is deleted.
//! - An ignored, skipped or unreadable path is never a deletion.
//! - The listing of a shared folder counts only if the share is still in place after it.

mod act;
mod agenda;
mod local_changes;
mod observe;
mod remote_changes;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cli_base::target::parents;
use cli_plan::two_way::base::{DeletionCount, LocalFile};
use cli_plan::two_way::ignore::{IGNORE_FILE, IgnoreRules};
use cli_plan::two_way::ledger::{Ledger, Record, Revision};
use cli_plan::two_way::{FileAction, RoundPlan, Target};
use cli_transfer::is_transient;
use cli_transfer::scope::Scope;
use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::{Cid, Fault};
use serde::{Deserialize, Serialize};

pub(super) use self::agenda::{Agenda, Event, Omission};
use super::sides::{Continuity, LocalSide, RemoteSide};

#[derive(Clone, Copy, Debug)]
pub(super) struct EngineSettings {
    pub(super) jobs: usize,
    pub(super) max_delete: Option<usize>,
    /// Whether to read files even if their stamps are unchanged.
    pub(super) checksum: bool,
    /// Transfers beyond this many bytes in a round are left to [`Engine::transfer_backlog`].
    pub(super) round_bytes_max: Option<u64>,
}

/// Why a sync waits for the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Hold {
    /// The numbers of files that the sync would delete on each side.
    Deletions {
        local: usize,
        remote: usize,
    },
    OtherBucket,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Round {
    /// Something was changed or attempted, so another round must follow.
    Acted,
    /// Nothing can be done at present.
    Quiet,
    Held(Hold),
}

/// Says whether a program may still be changing a local path.
pub(crate) type IsUnsettled<'a> = &'a dyn Fn(&str) -> bool;

pub(super) struct Engine<L, R> {
    pub(super) local: L,
    pub(super) remote: R,
    pub(super) ledger: RefCell<Ledger>,
    pub(super) agenda: RefCell<Agenda>,
    pub(super) rules: RefCell<Arc<IgnoreRules>>,
    settings: EngineSettings,
    /// The CIDs of files that are not in the base yet, so that a retry does not read them again.
    hashes: RefCell<BTreeMap<String, (LocalFile, Cid)>>,
    /// Where recently discarded content is, in case another name needs it.
    discarded: RefCell<BTreeMap<Cid, String>>,
    /// The files of the mass deletion that holds the sync.
    held_files: RefCell<Vec<String>>,
    /// Held while a batch of the backlog runs.
    backlog_lock: tokio::sync::Mutex<()>,
    bugs: Bugs,
}

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    pub(super) fn new(local: L, remote: R, ledger: Ledger, settings: EngineSettings) -> Self {
        Self {
            local,
            remote,
            ledger: RefCell::new(ledger),
            agenda: RefCell::default(),
            rules: RefCell::default(),
            settings,
            hashes: RefCell::default(),
            discarded: RefCell::default(),
            held_files: RefCell::default(),
            backlog_lock: tokio::sync::Mutex::default(),
            bugs: Bugs::injected(),
        }
    }

    /// Syncs the paths on the agenda. Fails only if a whole side is unusable.
    pub(super) async fn round(&self, is_unsettled: IsUnsettled<'_>) -> Result<Round, Fault> {
        self.agenda.borrow_mut().begin_round();
        self.complete_interrupted_changes().await?;
        if !self.refresh().await? {
            return Ok(self.hold(Hold::OtherBucket));
        }
        // An ignore file that is half saved would let ignored files through.
        if is_unsettled(IGNORE_FILE) {
            self.agenda.borrow_mut().unsettled += 1;
            return Ok(Round::Quiet);
        }
        let loaded = self.load_rules();
        if loaded.is_err() || self.has_new_remote_rules() {
            let scope = Scope { paths: [IGNORE_FILE.to_owned()].into() };
            let mut plan = self.examine(Some(scope), is_unsettled).await?;
            // An ignore file with an error would stop the other computers too.
            plan.files.retain(|it| loaded.is_ok() || it.action != FileAction::Copy(Target::Remote));
            if !plan.is_mass_deletion && self.act(plan, None).await? == Round::Acted {
                return Ok(Round::Acted);
            }
        }
        loaded?;
        let scope = self.agenda.borrow().scope.clone();
        let plan = self.examine(scope, is_unsettled).await?;
        if plan.is_mass_deletion {
            let hold = Hold::Deletions {
                local: plan.local_losses.len(),
                remote: plan.remote_losses.len(),
            };
            self.held_files.replace([plan.local_losses, plan.remote_losses].concat());
            return Ok(self.hold(hold));
        }
        self.agenda.borrow_mut().narrow(paths_to_revisit(&plan));
        self.act(plan, self.settings.round_bytes_max).await
    }

    /// Returns the plan of a first round, or `None` if the bucket is not the one that was synced.
    pub(super) async fn preview(&self) -> Result<Option<RoundPlan>, Fault> {
        if !self.refresh().await? {
            return Ok(None);
        }
        self.load_rules()?;
        self.examine(None, &|_| false).await.map(Some)
    }

    /// Brings the remote listing up to date. Returns false if the base belongs to another bucket.
    pub(super) async fn refresh(&self) -> Result<bool, Fault> {
        let location = self.remote.location();
        let cursor = self.ledger.borrow().cursor.clone();
        if !cursor.is_empty() && self.ledger.borrow().location != location {
            return Ok(false);
        }
        let refreshed = self.remote.refresh(&cursor).await;
        if !refreshed.as_ref().is_err_and(is_transient)
            && let Err(fault) = self.remote.check_share().await
        {
            let mut agenda = self.agenda.borrow_mut();
            agenda.drop_backlog();
            // The next refresh does not report these changes again.
            agenda.scope = None;
            return Err(fault);
        }
        let refreshed = refreshed?;
        let has_changes = refreshed.changed.as_ref().is_none_or(|keys| !keys.is_empty());
        match &refreshed.changed {
            Some(keys) => keys.iter().for_each(|key| self.agenda.borrow_mut().change(key)),
            None => self.agenda.borrow_mut().scope = None,
        }
        let is_rolled_back = refreshed.continuity == Continuity::RolledBack;
        if refreshed.continuity == Continuity::Replaced {
            return Ok(false);
        }
        if cursor.is_empty() || (is_rolled_back && !self.bugs.has(Bug::KeepBaseAfterRecovery)) {
            self.forget_base().await?;
            self.agenda.borrow_mut().events.extend(is_rolled_back.then_some(Event::RolledBack));
        }
        if has_changes || self.ledger.borrow().cursor.is_empty() {
            self.commit(vec![Record::Cursor(refreshed.cursor)])?;
        }
        Ok(true)
    }

    /// Makes the next round merge both sides.
    pub(super) async fn forget_base(&self) -> Result<(), Fault> {
        self.agenda.borrow_mut().drop_backlog();
        // A running transfer would record a base from the old history.
        let _idle = self.backlog_lock.lock().await;
        self.agenda.borrow_mut().begin_round();
        self.complete_interrupted_changes().await?;
        self.agenda.borrow_mut().scope = None;
        self.commit(vec![Record::Restart { location: self.remote.location() }])
    }

    /// Allows this many deletions beyond the usual limit.
    pub(super) fn confirm_deletions(&self, confirmed: usize) -> Result<(), Fault> {
        self.commit(vec![Record::Deletions(DeletionCount { recent: 0, confirmed })])
    }

    /// Makes the next round copy back the files of the held deletion, and any deleted folders.
    pub(super) fn undo_deletions(&self) -> Result<(), Fault> {
        let mut records: Vec<Record> =
            self.held_files.take().into_iter().map(|path| Record::File(path, None)).collect();
        records.extend(
            self.ledger.borrow().folders.iter().map(|path| Record::Folder(path.clone(), false)),
        );
        records.push(Record::Deletions(DeletionCount::default()));
        self.agenda.borrow_mut().scope = None;
        self.commit(records)
    }

    /// Ends a burst of changes, so that later deletions are counted afresh.
    pub(super) fn rest(&self) -> Result<(), Fault> {
        self.discarded.take();
        if self.agenda.borrow().is_done() {
            self.hashes.take();
        }
        if self.ledger.borrow().deletions == DeletionCount::default() {
            return Ok(());
        }
        self.confirm_deletions(0)
    }

    fn hold(&self, hold: Hold) -> Round {
        self.agenda.borrow_mut().drop_backlog();
        Round::Held(hold)
    }

    fn load_rules(&self) -> Result<(), Fault> {
        let rules = self.local.ignore_rules()?;
        if !Arc::ptr_eq(&self.rules.replace(Arc::clone(&rules)), &rules) {
            let mut agenda = self.agenda.borrow_mut();
            agenda.drop_backlog();
            agenda.retry_failures();
            agenda.scope = None;
        }
        Ok(())
    }

    fn has_new_remote_rules(&self) -> bool {
        let synced_cid = self.ledger.borrow().base(IGNORE_FILE).map(|base| base.remote_cid);
        self.remote.listing().get(IGNORE_FILE).is_some_and(|object| Some(object.cid) != synced_cid)
    }

    fn commit(&self, mut records: Vec<Record>) -> Result<(), Fault> {
        if records.is_empty() {
            return Ok(());
        }
        let mut ledger = self.ledger.borrow_mut();
        // Both sides have the folders above a path that they agree on.
        let mut folders = BTreeSet::new();
        for record in &records {
            if let Record::File(path, Some(_)) | Record::Folder(path, true) = record {
                folders.extend(
                    parents(path).filter(|it| !ledger.folders.contains(*it)).map(str::to_owned),
                );
            }
        }
        records.extend(folders.into_iter().map(|path| Record::Folder(path, true)));
        let sequence = ledger.revision.sequence.saturating_add(1);
        records.push(Record::Revision(Revision { sequence, ..ledger.revision.clone() }));
        self.local.append(&ledger, &records)?;
        records.into_iter().for_each(|record| ledger.apply(record));
        Ok(())
    }

    /// Commits records once the local paths that they describe are durable. A power cut could otherwise
    /// bring back older content, which would look like an edit.
    async fn flush_and_commit(
        &self,
        paths: Vec<String>,
        records: Vec<Record>,
    ) -> Result<(), Fault> {
        if !paths.is_empty() && !self.bugs.has(Bug::RecordBeforeFlush) {
            self.local.flush(paths).await?;
        }
        self.commit(records)
    }
}

fn paths_to_revisit(plan: &RoundPlan) -> BTreeSet<String> {
    let mut paths = plan.waiting.clone();
    paths.extend(plan.folders.iter().map(|(path, _)| path.clone()));
    for task in &plan.files {
        paths.insert(task.path.clone());
        if let FileAction::Move { from, .. } = &task.action {
            paths.insert(from.clone());
        }
    }
    paths
}

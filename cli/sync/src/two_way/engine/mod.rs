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
//! - Nothing is written through a symlink, and a stored one is judged for each path that it gets here.
//! - A file that is open for writing keeps its name.
//! - A group changes locally as a whole, and only to a set that one writer has stored.
//! - Nothing is written under a reused name until the shares of the old item have moved or ended.
//! - Unsent work changes its path only by a recorded move, never because of equal content.
//! - An edit of a moved or deleted file reaches new readers only with the user's consent.

mod act;
mod agenda;
mod bursts;
mod completion;
mod consent;
mod directory_moves;
mod groups;
mod late_edits;
mod local_changes;
mod observe;
mod remote_changes;
mod symlinks;
mod undo;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cli_base::target::parents;
use cli_plan::two_way::base::LocalFile;
use cli_plan::two_way::ignore::{IGNORE_FILE, IgnoreRules, is_ignore_file};
use cli_plan::two_way::ledger::{Flag, Ledger, Record, Revision};
use cli_plan::two_way::{FileAction, FileTask, RoundPlan, Target};
use cli_transfer::is_transient;
use cli_transfer::jobs::Jobs;
use cli_transfer::scope::Scope;
use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::{Cid, Fault};
use serde::{Deserialize, Serialize};

pub(super) use self::agenda::{Agenda, Event, Omission};
use self::bursts::Checkouts;
pub(super) use self::bursts::HeldBurst;
use super::sides::{Continuity, LocalSide, RemoteSide};

#[derive(Clone, Copy, Debug)]
pub(super) struct EngineSettings {
    pub(super) jobs: Jobs,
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
    /// Whether the content of each incoming edit was an earlier version, so that the engine asks once.
    restores: RefCell<BTreeMap<String, (Cid, bool)>>,
    checkouts: RefCell<Checkouts>,
    /// Where recently discarded content is, in case another name needs it.
    discarded: RefCell<BTreeMap<Cid, String>>,
    /// Where the recent contents of each path are in the trash.
    trashed: RefCell<BTreeMap<(String, Cid), String>>,
    /// Records that go with the next commit, which saves a disk sync.
    unsaved: RefCell<Vec<Record>>,
    has_new_backlog: tokio::sync::Notify,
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
            restores: RefCell::default(),
            checkouts: RefCell::default(),
            discarded: RefCell::default(),
            trashed: RefCell::default(),
            unsaved: RefCell::default(),
            has_new_backlog: tokio::sync::Notify::new(),
            backlog_lock: tokio::sync::Mutex::default(),
            bugs: Bugs::injected(),
        }
    }

    /// Syncs the paths on the agenda. Fails only if a whole side is unusable.
    pub(super) async fn round(&self, is_unsettled: IsUnsettled<'_>) -> Result<Round, Fault> {
        self.agenda.borrow_mut().begin_round();
        self.complete_interrupted_changes().await?;
        if !self.refresh().await? {
            let mut agenda = self.agenda.borrow_mut();
            agenda.drop_backlog();
            agenda.held.clear();
            agenda.bursts.clear();
            return Ok(Round::Held(Hold::OtherBucket));
        }
        // An ignore file that is half saved would let ignored files through.
        if is_unsettled(IGNORE_FILE)
            || self.ledger.borrow().rules.iter().flatten().any(|(path, _)| is_unsettled(path))
        {
            self.agenda.borrow_mut().unsettled += 1;
            return Ok(Round::Quiet);
        }
        let loaded = self.load_rules();
        let mut paths = self.new_remote_rules();
        paths.extend(loaded.is_err().then(|| IGNORE_FILE.to_owned()));
        if !paths.is_empty() {
            let plan = Box::pin(self.examine(Some(Scope { paths }), is_unsettled)).await?;
            if Box::pin(self.act(plan, None)).await? == Round::Acted {
                return Ok(Round::Acted);
            }
        }
        loaded?;
        let plan = Box::pin(self.examine(None, is_unsettled)).await?;
        self.agenda.borrow_mut().narrow(paths_to_revisit(&plan));
        if Box::pin(self.put_back()).await? {
            return Ok(Round::Acted);
        }
        Box::pin(self.act(plan, self.settings.round_bytes_max)).await
    }

    /// Returns the plan of a first round, or `None` if the bucket is not the one that was synced.
    pub(super) async fn preview(&self) -> Result<Option<RoundPlan>, Fault> {
        if !self.refresh().await? {
            return Ok(None);
        }
        self.load_rules()?;
        let mut plan = self.examine(None, &|_| false).await?;
        plan.files.extend(plan.directory_moves.drain(..).flat_map(|folder| folder.tasks));
        for (install, mut tasks) in plan.installs.drain(..) {
            if let Some(anchor) = tasks.first_mut().filter(|_| install.is_conflict) {
                anchor.action = FileAction::SetAside(Target::Local);
            }
            plan.files.extend(tasks);
        }
        Ok(Some(plan))
    }

    /// Brings the remote listing up to date. Returns false if the base belongs to another bucket.
    pub(super) async fn refresh(&self) -> Result<bool, Fault> {
        let location = self.remote.location();
        let cursor = self.ledger.borrow().cursor.clone();
        if !cursor.is_empty() && self.ledger.borrow().location != location {
            return Ok(false);
        }
        if self.ledger.borrow().revision.sequence == 0 {
            self.commit(vec![Record::Flag(Flag::Merging, true)])?;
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
        let has_base = !self.ledger.borrow().files.is_empty();
        if refreshed.continuity == Continuity::Replaced
            || (has_base && Box::pin(self.remote.moved_to()).await?.is_some())
        {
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

    /// Drops the queued transfers, waits for the running ones, and puts every path on the agenda.
    async fn stop_transfers(&self) -> Result<(), Fault> {
        self.agenda.borrow_mut().drop_backlog();
        let _idle = self.backlog_lock.lock().await;
        self.agenda.borrow_mut().begin_round();
        self.complete_interrupted_changes().await?;
        self.agenda.borrow_mut().scope = None;
        Ok(())
    }

    /// Makes the next round merge both sides.
    pub(super) async fn forget_base(&self) -> Result<(), Fault> {
        // A running transfer would record a base from the old history.
        self.stop_transfers().await?;
        let mut records = vec![Record::Restart { location: self.remote.location() }];
        // No earlier release has skipped anything in a folder that was never synced.
        let is_new = self.ledger.borrow().location.is_empty();
        // Otherwise the cluster was recovered or the user has chosen to merge, so nothing is outdated.
        records.push(if is_new {
            Record::Rules(BTreeMap::new())
        } else {
            Record::Flag(Flag::Merging, false)
        });
        records.push(Record::Flag(Flag::Symlinks, true));
        self.commit(records)
    }

    /// Makes the next round copy back whatever either side has deleted since the last one.
    pub(super) fn forget_deletions(&self) -> Result<(), Fault> {
        if self.ledger.borrow().revision.sequence == 0 || self.bugs.has(Bug::SendOldDeletions) {
            return Ok(());
        }
        self.agenda.borrow_mut().scope = None;
        self.commit(vec![Record::ForgetDeletions, Record::Rest])
    }

    /// Ends a burst of changes, so that later ones are counted afresh. In a held folder it goes on.
    pub(super) fn rest(&self) -> Result<(), Fault> {
        self.discarded.take();
        self.trashed.take();
        if self.agenda.borrow().is_done() {
            self.hashes.take();
            self.restores.take();
        }
        self.agenda.borrow_mut().refused_edits.clear();
        self.agenda.borrow_mut().notices.clear();
        let agenda = self.agenda.borrow();
        if !agenda.bursts.is_empty() {
            let mut ended = self.ledger.borrow().burst.clone();
            ended.retain(|path, file| {
                // `--max-delete` adds up the deletions of both sides, wherever they are.
                let is_counted = file.is_deleted && self.settings.max_delete.is_some();
                let is_held = agenda.bursts.values().any(|folder| path.starts_with(folder));
                file.is_damaged() && !is_held && !is_counted
            });
            return self.commit(ended.into_keys().map(|path| Record::Burst(path, None)).collect());
        }
        self.checkouts.take();
        let has_approvals = !self.ledger.borrow().approved.is_empty();
        let has_ended = if has_approvals {
            !agenda.has_backlog()
        } else {
            !self.ledger.borrow().burst.is_empty()
        };
        self.commit(Vec::from_iter(has_ended.then_some(Record::Rest)))
    }

    fn has_flag(&self, flag: Flag) -> bool {
        self.ledger.borrow().flags.contains(&flag)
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

    /// Returns the ignore files that must be downloaded before anything is uploaded.
    fn new_remote_rules(&self) -> BTreeSet<String> {
        let ledger = self.ledger.borrow();
        let remote = self.remote.listing();
        let agenda = self.agenda.borrow();
        let keys =
            observe::keys_within(&remote, agenda.scope.as_ref()).filter(|it| is_ignore_file(it));
        let new = keys.filter(|key| {
            // A folder that is only in the bucket has nothing to upload, and may be a renamed one.
            let is_local = |folder| self.local.exists(folder).unwrap_or(true);
            ledger.base(key).is_none_or(|base| base.remote_cid != remote[*key].cid)
                && parents(key).all(is_local)
        });
        new.map(str::to_owned).collect()
    }

    fn commit(&self, mut records: Vec<Record>) -> Result<(), Fault> {
        if records.is_empty() {
            return Ok(());
        }
        records.splice(..0, self.unsaved.take());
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
    paths.extend(plan.files.iter().flat_map(FileTask::paths).map(str::to_owned));
    paths
}

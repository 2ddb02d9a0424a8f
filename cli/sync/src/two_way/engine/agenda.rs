//! What the engine still has to do, and what it has to tell the user. None of it survives a restart,
//! because the first round looks at everything.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use cli_base::target::parents;
use cli_plan::two_way::groups::{Group, Install};
use cli_plan::two_way::ignore::is_disposable;
use cli_plan::two_way::late_edits::LateEdit;
use cli_plan::two_way::{FileAction, FileState, FileTask, Notice, Reason, Target};
use cli_transfer::scope::Scope;
use cli_transfer::{FILE_ATTEMPTS_MAX, is_transient};
use protocol_base::{Fault, Kind};

use crate::two_way::sides::is_race;

/// How often to look whether a program has finished with a file, in case no event says so.
const OPEN_RECHECK: Duration = Duration::from_secs(5);
/// How long related changes wait for the next of their kind.
const GATHER_TIME: Duration = Duration::from_secs(2);

/// Tasks that share their disk syncs.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) tasks: Vec<FileTask>,
    pub(super) install: Option<Install>,
    /// The number of the round that planned it.
    pub(super) round: u64,
}

impl Batch {
    pub(super) fn transfers(&self) -> u64 {
        self.tasks.iter().filter_map(FileTask::transfer_bytes).count() as u64
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = String> {
        let members = self.install.iter().flat_map(|install| install.seen.keys());
        self.tasks.iter().map(|task| &task.path).chain(members).cloned()
    }
}

#[derive(Debug)]
pub(crate) enum Event {
    Done {
        path: String,
        action: FileAction,
        bytes: u64,
    },
    /// The file that `side` had at `path` has become `copy`.
    Conflict {
        path: String,
        copy: String,
        side: Target,
    },
    Notice(Notice),
    RolledBack,
    /// A local file keeps its name in a conflict, because the cluster has lost the other version.
    ReplacesLost(String),
    /// A file of an undone burst is still damaged, or may be outdated.
    NotRestored(Fault),
}

/// Why a path is not synced, although it is not ignored.
#[derive(Clone, Debug)]
pub(crate) enum Omission {
    /// A local entry of a kind that does not sync.
    Skipped(&'static str),
    /// A stored symlink that is a regular file here, and why.
    Confined(String),
    /// An object that cannot become a file here.
    Unwritable(String),
    Unreadable(Fault),
    /// A local change in a share that the user may only read.
    ReadOnly,
}

#[derive(Debug, Default)]
pub(crate) struct Agenda {
    /// The paths that the next round looks at, or `None` for all.
    pub(crate) scope: Option<Scope>,
    /// The paths that are paused until they change or [`Self::retry_failures`] is called.
    pub(crate) failures: BTreeMap<String, Fault>,
    pub(crate) omissions: BTreeMap<String, Omission>,
    /// The outermost ignored paths on either side, and whether each is a folder.
    pub(crate) excluded: BTreeMap<String, bool>,
    pub(crate) events: Vec<Event>,
    /// What the user has been told since the sync was last quiet. Several rounds may find one thing.
    pub(crate) notices: BTreeSet<Notice>,
    /// How many paths the last round left because a program was changing them.
    pub(crate) unsettled: usize,
    /// How many files the last round found equal on both sides.
    pub(crate) unchanged: u64,
    /// The transfers that have been planned and have not ended.
    pub(crate) pending_files: u64,
    /// The bytes of all transfers since the last time that none was pending.
    pub(crate) planned_bytes: u64,
    pub(super) backlog: VecDeque<Batch>,
    pub(super) round: u64,
    /// What the last round held, and saw there. Every round looks at these paths again.
    pub(super) held: BTreeMap<String, (Reason, Box<FileState>)>,
    /// The prefix of the folder that waits, for each mass change in `held`.
    pub(super) bursts: BTreeMap<Reason, String>,
    pub(super) incomplete: BTreeMap<String, Group>,
    pub(super) kept_folders: Vec<(String, Target)>,
    /// The side that had no room, for each such failure.
    without_room: BTreeMap<String, Target>,
    /// How many related changes are waiting for more, and when the last one came.
    gathered: Option<(usize, Instant)>,
    /// The paths that belong to the backlog. A round leaves them alone.
    pub(crate) in_flight: BTreeSet<String>,
    /// The paths that leave `in_flight` at the next round. The current one has outdated facts about them.
    pub(super) landed: Vec<String>,
    /// The paths that the current round has paused for only a short time.
    pub(crate) postponed: BTreeSet<String>,
    pub(super) refused_moves: BTreeSet<String>,
    /// The late edits that would gain readers, so that not every round asks about them again.
    pub(super) refused_edits: BTreeMap<String, LateEdit>,
    attempts: BTreeMap<String, u32>,
}

impl Agenda {
    /// Notes that a path or key has changed, which may also have cured its failure.
    pub(crate) fn change(&mut self, key: &str) {
        let path = key.strip_suffix('/').unwrap_or(key);
        self.failures.remove(path);
        self.refused_edits.remove(path);
        self.revisit(path);
    }

    pub(crate) fn retry_failures(&mut self) {
        let unreadable =
            self.omissions.iter().filter(|(_, why)| matches!(why, Omission::Unreadable(_)));
        let unreadable: Vec<String> = unreadable.map(|(path, _)| path.clone()).collect();
        for path in std::mem::take(&mut self.failures).into_keys().chain(unreadable) {
            self.revisit(&path);
        }
        self.without_room.clear();
        self.attempts.clear();
        self.refused_moves.clear();
    }

    pub(crate) fn has_backlog(&self) -> bool {
        !self.in_flight.is_empty()
    }

    pub(crate) fn is_done(&self) -> bool {
        !self.has_backlog() && self.unsettled == 0 && self.failures.is_empty()
    }

    /// Yields the ignored paths, with a slash after a folder's. Files such as `.DS_Store` come last.
    pub(crate) fn exclusions(&self) -> impl Iterator<Item = String> {
        let all = || self.excluded.iter();
        let sorted =
            all().filter(|it| !is_disposable(it.0)).chain(all().filter(|it| is_disposable(it.0)));
        sorted.map(|(path, is_folder)| if *is_folder { format!("{path}/") } else { path.clone() })
    }

    /// Returns the sorted paths that wait for each reason.
    pub(crate) fn waiting(&self) -> BTreeMap<Reason, Vec<String>> {
        let held = self.held.iter().map(|(path, (reason, _))| (path, *reason));
        let full = self.without_room.iter().filter(|(path, _)| self.is_full(path));
        let mut waiting: BTreeMap<Reason, Vec<String>> = BTreeMap::new();
        for (path, reason) in held.chain(full.map(|(path, side)| (path, Reason::NoRoom(*side)))) {
            waiting.entry(reason).or_default().push(path.clone());
        }
        waiting
    }

    /// Returns when a round is due although nothing has changed.
    pub(crate) fn recheck_after(&self) -> Option<Duration> {
        self.held.values().any(|(reason, _)| *reason == Reason::Open).then_some(OPEN_RECHECK)
    }

    fn is_full(&self, path: &str) -> bool {
        self.failures.get(path).is_some_and(|fault| fault.kind == Kind::Full)
    }

    /// Notes the side of a task that has failed for lack of room.
    pub(super) fn note_room(&mut self, task: &FileTask) {
        if let Some(side) = task.action.target().filter(|_| self.is_full(&task.path)) {
            self.without_room.insert(task.path.clone(), side);
        }
    }

    /// Returns whether this many related changes should wait, because their number is still growing.
    pub(super) fn awaits_more(&self, count: usize, now: Instant) -> bool {
        now < self.last_growth(count, now) + GATHER_TIME
    }

    pub(super) fn note_related(&mut self, count: usize, now: Instant) {
        self.gathered = (count > 0).then_some((count, self.last_growth(count, now)));
    }

    fn last_growth(&self, count: usize, now: Instant) -> Instant {
        self.gathered.filter(|(known, _)| count <= *known).map_or(now, |(_, at)| at)
    }

    /// Makes the next round look at a path, even if the current one has yet to narrow the scope.
    pub(super) fn postpone(&mut self, path: String) {
        self.revisit(&path);
        self.postponed.insert(path);
    }

    pub(super) fn begin_round(&mut self) {
        self.round += 1;
        for path in std::mem::take(&mut self.landed) {
            self.in_flight.remove(&path);
            self.revisit(&path);
        }
        if !self.has_backlog() {
            self.backlog.shrink_to_fit();
            self.pending_files = 0;
            self.planned_bytes = 0;
        }
        self.unsettled = 0;
        self.postponed.clear();
    }

    pub(super) fn revisit(&mut self, path: &str) {
        if let Some(scope) = &mut self.scope {
            scope.paths.insert(path.to_owned());
        }
    }

    /// Limits the next round to these paths and the postponed ones.
    pub(super) fn narrow(&mut self, mut paths: BTreeSet<String>) {
        paths.extend(self.postponed.iter().cloned());
        self.scope = Some(Scope { paths });
    }

    /// Returns the transfers that have not begun to the planner.
    pub(super) fn drop_backlog(&mut self) {
        for batch in std::mem::take(&mut self.backlog) {
            self.pending_files = self.pending_files.saturating_sub(batch.transfers());
            self.landed.extend(batch.paths());
        }
    }

    pub(super) fn is_paused(&self, path: &str) -> bool {
        // A transfer also decides whether the names above and below its own are files or folders.
        let mut below = self.in_flight.range(format!("{path}/")..format!("{path}0"));
        below.next().is_some()
            || parents(path).chain([path]).any(|path| self.in_flight.contains(path))
            || self.failures.contains_key(path)
    }

    pub(super) fn notify(&mut self, notice: Notice) {
        if self.notices.insert(notice.clone()) {
            self.events.push(Event::Notice(notice));
        }
    }

    pub(super) fn succeed(&mut self, task: &FileTask) {
        self.attempts.remove(&task.path);
        if let FileAction::Delete(side) = task.action {
            // The deletion may have made room.
            for (path, _) in Vec::from_iter(self.without_room.extract_if(.., |_, it| *it == side)) {
                self.failures.remove(&path);
                self.postpone(path);
            }
        }
        let bytes = task.transfer_bytes().unwrap_or(0);
        self.events.push(Event::Done {
            path: task.path.clone(),
            action: task.action.clone(),
            bytes,
        });
    }

    /// Records an error. After a race or a transient error, the next rounds try again.
    pub(super) fn fail(&mut self, path: &str, fault: Fault) {
        let attempts = self.attempts.entry(path.to_owned()).or_default();
        *attempts += 1;
        if *attempts >= FILE_ATTEMPTS_MAX || !(is_race(&fault) || is_transient(&fault)) {
            self.attempts.remove(path);
            self.failures.insert(path.to_owned(), fault);
        }
    }
}

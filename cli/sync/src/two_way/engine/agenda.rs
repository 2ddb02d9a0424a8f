//! What the engine still has to do, and what it has to tell the user. None of it survives a restart,
//! because the first round looks at everything.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use cli_base::target::parents;
use cli_plan::two_way::{FileAction, FileTask, Target};
use cli_transfer::scope::Scope;
use cli_transfer::{FILE_ATTEMPTS_MAX, is_transient};
use protocol_base::Fault;

use crate::two_way::sides::is_race;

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
    RolledBack,
}

/// Why a path is not synced, although it is not ignored.
#[derive(Clone, Debug)]
pub(crate) enum Omission {
    /// A local entry of a kind that does not sync.
    Skipped(&'static str),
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
    pub(crate) events: Vec<Event>,
    /// How many paths the last round left because a program was changing them.
    pub(crate) unsettled: usize,
    /// How many files the last round found equal on both sides.
    pub(crate) unchanged: u64,
    /// The transfers that have been planned and have not ended.
    pub(crate) pending_files: u64,
    /// The bytes of all transfers since the last time that none was pending.
    pub(crate) planned_bytes: u64,
    pub(super) backlog: VecDeque<FileTask>,
    /// The paths that belong to the backlog. A round leaves them alone.
    pub(super) in_flight: BTreeSet<String>,
    /// The paths that leave `in_flight` at the next round. The current one has outdated facts about them.
    pub(super) landed: Vec<String>,
    /// The paths that the current round has paused for only a short time.
    pub(super) postponed: BTreeSet<String>,
    pub(super) refused_moves: BTreeSet<String>,
    attempts: BTreeMap<String, u32>,
}

impl Agenda {
    /// Notes that a path or key has changed, which may also have cured its failure.
    pub(crate) fn change(&mut self, key: &str) {
        let path = key.strip_suffix('/').unwrap_or(key);
        self.failures.remove(path);
        self.revisit(path);
    }

    pub(crate) fn retry_failures(&mut self) {
        let unreadable =
            self.omissions.iter().filter(|(_, why)| matches!(why, Omission::Unreadable(_)));
        let unreadable: Vec<String> = unreadable.map(|(path, _)| path.clone()).collect();
        for path in std::mem::take(&mut self.failures).into_keys().chain(unreadable) {
            self.revisit(&path);
        }
        self.attempts.clear();
        self.refused_moves.clear();
    }

    pub(crate) fn has_backlog(&self) -> bool {
        !self.in_flight.is_empty()
    }

    pub(crate) fn is_done(&self) -> bool {
        !self.has_backlog() && self.unsettled == 0 && self.failures.is_empty()
    }

    pub(super) fn begin_round(&mut self) {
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
        for task in std::mem::take(&mut self.backlog) {
            self.pending_files = self.pending_files.saturating_sub(1);
            self.landed.push(task.path);
        }
    }

    pub(super) fn is_paused(&self, path: &str) -> bool {
        // A transfer also decides whether the names above and below its own are files or folders.
        let mut below = self.in_flight.range(format!("{path}/")..format!("{path}0"));
        below.next().is_some()
            || parents(path).chain([path]).any(|path| self.in_flight.contains(path))
            || self.failures.contains_key(path)
    }

    pub(super) fn succeed(&mut self, task: &FileTask) {
        self.attempts.remove(&task.path);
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

//! Decides when a watch runs which pass. It has no I/O or clock of its own.
//!
//! A *partial pass* syncs a batch of changed paths, and several run at once on disjoint paths. A
//! *full pass* compares everything and runs alone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli_base::target::parents;
use cli_transfer::scope::Scope;

/// The most changed paths held. More become a full pass, which is cheaper than their requests.
const PENDING_MAX: usize = 10_000;
/// The most old names that wait for one path. An editor adds a temporary one with each save.
const OLD_NAMES_MAX: usize = 16;
/// The most paths in a partial pass.
const BATCH_MAX: usize = 1000;
/// Concurrent partial passes, so that one long transfer does not delay other changes.
pub(crate) const PASSES_MAX: usize = 4;
/// How many of them may serve paths that keep changing or failing.
const RESTLESS_PASSES_MAX: usize = 2;
/// A path that keeps changing is synced after this many settle times.
pub(super) const SETTLE_TIMES_MAX: u32 = 60;
/// The time between full passes. They find what no event reports, such as a changed destination.
const RESCAN_INTERVAL: Duration = Duration::from_secs(3600);
/// The same while changes cannot be observed.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// The first retry delay, and the shortest pause between full passes.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The longest delay before a side that was unavailable is tried again.
const OUTAGE_DELAY_MAX: Duration = Duration::from_secs(10);
/// The longest delay before a failed file is tried again.
pub(crate) const FAILURE_DELAY_MAX: Duration = Duration::from_secs(600);

/// Returns the delay after `failures` consecutive failures.
pub(crate) fn backoff(failures: u32, max: Duration) -> Duration {
    (RETRY_DELAY * 2_u32.pow(failures.saturating_sub(1).min(16))).min(max)
}

pub(crate) fn outage_delay(failures: u32) -> Duration {
    backoff(failures, OUTAGE_DELAY_MAX)
}

/// A pass to run.
#[derive(Clone, Debug)]
pub(crate) struct Job {
    id: u64,
    /// `None` for a full pass.
    pub(crate) scope: Option<Arc<Scope>>,
    /// The paths of the scope that have not settled, but have waited for long enough.
    pub(crate) overdue: BTreeSet<String>,
    started: Instant,
    failures: u32,
    is_restless: bool,
}

/// How a pass ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    /// Some files failed. The others are done.
    Failed {
        is_transient: bool,
    },
    /// Only a full pass can decide what to do with these paths.
    NeedsRescan,
    /// A side is unavailable, so every other pass would fail too.
    Outage,
}

#[derive(Clone, Copy, Debug)]
struct Change {
    /// When the path will have been quiet for long enough.
    settled: Instant,
    /// When to sync it even if it is not.
    deadline: Instant,
    failures: u32,
}

impl Change {
    fn due(&self) -> Instant {
        self.settled.min(self.deadline)
    }

    fn is_restless(&self) -> bool {
        self.deadline < self.settled || self.failures > 0
    }
}

#[derive(Debug)]
pub(super) struct Schedule {
    settle: Duration,
    pending: BTreeMap<String, Change>,
    /// The old names of each renamed path that is not synced yet. They wait for it, so that a pass
    /// does not delete them before it has stored their content under the new name.
    old_names: BTreeMap<String, BTreeSet<String>>,
    running: Vec<Job>,
    next_id: u64,
    rescan_at: Option<Instant>,
    /// Keeps full passes from taking more than half of the time.
    rescan_not_before: Instant,
    rescan_failures: u32,
    paused_until: Instant,
    outages: u32,
    is_polling: bool,
    /// Whether to run one pass at a time, with all paths that are due.
    pub(super) is_serial: bool,
    /// Whether to start a pass even if no path is due.
    pub(super) needs_pass: bool,
}

impl Schedule {
    pub(super) fn new(settle: Duration, now: Instant) -> Self {
        Self {
            settle,
            pending: BTreeMap::new(),
            old_names: BTreeMap::new(),
            running: Vec::new(),
            next_id: 0,
            rescan_at: None,
            rescan_not_before: now,
            rescan_failures: 0,
            paused_until: now,
            outages: 0,
            is_polling: false,
            is_serial: false,
            needs_pass: false,
        }
    }

    pub(super) fn change(&mut self, path: &str, now: Instant) {
        let renamed = parents(path).chain([path]).filter_map(|path| self.old_names.get(path));
        let old_names: Vec<String> = renamed.flatten().cloned().collect();
        for path in old_names.iter().map(String::as_str).chain([path]) {
            self.postpone(path, now);
        }
    }

    pub(super) fn rename(&mut self, from: &str, to: &str, now: Instant) {
        if self.pending.len() < PENDING_MAX {
            let earlier = self.old_names.remove(from).unwrap_or_default();
            let names = self.old_names.entry(to.to_owned()).or_default();
            let room = OLD_NAMES_MAX - names.len();
            names.extend(earlier.into_iter().chain([from.to_owned()]).take(room));
        }
        self.postpone(from, now);
        self.change(to, now);
    }

    fn postpone(&mut self, path: &str, now: Instant) {
        let settled = now + self.settle;
        // A pass over a directory would include this file, so the directory waits too.
        for parent in parents(path) {
            if let Some(change) = self.pending.get_mut(parent) {
                change.settled = change.settled.max(settled);
            }
        }
        let change =
            Change { settled, deadline: now + self.settle * SETTLE_TIMES_MAX, failures: 0 };
        match self.pending.get_mut(path) {
            Some(pending) if pending.failures == 0 => pending.settled = settled,
            Some(failed) => *failed = change,
            None => self.insert(path, change, now),
        }
    }

    /// Schedules a path for `at`, unless it is scheduled earlier.
    pub(super) fn revisit(&mut self, path: &str, at: Instant, now: Instant) {
        match self.pending.get_mut(path) {
            Some(pending) => pending.deadline = pending.deadline.min(at),
            None => self.insert(path, Change { settled: at, deadline: at, failures: 0 }, now),
        }
    }

    fn insert(&mut self, path: &str, change: Change, now: Instant) {
        if self.pending.len() < PENDING_MAX {
            self.pending.entry(path.to_owned()).or_insert(change);
        } else {
            self.rescan(now + self.settle);
        }
    }

    /// Schedules a full pass for `at`, unless one is scheduled earlier.
    pub(super) fn rescan(&mut self, at: Instant) {
        self.rescan_at = Some(self.rescan_at.map_or(at, |scheduled| scheduled.min(at)));
    }

    /// Sets whether changes may go unreported. Returns whether that is new.
    pub(super) fn set_polling(&mut self, is_polling: bool, now: Instant) -> bool {
        if is_polling {
            self.rescan(now + POLL_INTERVAL);
        }
        std::mem::replace(&mut self.is_polling, is_polling) != is_polling
    }

    /// Whether the path, or a directory above it, has a change that no pass has taken yet.
    pub(super) fn is_pending(&self, path: &str) -> bool {
        parents(path).chain([path]).any(|path| self.pending.contains_key(path))
    }

    /// Yields the paths that an event has scheduled. A revisit or a retry has only one due time.
    pub(super) fn changing(&self) -> impl Iterator<Item = &String> {
        self.pending.iter().filter(|(_, it)| it.settled != it.deadline).map(|(path, _)| path)
    }

    pub(super) fn discard_due(&mut self, now: Instant, is_ignored: impl Fn(&str) -> bool) {
        self.pending.retain(|path, change| {
            let is_discarded = change.due() <= now && is_ignored(path);
            if is_discarded {
                self.old_names.remove(path);
            }
            !is_discarded
        });
    }

    fn rescan_due(&self) -> Option<Instant> {
        self.rescan_at.map(|at| at.max(self.rescan_not_before))
    }

    /// Returns a pass that can start now.
    pub(super) fn start(&mut self, now: Instant) -> Option<Job> {
        let is_exclusive = self.running.iter().any(|job| self.is_serial || job.scope.is_none());
        if now < self.paused_until || is_exclusive || self.running.len() == PASSES_MAX {
            return None;
        }
        let mut job = Job {
            id: self.next_id,
            scope: None,
            overdue: BTreeSet::new(),
            started: now,
            failures: 0,
            is_restless: false,
        };
        match self.rescan_due().filter(|due| *due <= now) {
            Some(_) if self.running.is_empty() => {
                self.rescan_at = None;
                self.pending.retain(|_, change| change.failures == 0 && change.due() > now);
            }
            // While the full pass waits for an older transfer, other changes need not wait.
            Some(due) if self.running.iter().all(|job| job.started >= due) => return None,
            Some(_) | None => self.take_batch(&mut job, now)?,
        }
        self.needs_pass = false;
        self.next_id += 1;
        self.running.push(job.clone());
        Some(job)
    }

    /// Moves due paths to `job`. Paths that keep changing or failing get passes of their own.
    fn take_batch(&mut self, job: &mut Job, now: Instant) -> Option<()> {
        let restless = self.running.iter().filter(|job| job.is_restless).count();
        // Look slightly ahead, so that both names of a renamed file are in one batch.
        let horizon = now + self.settle / 10;
        let is_free = |path: &str| {
            self.running.iter().filter_map(|job| job.scope.as_ref()).all(|at| !at.touches(path))
        };
        let mut ready: Vec<(&String, &Change)> = self
            .pending
            .iter()
            .filter(|(_, change)| restless < RESTLESS_PASSES_MAX || !change.is_restless())
            .filter(|(path, change)| change.due() <= horizon && is_free(path))
            .collect();
        ready.sort_by_key(|(_, change)| change.due());
        match ready.first().filter(|(_, first)| first.due() <= now) {
            Some((_, first)) => job.is_restless = first.is_restless(),
            None if self.needs_pass => ready.clear(),
            None => return None,
        }
        if !self.is_serial {
            ready.retain(|(_, change)| change.is_restless() == job.is_restless);
            ready.truncate(BATCH_MAX);
        }
        let overdue = ready.iter().filter(|(_, change)| change.settled > horizon);
        job.overdue = overdue.map(|(path, _)| (*path).clone()).collect();
        job.failures = ready.iter().map(|(_, change)| change.failures).max().unwrap_or(0);
        let scope = Scope { paths: ready.into_iter().map(|(path, _)| path.clone()).collect() };
        self.pending.retain(|path, _| !scope.paths.contains(path));
        job.scope = Some(Arc::new(scope));
        Some(())
    }

    /// Returns when [`Self::start`] can next succeed, unless a change arrives or a pass ends first.
    pub(super) fn next_deadline(&self, now: Instant) -> Instant {
        let times = self.pending.values().map(Change::due).chain(self.rescan_due());
        let times = times.chain([self.paused_until]).filter(|at| *at > now);
        times.min().unwrap_or(now + RESCAN_INTERVAL)
    }

    pub(super) fn finish(&mut self, job: &Job, outcome: Outcome, now: Instant) {
        self.running.retain(|running| running.id != job.id);
        if outcome == Outcome::Outage {
            self.outages = self.outages.saturating_add(1);
            self.paused_until = now + outage_delay(self.outages);
        } else {
            self.outages = 0;
        }
        let earlier = if job.scope.is_some() { job.failures } else { self.rescan_failures };
        let (failures, retry_at) = match outcome {
            Outcome::Done => (0, None),
            Outcome::Outage => (earlier, Some(now)),
            Outcome::NeedsRescan => {
                self.rescan(now);
                (earlier, None)
            }
            Outcome::Failed { is_transient } => {
                let failures = earlier.saturating_add(1);
                let max = if is_transient { POLL_INTERVAL } else { FAILURE_DELAY_MAX };
                (failures, Some(now + backoff(failures, max)))
            }
        };
        match (&job.scope, retry_at) {
            (Some(scope), Some(at)) => {
                for path in &scope.paths {
                    self.insert(path, Change { settled: at, deadline: at, failures }, now);
                }
            }
            (Some(_), None) => {}
            (None, _) => {
                self.rescan_failures = failures;
                let took = now.duration_since(job.started);
                self.rescan_not_before = match outcome {
                    Outcome::Outage => now,
                    Outcome::Done | Outcome::Failed { .. } | Outcome::NeedsRescan => {
                        now + took.clamp(RETRY_DELAY, POLL_INTERVAL)
                    }
                };
                let interval = if self.is_polling { POLL_INTERVAL } else { RESCAN_INTERVAL };
                self.rescan(now + interval);
                self.rescan(retry_at.unwrap_or(now + interval));
            }
        }
        let scopes = self.running.iter().filter_map(|job| job.scope.as_ref());
        self.old_names.retain(|path, _| {
            self.pending.contains_key(path) || scopes.clone().any(|scope| scope.contains(path))
        });
    }
}

#[cfg(test)]
mod tests;

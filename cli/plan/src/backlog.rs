//! Tracks the changes that a watch has seen but not stored. It has no I/O or clock.
//!
//! The two names of a renamed file can be in different passes. A deletion therefore waits for every
//! failed file, and for the changes that were seen before it. It does not wait for later changes, so
//! a busy source cannot delay it forever.

use std::collections::BTreeMap;

use crate::one_way::{PathOutcome, SyncState};

/// The most changes, and the most deletions, to track. Beyond that, deletions wait for a full pass.
const PATHS_MAX: usize = 20_000;

/// The most paths of other passes that a pass checks for lost content, with one request each.
const CHECKED_PATHS_MAX: usize = 64;

/// A position in the order of events and passes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tick(u64);

/// The first and the last unstored change of a path. A failure counts as older than everything.
#[derive(Clone, Copy, Debug, Default)]
struct Span {
    first: Tick,
    last: Tick,
}

/// The deletions to try again.
#[derive(Debug, Default)]
pub struct Released {
    pub paths: Vec<String>,
    /// Whether there are more, which only a full pass can find.
    pub needs_rescan: bool,
}

#[derive(Debug, Default)]
pub struct Backlog {
    now: Tick,
    changes: BTreeMap<String, Span>,
    /// The changes whose paths are unknown.
    untracked: Option<Span>,
    /// When each waiting deletion was first due.
    deletions: BTreeMap<String, Tick>,
    /// The same for the latest deletion that did not fit.
    untracked_deletion: Option<Tick>,
}

impl Backlog {
    pub const fn tick(&mut self) -> Tick {
        self.now.0 += 1;
        self.now
    }

    pub fn change(&mut self, path: &str) {
        let now = self.tick();
        self.deletions.remove(path);
        self.add(Some(path), Span { first: now, last: now });
    }

    /// Notes that the content at or below the paths `from` may now be at any of the paths `to`. The
    /// deletions that wait for the former then wait for the latter too.
    pub fn moves(&mut self, from: &[&str], to: &[&str]) {
        from.iter().for_each(|path| self.change(path));
        let last = self.tick();
        let spans = from.iter().flat_map(|path| {
            let below = self.changes.range(format!("{path}/")..format!("{path}0"));
            below.map(|(_, span)| span).chain(self.changes.get(*path))
        });
        let first = spans.map(|span| span.first).min().unwrap_or(last);
        to.iter().for_each(|path| self.add(Some(path), Span { first, last }));
    }

    pub fn all_changes_stored(&self) -> bool {
        self.changes.is_empty() && self.untracked.is_none()
    }

    /// Returns the unstored paths that have failed or waited longest.
    pub fn oldest_paths(&self) -> Vec<String> {
        let mut changes: Vec<_> = self.changes.iter().collect();
        changes.sort_by_key(|(_, span)| span.first);
        changes.into_iter().take(CHECKED_PATHS_MAX).map(|(path, _)| path.clone()).collect()
    }

    /// Notes that events may have been missed.
    pub fn lose_track(&mut self) {
        let now = self.tick();
        self.add(None, Span { first: now, last: now });
    }

    fn add(&mut self, path: Option<&str>, new: Span) {
        let fits = |path: &&str| self.changes.len() < PATHS_MAX || self.changes.contains_key(*path);
        let span = match path.filter(fits) {
            Some(path) => self.changes.entry(path.to_owned()).or_insert(new),
            None => self.untracked.get_or_insert(new),
        };
        *span = Span { first: span.first.min(new.first), last: span.last.max(new.last) };
    }

    /// Records the transfers of a pass that began at `started`. `covers` is `None` for a full pass.
    /// Returns the pass's extraneous paths that must wait, and the other deletions that no longer do.
    pub fn settle<'a>(
        &mut self,
        state: &SyncState<'a>,
        covers: Option<&dyn Fn(&str) -> bool>,
        started: Tick,
    ) -> (Vec<&'a str>, Released) {
        let is_covered = |path: &str| covers.is_none_or(|covers| covers(path));
        let was_blocked_at = self.oldest_change();
        let mut unstored = Vec::new();
        for path in state.paths.iter().filter(|path| path.is_unstored()) {
            let is_postponed = path.outcome == Some(PathOutcome::Postponed);
            let span = self.changes.get(path.path).filter(|_| is_postponed);
            unstored.push((Some(path.path), span.copied().unwrap_or_default()));
        }
        unstored.extend(state.has_unlisted_files.then(|| (None, Span::default())));
        let outlasts = |span: &mut Span| {
            span.first = span.first.max(started);
            span.last > started
        };
        self.changes.retain(|path, span| !is_covered(path) || outlasts(span));
        self.untracked.take_if(|span| covers.is_none() && !outlasts(span));
        unstored.into_iter().for_each(|(path, span)| self.add(path, span));

        let now = self.tick();
        let is_blocked_at = self.oldest_change();
        let must_wait = |due: Tick| is_blocked_at.is_some_and(|change| change < due);
        let untracked = self.untracked_deletion.take_if(|_| covers.is_none());
        let mut waiting: Vec<(&str, Tick)> = state
            .extraneous()
            .map(|path| (path, self.deletions.get(path).copied().or(untracked).unwrap_or(now)))
            .collect();
        waiting.retain(|(_, due)| state.delete && must_wait(*due));
        self.deletions.retain(|path, _| !is_covered(path));
        for (path, due) in &waiting {
            if self.deletions.len() < PATHS_MAX {
                self.deletions.insert((*path).to_owned(), *due);
            } else {
                self.untracked_deletion = Some(now);
            }
        }
        let is_released = |due: Tick| was_blocked_at.is_some_and(|at| at < due) && !must_wait(due);
        let paths = self.deletions.iter().filter(|(_, due)| is_released(**due));
        let released = Released {
            paths: paths.map(|(path, _)| path.clone()).collect(),
            needs_rescan: self.untracked_deletion.is_some_and(is_released),
        };
        (waiting.into_iter().map(|(path, _)| path).collect(), released)
    }

    fn oldest_change(&self) -> Option<Tick> {
        self.changes.values().chain(&self.untracked).map(|span| span.first).min()
    }
}

#[cfg(test)]
mod tests {
    use super::{Backlog, PathOutcome, SyncState};
    use crate::one_way::{Condition, Listed, PathState};

    const FILE: Listed<'static> = Listed::local(1, Condition::Readable);

    /// Runs a pass that stores `path`, and returns the released deletions.
    fn store(backlog: &mut Backlog, path: &str) -> Vec<String> {
        let mut state = SyncState::new(vec![PathState::new(path, FILE, Listed::Absent)]);
        state.paths[0].outcome = Some(PathOutcome::Done);
        let started = backlog.tick();
        backlog.settle(&state, Some(&|other| other == path), started).1.paths
    }

    fn may_delete(backlog: &mut Backlog, path: &str) -> bool {
        let mut state = SyncState::new(vec![PathState::new(path, Listed::Absent, FILE)]);
        state.delete = true;
        let started = backlog.tick();
        backlog.settle(&state, Some(&|other| other == path), started).0.is_empty()
    }

    #[test]
    fn a_deletion_follows_renames_and_does_not_wait_for_later_changes() {
        let backlog = &mut Backlog::default();
        backlog.moves(&["first"], &["second"]);
        assert!(!may_delete(backlog, "first"));
        backlog.change("log");
        backlog.moves(&["second"], &["third"]);
        assert!(!may_delete(backlog, "second") && !may_delete(backlog, "first"));
        assert_eq!(store(backlog, "third"), ["first"]);
        assert!(may_delete(backlog, "first"));
        assert_eq!(store(backlog, "log"), ["second"]);
    }

    #[test]
    fn after_missed_events_deletions_wait_for_a_full_pass() {
        let backlog = &mut Backlog::default();
        backlog.lose_track();
        assert!(!may_delete(backlog, "old"));
        let started = backlog.tick();
        backlog.settle(&SyncState::new(Vec::new()), None, started);
        assert!(may_delete(backlog, "old"));
    }
}

//! Decides whether a burst is a mass change, and which folder waits because of it.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::target::parents;

use super::burst::{Burst, BurstFile, work_tree_of};
use super::ledger::Ledger;
use super::{FileAction, Reason, Target, View};

/// A burst has ended after this many seconds without a deletion or a rewrite.
pub const REST_SECONDS: u64 = 60;
const REST_NANOS: u64 = REST_SECONDS * 1_000_000_000;
/// Changing more files than this is a mass change in any folder.
const CHANGES_MAX: usize = 500;
/// From this many files, changing over half of the folder is a mass change.
const MAJORITY_FILES_MIN: usize = 10;
/// From this many files, emptying the folder is a mass deletion.
const EMPTIED_FILES_MIN: usize = 3;
/// The most changes that sync outside a held folder. With more, the damage may be spreading.
const OUTSIDE_FILES_MAX: usize = 9;
/// At most one in this many changes of a burst lies outside the held folder.
const OUTSIDE_ONE_IN: usize = 10;

/// Returns how many of `total` files may change without a question.
fn changes_allowed(reason: Reason, total: usize) -> usize {
    let allowed = (total / 2).clamp(MAJORITY_FILES_MIN - 1, CHANGES_MAX);
    if reason.is_deletion() { allowed.min(total.max(EMPTIED_FILES_MIN) - 1) } else { allowed }
}

/// Measures the bursts of one round.
pub(super) struct Gauge<'a> {
    pub(super) view: &'a View,
    pub(super) ledger: &'a Ledger,
    /// The files that Git tracks in the working trees that have had a checkout.
    pub(super) tracked: &'a BTreeSet<String>,
}

impl Gauge<'_> {
    /// Returns the prefix of the folder that must wait, if the burst is a mass change.
    pub(super) fn held_folder(&self, burst: &Burst, reason: Reason) -> Option<String> {
        let (counted, outside_max) = match self.view.max_delete {
            Some(limit) if reason.is_deletion() => {
                let deleted = || burst.iter().filter(|(_, it)| it.is_deleted);
                let own = deleted().filter(|(_, it)| it.belongs_to(reason));
                (deleted().count() > limit).then(|| (own.map(|it| it.0.as_str()).collect(), 0))?
            }
            limit => {
                let counted = Some(self.counted(burst, reason)).filter(|it| !it.is_empty())?;
                let allowed = changes_allowed(reason, self.total(burst, reason));
                // The folder must be a mass change by itself, or it would stop waiting unanswered.
                let excess = counted.len().checked_sub(allowed.max(limit.unwrap_or(0)))?;
                let outside_max = excess.checked_sub(1)?.min(counted.len() / OUTSIDE_ONE_IN);
                (counted, outside_max.min(OUTSIDE_FILES_MAX))
            }
        };
        Some(self.smallest_folder(burst, reason, &counted, outside_max).to_owned())
    }

    /// Returns the sorted paths of the changes that no checkout explains.
    fn counted<'b>(&self, burst: &'b Burst, reason: Reason) -> Vec<&'b str> {
        let marks = burst.iter().filter(|(_, file)| !file.is_damaged());
        let work_trees: Vec<&str> = marks.filter_map(|(path, _)| work_tree_of(path)).collect();
        let is_checked_out = |path: &str| {
            work_trees.iter().any(|it| path.starts_with(it))
                && !parents(path).any(|it| it.ends_with(".git"))
        };
        let damaged = burst.iter().filter(|(path, file)| {
            let is_in_git = self.tracked.contains(*path) && is_checked_out(path);
            file.belongs_to(reason) && file.is_damaged() && (file.is_suspect() || !is_in_git)
        });
        let mut counted: Vec<&str> = damaged.map(|(path, _)| path.as_str()).collect();
        // A few rewrites need no proof from the index, which may be unreadable.
        if !reason.is_deletion() && counted.len() <= CHANGES_MAX {
            counted.retain(|path| !is_checked_out(path));
        }
        counted
    }

    /// Returns the number of files before the burst.
    fn total(&self, burst: &Burst, reason: Reason) -> usize {
        let files = &self.ledger.files;
        let removed = burst.iter().filter(|(path, it)| it.is_gone && !files.contains_key(*path));
        let added = burst.values().filter_map(BurstFile::new_name);
        let added = added.filter(|path| files.contains_key(*path));
        // The many files of a repository would hide that most documents were rewritten.
        let may_be_majority = !reason.is_deletion() && burst.len() >= MAJORITY_FILES_MIN;
        let in_git = files.keys().take_while(|_| may_be_majority).filter(|path| {
            path.contains(".git/") && !burst.get(*path).is_some_and(BurstFile::is_damaged)
        });
        (self.view.synced_files + removed.count()).saturating_sub(added.count() + in_git.count())
    }

    /// Returns the longest prefix that leaves out at most `outside_max` of the sorted paths.
    fn smallest_folder<'b>(
        &self,
        burst: &Burst,
        reason: Reason,
        counted: &[&'b str],
        outside_max: usize,
    ) -> &'b str {
        // A folder that has most of the paths has the middle one. A group is never divided.
        let middle = counted.get(counted.len() / 2).map_or("", |path| self.view.root_of(path));
        let mut held = "";
        for inner in parents(middle).map(|folder| &middle[..=folder.len()]) {
            let outside = || counted.iter().filter(|path| !path.starts_with(inner));
            let synced = self.ledger.files.range(held.to_owned()..).map(|(path, _)| path);
            let spares_nothing = synced
                .take_while(|path| path.starts_with(held))
                .all(|path| path.starts_with(inner) || burst.contains_key(path));
            let beside = outside().filter(|path| path.starts_with(held)).count();
            if outside().count() > outside_max
                || outside().any(|path| burst[*path].is_suspect())
                || (spares_nothing && (reason.is_deletion() || beside >= EMPTIED_FILES_MIN))
            {
                break;
            }
            held = inner;
        }
        held
    }

    /// Removes the incoming changes that a watch would have passed, and then forgotten during a
    /// pause. `stored_at` returns when the bucket last changed a path.
    pub(super) fn forget_ended(&self, burst: &mut Burst, stored_at: &dyn Fn(&str) -> Option<i64>) {
        let incoming = burst.iter().filter(|(_, it)| !it.is_outgoing && it.is_damaged());
        let timed = incoming.filter(|(_, it)| !it.is_suspect());
        let times: BTreeMap<String, i64> =
            timed.filter_map(|(path, _)| Some((path.clone(), stored_at(path)?))).collect();
        let mut changes = Vec::from_iter(times.iter().map(|(path, time)| (*time, path.as_str())));
        changes.sort_unstable();
        let mut runs = Vec::from_iter(changes.chunk_by(|a, b| a.0.abs_diff(b.0) <= REST_NANOS));
        // The last run may still be growing.
        runs.pop();
        for reason in [Reason::Rewrites(Target::Local), Reason::Deletions(Target::Local)] {
            if runs.is_empty()
                || (reason.is_deletion() && self.view.max_delete.is_some())
                || self.held_folder(&self.ledger.burst, reason).is_some()
            {
                continue;
            }
            let counted = self.counted(burst, reason);
            let untimed = counted.iter().filter(|path| !times.contains_key(**path)).count();
            let mut total = self.total(burst, reason);
            let mut ended = BTreeSet::new();
            for run in &runs {
                let paths = run.iter().map(|(_, path)| *path);
                let paths = Vec::from_iter(paths.filter(|it| counted.binary_search(it).is_ok()));
                if paths.len() + untimed > changes_allowed(reason, total) {
                    break;
                }
                if reason.is_deletion() {
                    total = total.saturating_sub(paths.len());
                }
                ended.extend(paths);
            }
            burst.retain(|path, _| !ended.contains(path.as_str()));
        }
    }
}

impl View {
    /// Whether so many objects are gone that it matters when they were deleted.
    pub fn needs_deletion_times(&self) -> bool {
        let deletion = Some(FileAction::Delete(Target::Local));
        let count = self.files.values().filter(|it| it.wanted(self.bugs) == deletion).count();
        count > changes_allowed(Reason::Deletions(Target::Local), self.synced_files)
    }
}

//! Decides whether a burst is a mass change, and which folder waits because of it.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::target::parents;
use protocol_base::Cid;
use serde::{Deserialize, Serialize};

use super::burst::{Burst, BurstFile, work_tree_of};
use super::ledger::Ledger;
use super::{FileAction, Reason, Target, View};
use crate::mass::{CHANGES_MAX, EMPTIED_FILES_MIN, MAJORITY_FILES_MIN, changes_allowed};

/// A burst has ended after this many seconds without a deletion or a rewrite.
pub const REST_SECONDS: u64 = 60;
const REST_NANOS: u64 = REST_SECONDS * 1_000_000_000;
/// The most changes that sync outside a held folder. With more, the damage may be spreading.
const OUTSIDE_FILES_MAX: usize = 9;
/// At most one in this many changes of a burst lies outside the held folder.
const OUTSIDE_ONE_IN: usize = 10;

/// A mass change that waits for an answer. Its files are those of the burst in its folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldChange {
    /// The prefix of the folder that waits.
    pub folder: String,
    /// How many changes could have passed when it was first held.
    pub allowed: usize,
}

/// The synced folder when a burst began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BurstStart {
    pub files: usize,
    /// The newest version among those files.
    pub version: u64,
}

pub(super) fn has_damage(burst: &Burst) -> bool {
    burst.values().any(BurstFile::is_damaged)
}

/// Returns a test for the paths in the working trees that have had a checkout during a burst.
fn checkout_test(burst: &Burst) -> impl Fn(&str) -> bool {
    let marks = burst.iter().filter(|(_, file)| !file.is_damaged());
    let work_trees: Vec<&str> = marks.filter_map(|(path, _)| work_tree_of(path)).collect();
    move |path| {
        work_trees.iter().any(|it| path.starts_with(it))
            && !parents(path).any(|it| it.ends_with(".git"))
    }
}

/// Measures the bursts of one round.
pub(super) struct Gauge<'a> {
    pub(super) view: &'a View,
    pub(super) ledger: &'a Ledger,
    /// The files that Git tracks in the working trees that have had a checkout.
    pub(super) tracked: &'a BTreeSet<String>,
}

impl Gauge<'_> {
    /// Returns the hold on a burst that is a mass change, or has been held as one. Later changes only
    /// widen a hold. It ends without an answer only if Git's index or `--max-delete` covers its files.
    pub(super) fn hold(&self, burst: &Burst, reason: Reason) -> Option<HeldChange> {
        let recorded = self.ledger.holds.get(&reason).filter(|held| {
            self.unproven(burst, reason).len() > held.allowed.max(self.view.max_delete.unwrap_or(0))
        });
        match (recorded, self.measure(burst, reason)) {
            (Some(old), Some(new)) => {
                let shared = parents(&old.folder).map(|it| &old.folder[..=it.len()]);
                let folder = shared.filter(|it| new.folder.starts_with(it)).last().unwrap_or("");
                Some(HeldChange {
                    folder: folder.to_owned(),
                    allowed: old.allowed.min(new.allowed),
                })
            }
            (old, new) => old.cloned().or(new),
        }
    }

    fn measure(&self, burst: &Burst, reason: Reason) -> Option<HeldChange> {
        let (counted, allowed, outside_max) = match self.view.max_delete {
            Some(limit) if reason.is_deletion() => {
                let deleted = || burst.iter().filter(|(_, it)| it.is_deleted);
                let own = deleted().filter(|(_, it)| it.belongs_to(reason));
                let own = Vec::from_iter(own.map(|it| it.0.as_str()));
                let allowed = limit.min(own.len().saturating_sub(1));
                (deleted().count() > limit).then_some((own, allowed, 0))?
            }
            limit => {
                let counted = Some(self.counted(burst, reason)).filter(|it| !it.is_empty())?;
                let allowed = self.allowed(burst, reason, &counted).max(limit.unwrap_or(0));
                // The folder must be a mass change by itself, or it would stop waiting unanswered.
                let excess = counted.len().checked_sub(allowed)?;
                let outside_max = excess.checked_sub(1)?.min(counted.len() / OUTSIDE_ONE_IN);
                (counted, allowed, outside_max.min(OUTSIDE_FILES_MAX))
            }
        };
        let folder = self.smallest_folder(burst, reason, &counted, outside_max).to_owned();
        Some(HeldChange { folder, allowed })
    }

    /// Returns how many of the `counted` changes may pass. New files cannot make damage look small:
    /// if 40 photos arrive while 30 of 31 drawings are rewritten, the 30 still count against the 31.
    fn allowed(&self, burst: &Burst, reason: Reason, counted: &[&str]) -> usize {
        let allowed = changes_allowed(reason.is_deletion(), self.total(burst, reason));
        let start = self.ledger.burst_start.filter(|_| has_damage(&self.ledger.burst));
        start.map_or(allowed, |start| {
            let newer = counted.iter().filter(|path| burst[**path].before.version > start.version);
            allowed.min(changes_allowed(reason.is_deletion(), start.files) + newer.count())
        })
    }

    /// Returns the sorted paths of the changes that no checkout explains.
    fn counted<'b>(&self, burst: &'b Burst, reason: Reason) -> Vec<&'b str> {
        let mut counted = self.unproven(burst, reason);
        // A few rewrites need no proof from the index, which may be unreadable.
        if !reason.is_deletion() && counted.len() <= CHANGES_MAX {
            let is_checked_out = checkout_test(burst);
            counted.retain(|path| !is_checked_out(path));
        }
        counted
    }

    /// Returns the sorted paths of the changes that Git's index does not show to be a checkout's.
    fn unproven<'b>(&self, burst: &'b Burst, reason: Reason) -> Vec<&'b str> {
        let is_checked_out = checkout_test(burst);
        let damaged = burst.iter().filter(|(path, file)| {
            let is_in_git = self.tracked.contains(*path) && is_checked_out(path);
            file.belongs_to(reason) && file.is_damaged() && (file.is_suspect() || !is_in_git)
        });
        damaged.map(|(path, _)| path.as_str()).collect()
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
                || self.hold(&self.ledger.burst, reason).is_some()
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
                if paths.len() + untimed > changes_allowed(reason.is_deletion(), total) {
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
    /// Returns the incoming edits that may be restores, and so no part of a burst: those whose
    /// modification time is older, or all of them if they could be held.
    pub fn possible_restores(&self, ledger: &Ledger) -> BTreeMap<String, Cid> {
        let reason = Reason::Rewrites(Target::Local);
        let edits = self.files.iter().filter_map(|(path, file)| {
            let is_edit = file.wanted(self.bugs) == Some(FileAction::Copy(Target::Local));
            Some((path, file.remote.filter(|_| is_edit)?, file.base?))
        });
        let may_be_held = ledger.holds.contains_key(&reason)
            || edits.clone().count() > changes_allowed(reason.is_deletion(), self.synced_files);
        let edits = edits.filter(|(_, object, base)| {
            may_be_held
                || object.modified.zip(base.remote_modified).is_some_and(|(new, old)| new < old)
        });
        edits.map(|(path, object, _)| (path.clone(), object.cid)).collect()
    }

    /// Whether so many objects are gone that it matters when they were deleted.
    pub fn needs_deletion_times(&self) -> bool {
        let deletion = Some(FileAction::Delete(Target::Local));
        let count = self.files.values().filter(|it| it.wanted(self.bugs) == deletion).count();
        count > changes_allowed(true, self.synced_files)
    }
}

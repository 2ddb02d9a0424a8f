//! Plans one round of a two-way sync, by comparing each side with the base.
//!
//! `path` decides for each path alone. This module adds what depends on other paths: names that are
//! in each other's way, `renames`, and mass deletions. An action that needs another one first waits
//! for the next round, which looks at both sides again.

pub mod base;
mod folder_moves;
pub mod ignore;
pub mod ledger;
#[cfg(test)]
mod ledger_test;
mod path;
mod read_only;
mod renames;

use std::collections::{BTreeMap, BTreeSet};

use cli_base::platform::names::Folding;
use cli_base::target::parents;
use protocol_base::fault_injection::Bugs;

use self::base::DeletionCount;
use self::folder_moves::FolderMove;
pub use self::path::{FileAction, FileState, FolderAction, FolderState, Target};

/// Deleting more files than this is a mass deletion in any folder.
const DELETIONS_MAX: usize = 500;
/// From this many files, deleting over half of the folder is a mass deletion.
const MAJORITY_FILES_MIN: usize = 10;
/// From this many files, emptying the folder is a mass deletion.
const EMPTIED_FILES_MIN: usize = 3;

/// The part of both sides that a round looks at. It has no ignored or skipped paths.
#[derive(Debug, Default)]
pub struct View {
    /// A file that needs nothing may be left out, unless a folder has its name.
    /// The states are boxed, because sorted insertions leave the tree's nodes half empty.
    pub files: BTreeMap<String, Box<FileState>>,
    pub folders: BTreeMap<String, FolderState>,
    pub folding: Folding,
    /// Every path in the local directories of the view, if the file system folds names.
    pub spellings: Vec<String>,
    /// The number of files in the whole base.
    pub synced_files: usize,
    pub deletions: DeletionCount,
    pub max_delete: Option<usize>,
    pub bugs: Bugs,
}

#[derive(Debug)]
pub enum TwoWayStep {
    /// Set the `local_cid` of these files, or pause them.
    Hash(Vec<String>),
    /// Set `is_equal` for these files, or pause them.
    Compare(Vec<String>),
    Act(RoundPlan),
}

#[derive(Clone, Debug)]
pub struct FileTask {
    pub path: String,
    pub action: FileAction,
    pub state: FileState,
    /// A path on the target side that may have some of the content.
    pub similar: Option<String>,
}

impl FileTask {
    /// Returns the size of a transfer, or `None` for another task.
    pub fn transfer_bytes(&self) -> Option<u64> {
        let FileAction::Copy(target) = self.action else { return None };
        Some(self.state.size_towards(target))
    }
}

#[derive(Debug, Default)]
pub struct RoundPlan {
    pub files: Vec<FileTask>,
    /// Parents come before their children.
    pub folders: Vec<(String, FolderAction)>,
    /// The folders that were renamed locally, in the order of their new paths.
    pub folder_moves: Vec<FolderMove>,
    /// The directory identities to record after the round.
    pub folder_ids: Vec<(String, u64)>,
    /// The actions that must wait for another one.
    pub deferred: Vec<FileTask>,
    /// The paths that depend on each other, which the next round must look at together.
    pub waiting: BTreeSet<String>,
    /// Remote paths that cannot be created, each with the local path that counts as the same name.
    pub collisions: Vec<(String, String)>,
    /// The files to delete, now or after waiting, whose content gets no other name.
    pub local_losses: Vec<String>,
    pub remote_losses: Vec<String>,
    /// If set, nothing may be done until the user decides.
    pub is_mass_deletion: bool,
}

/// Returns the next step of a round. Its cost is that of sorting the paths.
pub fn plan(view: &View) -> TwoWayStep {
    let paths_that = |needs: fn(&FileState) -> bool| -> Vec<String> {
        let files = view.files.iter().filter(|(_, state)| !state.is_paused && needs(state));
        files.map(|(path, _)| path.clone()).collect()
    };
    let unhashed = paths_that(|state| state.local.is_some() && state.local_cid.is_none());
    if !unhashed.is_empty() {
        return TwoWayStep::Hash(unhashed);
    }
    let uncompared = paths_that(FileState::needs_comparison);
    if !uncompared.is_empty() {
        return TwoWayStep::Compare(uncompared);
    }
    let mut draft = Draft::new(view);
    draft.find_obstacles();
    if let Some(respelling) = draft.find_collisions() {
        let waiting = view.files.keys().chain(view.folders.keys()).cloned().collect();
        return TwoWayStep::Act(RoundPlan {
            folders: vec![respelling],
            waiting,
            ..RoundPlan::default()
        });
    }
    draft.pair_moves(Target::Local);
    draft.pair_moves(Target::Remote);
    draft.plan.local_losses = draft.losses(Target::Local);
    draft.plan.remote_losses = draft.losses(Target::Remote);
    draft.delay_deletions(Target::Local);
    draft.delay_deletions(Target::Remote);
    draft.plan.folder_moves = draft.folder_moves();
    draft.plan.folder_ids = draft.new_folder_ids();
    TwoWayStep::Act(draft.finish())
}

/// A plan while its rules are applied.
struct Draft<'a> {
    view: &'a View,
    files: BTreeMap<&'a str, FileAction>,
    folders: BTreeMap<&'a str, FolderAction>,
    /// The paths that cannot be created until another one is gone.
    obstructed: BTreeSet<&'a str>,
    /// The probable old name of each copied file that has one.
    old_names: BTreeMap<&'a str, &'a str>,
    plan: RoundPlan,
}

impl<'a> Draft<'a> {
    fn new(view: &'a View) -> Self {
        let mut files = BTreeMap::new();
        let mut remaining_files = BTreeSet::new();
        let mut occupied = BTreeSet::new();
        // The folders with a file that looks edited only because it has not been read.
        let mut undecided = BTreeSet::new();
        for (path, state) in &view.files {
            let action = state.wanted(view.bugs);
            let exists = state.local.is_some() || state.remote.is_some();
            if exists && !matches!(action, Some(FileAction::Delete(_))) {
                remaining_files.insert(path.as_str());
                occupied.extend(parents(path));
            }
            if state.base.is_some() && state.local.is_some() && state.local_cid.is_none() {
                undecided.extend(parents(path));
            }
            files.extend(action.map(|action| (path.as_str(), action)));
        }
        let mut folders = BTreeMap::new();
        for (path, state) in view.folders.iter().rev() {
            let path = path.as_str();
            let has_content = occupied.contains(path);
            let remains = state.remains(has_content);
            if remains {
                occupied.extend(parents(path));
            }
            // The folder keeps the name, because renaming it would move many files.
            if (remains || state.is_pinned)
                && remaining_files.contains(path)
                && !undecided.contains(path)
            {
                let side =
                    if view.files[path].remote.is_some() { Target::Remote } else { Target::Local };
                files.insert(path, FileAction::SetAside(side));
            }
            folders.extend(state.wanted(has_content).map(|action| (path, action)));
        }
        Self {
            view,
            files,
            folders,
            obstructed: BTreeSet::new(),
            old_names: BTreeMap::new(),
            plan: RoundPlan::default(),
        }
    }

    /// Returns the sorted paths that the draft adds to one side.
    fn creations(&self, side: Target) -> BTreeSet<&'a str> {
        let files = self.files.iter().filter(|(path, action)| {
            **action == FileAction::Copy(side) && !self.view.files[**path].exists(side)
        });
        let folders =
            self.folders.iter().filter(|(_, action)| **action == FolderAction::Create(side));
        files.map(|(path, _)| *path).chain(folders.map(|(path, _)| *path)).collect()
    }

    fn find_obstacles(&mut self) {
        let view = self.view;
        for side in [Target::Local, Target::Remote] {
            let is_file = |path: &str| view.files.get(path).is_some_and(|file| file.exists(side));
            for path in self.creations(side) {
                let replaces_folder = self.files.get(path) == Some(&FileAction::Copy(side))
                    && view.folders.get(path).is_some_and(|folder| folder.exists(side));
                if replaces_folder || parents(path).chain([path]).any(is_file) {
                    self.obstructed.insert(path);
                }
            }
        }
    }

    /// Holds back the local creations whose name the file system would confuse with another. Returns
    /// the action for a folder that has only changed its spelling, which needs a round of its own.
    fn find_collisions(&mut self) -> Option<(String, FolderAction)> {
        let folding = self.view.folding;
        if folding == Folding::default() {
            return None;
        }
        let mut owners: BTreeMap<String, &str> =
            self.view.spellings.iter().map(|path| (folding.fold(path), path.as_str())).collect();
        for path in self.creations(Target::Local) {
            let rival = parents(path).chain([path]).find_map(|part| {
                let owner = *owners.entry(folding.fold(part)).or_insert(part);
                (owner != part).then_some((part, owner))
            });
            let Some((part, owner)) = rival else { continue };
            let is_old_folder = self.folders.get(owner) == Some(&FolderAction::RemoveDirectory);
            if is_old_folder
                && self.view.folders.get(part).is_some_and(|it| it.is_remote && !it.is_paused)
            {
                return Some((part.to_owned(), FolderAction::Respell { from: owner.to_owned() }));
            }
            self.obstructed.insert(path);
            if !is_old_folder && self.files.get(owner) != Some(&FileAction::Delete(Target::Local)) {
                self.plan.collisions.push((path.to_owned(), owner.to_owned()));
            }
        }
        None
    }

    fn finish(self) -> RoundPlan {
        let Self { view, files, folders, obstructed, old_names, mut plan } = self;
        for (path, action) in files {
            let is_obstructed = matches!(action, FileAction::Copy(_)) && obstructed.contains(path);
            let similar = old_names.get(path).map(|name| (*name).to_owned());
            let task =
                FileTask { path: path.to_owned(), action, state: *view.files[path], similar };
            if is_obstructed {
                plan.deferred.push(task);
            } else if !task.state.is_paused {
                plan.files.push(task);
            }
        }
        for (path, action) in folders {
            let is_obstructed =
                matches!(action, FolderAction::Create(_)) && obstructed.contains(path);
            let state = view.folders[path];
            let is_kept = action == FolderAction::RemoveDirectory && state.is_pinned;
            if !is_obstructed && !is_kept && !state.is_paused {
                plan.folders.push((path.to_owned(), action));
            }
        }
        plan.waiting.extend(obstructed.into_iter().map(str::to_owned));
        plan.is_mass_deletion =
            is_mass_deletion(view, plan.local_losses.len() + plan.remote_losses.len());
        plan
    }
}

fn is_mass_deletion(view: &View, planned: usize) -> bool {
    if planned <= view.deletions.confirmed {
        return false;
    }
    let count = view.deletions.after(planned).recent;
    let total = view
        .synced_files
        .saturating_add(view.deletions.recent)
        .saturating_sub(view.deletions.confirmed);
    match view.max_delete {
        Some(limit) => count > limit,
        None => {
            count > DELETIONS_MAX
                || (count >= MAJORITY_FILES_MIN && count > total / 2)
                || (count >= EMPTIED_FILES_MIN && count >= total)
        }
    }
}

#[cfg(test)]
mod tests;

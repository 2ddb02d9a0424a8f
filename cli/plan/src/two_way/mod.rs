//! Plans one round of a two-way sync, by comparing each side with the base.
//!
//! `path` decides for each path alone. `reused_names`, `following`, `late_edits`, `groups`, `burst` and
//! `waiting` first adjust the view. [`plan`] then adds `renames` and the names that are in each other's
//! way. An action that needs another one first waits for the next round, which looks at both sides again.

pub mod base;
pub mod burst;
mod folder_moves;
mod following;
pub mod git_index;
pub mod groups;
pub mod ignore;
pub mod late_edits;
pub mod ledger;
#[cfg(test)]
mod ledger_test;
mod mass_change;
mod path;
mod read_only;
mod renames;
mod reused_names;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};

use cli_base::platform::names::Folding;
use cli_base::target::parents;
use protocol_base::fault_injection::Bugs;

pub use self::folder_moves::DirectoryMove;
use self::folder_moves::FolderMove;
use self::groups::{Group, Install};
use self::late_edits::LateEdit;
use self::ledger::Record;
pub use self::mass_change::REST_SECONDS;
pub use self::path::{FileAction, FileState, FolderAction, FolderState};
pub use self::waiting::{Reason, below, subtree};
pub use crate::direction::Target;

/// The part of both sides that a round looks at. It has no ignored or skipped paths.
#[derive(Debug, Default)]
pub struct View {
    /// A file that needs nothing may be left out, unless it is in a group or a folder has its name.
    /// The states are boxed, because sorted insertions leave the tree's nodes half empty.
    pub files: BTreeMap<String, Box<FileState>>,
    pub folders: BTreeMap<String, FolderState>,
    pub folding: Folding,
    /// Every path in the local directories of the view, if the file system folds names.
    pub spellings: Vec<String>,
    /// The number of files in the whole base.
    pub synced_files: usize,
    pub max_delete: Option<usize>,
    /// Whether the view has only the ignore files, and so may lack paths that wait.
    pub is_preliminary: bool,
    pub bugs: Bugs,
    /// The groups, by their roots.
    pub groups: BTreeMap<String, Group>,
    pub held: BTreeMap<String, Reason>,
    /// Those of the [`Self::backdated`] objects that equal one of their earlier versions.
    pub restored: BTreeSet<String>,
    /// Whether the cluster has judged a late edit in this round. Older peers cannot.
    pub judges_late_edits: bool,
    /// The late edits by their local paths, apart from ordinary conflicts.
    pub late_edits: BTreeMap<String, LateEdit>,
    /// The changed files that follow a move, each with its new path and the side on which it moves.
    pub followed: BTreeMap<String, (String, Target)>,
    /// The mass changes among the reasons in `held`, each with the prefix of the folder that waits.
    pub bursts: BTreeMap<Reason, String>,
    /// The paths that the next round must look at again.
    pub revisited: BTreeSet<String>,
    /// The keys whose shares must end before the round writes anything.
    pub replaced: Vec<String>,
    pub directory_moves: Vec<DirectoryMove>,
    /// What the ledger must have before the round acts.
    pub records: Vec<Record>,
}

impl View {
    /// Returns the files that need their `local_cid`, or a pause, before the round is planned.
    pub fn unhashed(&self) -> Vec<String> {
        self.paths_that(|state| state.local.is_some() && state.local_cid.is_none())
    }

    /// Returns the hashed files that need `is_equal`, or a pause.
    pub fn uncompared(&self) -> Vec<String> {
        self.paths_that(FileState::needs_comparison)
    }

    fn paths_that(&self, needs: fn(&FileState) -> bool) -> Vec<String> {
        let files = self.files.iter().filter(|(_, state)| !state.is_paused && needs(state));
        files.map(|(path, _)| path.clone()).collect()
    }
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
    /// Yields the path, and the old name of a move.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        let from = if let FileAction::Move { from, .. } = &self.action { Some(from) } else { None };
        [&self.path].into_iter().chain(from).map(String::as_str)
    }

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
    pub directory_moves: Vec<DirectoryMove>,
    /// The groups to download, each with its changes. The anchor's is first.
    pub installs: Vec<(Install, Vec<FileTask>)>,
    /// For the anchor of each group to upload, the room that the other members need.
    pub announced_bytes: BTreeMap<String, u64>,
    /// The keys whose shares must end first.
    pub replaced: Vec<String>,
    /// The directory identities to record once those shares have ended.
    pub folder_ids: Vec<Record>,
    /// The actions that must wait for another one.
    pub deferred: Vec<FileTask>,
    /// The paths that depend on each other, which the next round must look at together.
    pub waiting: BTreeSet<String>,
    /// Remote paths that cannot be created, each with the local path that counts as the same name.
    pub collisions: Vec<(String, String)>,
    /// The folders whose removal waits for held files.
    pub kept_folders: Vec<(String, Target)>,
}

/// Plans a round. Its cost is that of sorting the paths.
pub fn plan(view: &View) -> RoundPlan {
    let mut draft = Draft::new(view);
    draft.follow();
    draft.find_obstacles();
    if let Some(respelling) = draft.find_collisions() {
        let waiting = view.files.keys().chain(view.folders.keys()).cloned().collect();
        return RoundPlan { folders: vec![respelling], waiting, ..RoundPlan::default() };
    }
    draft.pair_moves(Target::Local);
    draft.pair_moves(Target::Remote);
    draft.delay_deletions(Target::Local);
    draft.delay_deletions(Target::Remote);
    draft.plan.folder_moves = draft.folder_moves();
    let mut plan = draft.finish();
    if !view.groups.is_empty() {
        plan.await_claims(view);
        plan.collect_installs(view);
    }
    plan.folder_ids = plan.new_folder_ids(view);
    plan.waiting.extend(view.revisited.iter().cloned());
    RoundPlan {
        replaced: view.replaced.clone(),
        directory_moves: view.directory_moves.clone(),
        ..plan
    }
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
            if let Some((to, target)) = view.followed.get(path) {
                occupied.extend(parents(to));
                occupied.extend(parents(path).filter(|_| state.exists(target.other())));
                continue;
            }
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
            let mut task =
                FileTask { path: path.to_owned(), action, state: *view.files[path], similar };
            let is_vacated = task.paths().any(|path| view.files[path].is_vacated);
            task.state.is_vacated = is_vacated;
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
            let side = if state.is_local { Target::Local } else { Target::Remote };
            if action.is_removal() && view.keeps_folder(path, side) {
                plan.waiting.insert(path.to_owned());
                plan.kept_folders.push((path.to_owned(), side));
            } else if !is_obstructed && !is_kept && !state.is_paused {
                plan.folders.push((path.to_owned(), action));
            }
        }
        plan.waiting.extend(obstructed.into_iter().map(str::to_owned));
        plan
    }
}

#[cfg(test)]
mod tests;

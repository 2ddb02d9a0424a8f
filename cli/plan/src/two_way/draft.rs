//! Turns the state of each path into an action, and holds back the names that are in each other's way.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::platform::names::Folding;
use cli_base::target::parents;

use super::{FileAction, FileTask, FolderAction, RoundPlan, Target, View};

/// A plan while its rules are applied.
pub(super) struct Draft<'a> {
    pub(super) view: &'a View,
    pub(super) files: BTreeMap<&'a str, FileAction>,
    pub(super) folders: BTreeMap<&'a str, FolderAction>,
    /// The paths that cannot be created until another one is gone.
    pub(super) obstructed: BTreeSet<&'a str>,
    /// The probable old name of each copied file that has one.
    pub(super) old_names: BTreeMap<&'a str, &'a str>,
    pub(super) plan: RoundPlan,
}

impl<'a> Draft<'a> {
    pub(super) fn new(view: &'a View) -> Self {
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
    pub(super) fn creations(&self, side: Target) -> BTreeSet<&'a str> {
        let files = self.files.iter().filter(|(path, action)| {
            **action == FileAction::Copy(side) && !self.view.files[**path].exists(side)
        });
        let folders =
            self.folders.iter().filter(|(_, action)| **action == FolderAction::Create(side));
        files.map(|(path, _)| *path).chain(folders.map(|(path, _)| *path)).collect()
    }

    pub(super) fn find_obstacles(&mut self) {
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
    pub(super) fn find_collisions(&mut self) -> Option<(String, FolderAction)> {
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

    pub(super) fn finish(self) -> RoundPlan {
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

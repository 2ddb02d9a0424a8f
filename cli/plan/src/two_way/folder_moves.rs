//! Recognises renamed directories, so that their shares follow them in the bucket.
//!
//! A share must not follow content that was only moved into another folder. The paths look the same
//! in both cases, so a local rename needs proof from the file system.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::target::parents;

use super::ledger::Record;
use super::{Draft, FileAction, FolderAction, RoundPlan, Target, View};

#[derive(Debug)]
pub struct FolderMove {
    pub from: String,
    pub to: String,
    /// Whether `from` must first get a marker. Unless a marker has moved, the cluster takes other
    /// writes to the new folder for a merge, which ends the folder's links.
    pub needs_marker: bool,
}

/// The old path of each renamed folder, by its new path.
type OldPaths<'a> = BTreeMap<&'a str, &'a str>;

/// Returns whether `from` became `to` only because its parent was renamed.
fn moved_with_parent(old_paths: &OldPaths<'_>, from: &str, to: &str) -> bool {
    to.rsplit_once('/').is_some_and(|(parent, name)| {
        old_paths.get(parent).is_some_and(|old| from.rsplit_once('/') == Some((*old, name)))
    })
}

impl Draft<'_> {
    pub(super) fn folder_moves(&self) -> Vec<FolderMove> {
        let mut old_paths = self.renames_by_stamp();
        old_paths.extend(self.renames_by_identity());
        if old_paths.is_empty() {
            return Vec::new();
        }
        let extended = self.extended_folders(&old_paths);
        let mut moves = Vec::new();
        for (&to, &from) in &old_paths {
            let has_marker = self.view.folders[from].marker.is_some();
            let needs_marker =
                !has_marker && extended.contains(to) && !self.view.folders[to].is_remote;
            // The move of a folder includes the shares of its subfolders.
            if has_marker || needs_marker || !moved_with_parent(&old_paths, from, to) {
                moves.push(FolderMove { from: from.to_owned(), to: to.to_owned(), needs_marker });
            }
        }
        moves
    }

    /// Pairs each folder that is leaving the bucket with the new folder that is the same directory.
    fn renames_by_identity(&self) -> OldPaths<'_> {
        let mut leaving: BTreeMap<u64, &str> = BTreeMap::new();
        let mut arriving: Vec<(u64, &str)> = Vec::new();
        let is_object =
            |path: &str| self.view.files.get(path).is_some_and(|it| it.remote.is_some());
        for (path, state) in self.view.folders.iter().filter(|(_, state)| !state.is_paused) {
            let path = path.as_str();
            let returns = self.folders.get(path) == Some(&FolderAction::Create(Target::Local));
            if state.is_remote && !state.is_local && !returns {
                leaving.extend(state.base_id.map(|id| (id, path)));
            } else if (!state.is_remote || state.id == state.base_id)
                && !parents(path).chain([path]).any(is_object)
            {
                // An interrupted move has already recorded the directory under its new name.
                arriving.extend(state.id.map(|id| (id, path)));
            }
        }
        arriving.into_iter().filter_map(|(id, path)| Some((path, leaving.remove(&id)?))).collect()
    }

    /// Finds renamed folders with a marker where directories have no identity. Moving a file sets its
    /// change time, and renaming its folder does not, so an unchanged stamp proves the rename.
    fn renames_by_stamp(&self) -> OldPaths<'_> {
        let renames = self.files.iter().filter_map(|(path, action)| {
            let FileAction::Move { target: Target::Remote, from, base, .. } = action else {
                return None;
            };
            let (old, _) = from.rsplit_once('/')?;
            let (new, _) = path.rsplit_once('/')?;
            // A file system without an executable bit has no reliable change time either.
            let local = self.view.files[*path].local.filter(|file| file.executable.is_some())?;
            let is_removed =
                matches!(self.folders.get(old), Some(FolderAction::RemoveMarker { .. }))
                    && !self.view.folders[old].is_paused;
            (local.stamp == base.as_ref()?.local.stamp && is_removed).then_some((new, old))
        });
        renames.collect()
    }

    /// Returns the remote folders that get an object for another reason than their own rename.
    fn extended_folders(&self, old_paths: &OldPaths<'_>) -> BTreeSet<&str> {
        let mut extended = BTreeSet::new();
        for (&path, action) in &self.files {
            if let FileAction::Move { target: Target::Remote, from, .. } = action {
                extended.extend(parents(path).filter(|folder| {
                    let relative = old_paths.get(*folder).and_then(|old| from.strip_prefix(*old));
                    relative != path.strip_prefix(*folder)
                }));
            }
        }
        extended.extend(self.creations(Target::Remote).into_iter().flat_map(parents));
        extended
    }
}

impl RoundPlan {
    /// Returns the changes to the identities of the synced directories.
    pub(super) fn new_folder_ids(&self, view: &View) -> Vec<Record> {
        let tasks = self.files.iter().chain(self.installs.iter().flat_map(|(_, tasks)| tasks));
        let arriving = tasks.filter(|task| task.action.target() == Some(Target::Local));
        let created = self.folders.iter().filter(|it| it.1 == FolderAction::Create(Target::Local));
        let created: BTreeSet<&str> = arriving
            .flat_map(|it| parents(&it.path))
            .chain(created.map(|it| it.0.as_str()))
            .collect();
        let changed = view.folders.iter().filter(|(_, folder)| folder.id != folder.base_id);
        let records = changed.filter_map(|(path, folder)| match folder.id {
            Some(_) if folder.is_paused && folder.is_replaced() => None,
            // A running installation may be renaming this directory to a conflict copy.
            Some(_) if folder.is_paused && view.root_of(&format!("{path}/")).ends_with('/') => None,
            Some(id) => Some(Record::FolderId(path.clone(), id)),
            // A directory that the sync brings back is the same folder.
            None => created.contains(path.as_str()).then(|| Record::NoFolderId(path.clone())),
        });
        records.collect()
    }
}

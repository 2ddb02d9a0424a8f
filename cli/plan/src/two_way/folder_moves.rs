//! Recognises renamed folders, so that shares follow them in the bucket, and modes and ignored files
//! follow them on other computers.
//!
//! A share must not follow content that was only moved into another folder. The paths look the same
//! in both cases, so a local rename needs proof from the file system.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::target::parents;

use super::late_edits::Origin;
use super::ledger::{Ledger, Record};
use super::{Draft, FileAction, FileTask, FolderAction, RoundPlan, Target, View, below, subtree};
use crate::renames::{Likeness, Renames};

#[derive(Debug)]
pub struct FolderMove {
    pub from: String,
    pub to: String,
    /// Whether `from` must first get a marker. Unless a marker has moved, the cluster takes other
    /// writes to the new folder for a merge, which ends the folder's links.
    pub needs_marker: bool,
}

/// The rename of a local directory, with the moves that it amounts to.
#[derive(Clone, Debug)]
pub struct DirectoryMove {
    pub from: String,
    pub to: String,
    pub tasks: Vec<FileTask>,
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
            let needs_marker = !has_marker && extended.contains(to);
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
            } else if !state.is_remote && !parents(path).chain([path]).any(is_object) {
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
            Some(id) => Some(Record::FolderId(path.clone(), id)),
            // A directory that the sync brings back is the same folder.
            None => created.contains(path.as_str()).then(|| Record::NoFolderId(path.clone())),
        });
        records.collect()
    }
}

impl View {
    /// Finds the folders that were renamed in the bucket. Their objects move one by one, so this
    /// returns the paths of the renames that may not have ended.
    pub(super) fn find_directory_moves(&mut self, ledger: &Ledger) -> Vec<String> {
        // A new folder may have reused every old name, so replaced objects are a second choice.
        let old_names = [false, true].map(|is_replaced| -> Renames<'_> {
            let leaving = self.files.iter().filter(|(_, it)| {
                it.local.is_some()
                    && it.remote.is_some() == is_replaced
                    && it.has_changed(Target::Remote)
            });
            leaving
                .filter_map(|(path, it)| {
                    Some((Likeness::Content(it.base?.remote_cid), path.as_str()))
                })
                .collect()
        });
        let mut candidates: BTreeMap<(String, String), Vec<String>> = BTreeMap::new();
        for (new, file) in
            self.files.iter().filter(|(_, it)| it.local.is_none() && it.base.is_none())
        {
            let old = old_names
                .iter()
                .find_map(|it| it.closest(Likeness::Content(file.remote?.cid), new));
            let Some(old) = old else { continue };
            for from in parents(old) {
                if let Some(to) = new.strip_suffix(&old[from.len()..])
                    && self.folders.get(to).is_some_and(|it| !it.is_local && !it.has_base)
                {
                    let paths = candidates.entry((from.to_owned(), to.to_owned())).or_default();
                    paths.extend([old, new].map(str::to_owned));
                }
            }
        }
        // A repository changes only as a whole, even if a part of it turns up in a copy.
        let is_in_repository = |folder: &str| self.root_of(folder).ends_with('/');
        candidates.retain(|(from, to), _| !is_in_repository(from) && !is_in_repository(to));
        let mut unfinished = Vec::new();
        for ((from, to), paths) in candidates {
            if self.folders.get(&from).is_none_or(|it| it.is_remote) {
                self.separate_late_changes(ledger, &from, &to);
                unfinished.extend(paths.into_iter().chain([to]));
            } else if let Some(tasks) = self.moves_between(&from, &to) {
                let origins =
                    Vec::from_iter(tasks.iter().filter_map(|it| self.origin_after(it, &from, &to)));
                self.records.extend(origins);
                self.pause_subtree(&from);
                self.pause_subtree(&to);
                self.directory_moves.push(DirectoryMove { from, to, tasks });
            }
        }
        unfinished
    }

    /// Returns the record that makes an unsent file a late edit under its new name.
    fn origin_after(&self, task: &FileTask, from: &str, to: &str) -> Option<Record> {
        let old = task.paths().nth(1)?;
        let file = self.files.get(old).filter(|file| self.is_unsent(file))?;
        // A new file does not keep the origin of a neighbour that has only moved with the folder.
        let edit = self.late_edits.get(old).filter(|edit| {
            let moved = edit.origin.path.strip_prefix(from).map(|rest| format!("{to}{rest}"));
            file.base.is_some() || moved.is_none() || moved != edit.current_path
        });
        let origin = match edit {
            Some(edit) => Origin { is_approved: false, ..edit.origin.clone() },
            None => Origin::new(old, file.local_cid?, file.local?.id),
        };
        Some(Record::Origin(task.path.clone(), Some(origin)))
    }

    /// Whether no local file, and no other spelling, is in the way of a new path.
    pub(super) fn is_free_locally(&self, to: &str) -> bool {
        let folded: Vec<String> = parents(to).chain([to]).map(|it| self.folding.fold(it)).collect();
        let mut others = self.spellings.iter().filter(|it| !parents(to).any(|above| above == *it));
        !self.has_local_file_at_or_above(to)
            && !others.any(|other| folded.contains(&self.folding.fold(other)))
    }

    /// Returns `None` unless every file in `from` has its name in `to`, or is unsent and may follow.
    fn moves_between(&self, from: &str, to: &str) -> Option<Vec<FileTask>> {
        let takes_unsent = self.judges_late_edits;
        if !self.is_free_locally(to)
            || subtree(&self.folders, from)
                .any(|(_, it)| it.is_paused || !(it.has_base || takes_unsent))
            || subtree(&self.folders, to).any(|(_, it)| it.is_paused)
            || self.folders[to].refuses_move
        {
            return None;
        }
        let files = self.files.range(below(from)).filter(|(_, file)| file.local.is_some());
        let tasks = files.map(|(old, file)| {
            let path = format!("{to}{}", &old[from.len()..]);
            let state = self.files.get(&path).map(|it| **it).unwrap_or_default();
            let has_base_content =
                file.base.zip(state.remote).is_some_and(|(base, it)| base.remote_cid == it.cid);
            let base = match self.late_edits.get(old).and_then(|it| it.current_path.as_ref()) {
                _ if file.is_paused || state.is_paused => return None,
                Some(current) if *current == path => file.base_to_move(),
                Some(_) if file.base.is_none() => None,
                // An unversioned bucket has no record of the move.
                None if takes_unsent && has_base_content => file.base_to_move(),
                None if takes_unsent && self.is_unsent(file) => None,
                None if state.remote.is_some() && !self.is_unsent(file) => file.base_to_move(),
                Some(_) | None => return None,
            };
            let action =
                FileAction::Move { target: Target::Local, from: old.clone(), version: 0, base };
            Some(FileTask { path, action, state, similar: None })
        });
        tasks.collect()
    }
}

//! Keeps a share or link from passing to another file or directory that has taken its name.
//!
//! If the old item was renamed, the round treats its name as vacant, so that the item moves away with
//! its shares. Otherwise the shares end before anything is written under the name.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::target::parents;

use super::ledger::Ledger;
use super::{FileAction, FileState, FolderState, Target, View, below, subtree};
use crate::renames::{Likeness, Renames};

/// Whether an editor may have given a file the name `new` while it saved `old`.
pub(super) fn is_backup_name(old: &str, new: &str) -> bool {
    let [old, new] = [old, new].map(|path| path.rsplit('/').next().unwrap_or(path));
    let ending = new.strip_prefix(old).and_then(|rest| rest.chars().next());
    let is_numbered_extension = old.contains('.') && ending.is_some();
    is_numbered_extension
        || matches!(ending, Some('.' | '~'))
        || [".bak", ".old", ".tmp"].iter().any(|it| new.to_lowercase().ends_with(it))
}

impl View {
    pub(super) fn separate_reused_names(&mut self) {
        let mut hidden = BTreeSet::new();
        self.separate_folders(&mut hidden);
        self.separate_files(&mut hidden);
        self.find_files_moved_over_others();
        // What has moved to a vacated name keeps its old one until it can move in the bucket too.
        let is_hidden = |id: Option<u64>| id.is_some_and(|id| hidden.contains(&id));
        let files = self.files.iter().filter(|(_, it)| {
            it.local.is_none() && !it.is_vacated && is_hidden(it.base.and_then(|it| it.local.id))
        });
        let folders = self.folders.iter().filter(|(_, it)| !it.is_local && is_hidden(it.base_id));
        let paths: Vec<String> =
            files.map(|it| it.0).chain(folders.map(|it| it.0)).cloned().collect();
        paths.iter().for_each(|path| self.pause(path));
    }

    fn separate_folders(&mut self, hidden: &mut BTreeSet<u64>) {
        // Vacating a directory inside a repository would store a set that lacks its files.
        let replaced = self
            .folders
            .iter()
            .filter(|(path, it)| it.is_replaced() && !self.root_of(path).ends_with('/'));
        let replaced: BTreeSet<String> = replaced.map(|(path, _)| path.clone()).collect();
        let is_in_replaced = |path: &str| parents(path).any(|it| replaced.contains(it));
        // A move that has begun has already recorded the directory under its new name.
        let new_names: BTreeMap<u64, String> = self
            .folders
            .iter()
            .filter(|(path, _)| {
                !replaced.is_empty() && !replaced.contains(*path) && !is_in_replaced(path)
            })
            .filter(|(_, it)| !it.is_remote || it.base_id == it.id)
            .filter_map(|(path, it)| Some((it.id?, path.clone())))
            .collect();
        for path in replaced.iter().filter(|path| !is_in_replaced(path)) {
            let folder = self.folders[path];
            let new_name = folder.base_id.and_then(|id| new_names.get(&id));
            let objects = || self.files.range(below(path)).filter(|(_, it)| it.remote.is_some());
            let can_move = new_name
                .is_some_and(|new| subtree(&self.files, new).all(|(_, it)| !it.refuses_move))
                && (folder.marker.is_some() || objects().next().is_some())
                && objects().all(|(_, file)| self.vacated(file).is_some());
            self.revisited.extend(new_name.into_iter().chain([path]).cloned());
            if folder.is_paused || new_name.is_some_and(|new| self.folders[new].is_paused) {
                new_name.into_iter().chain([path]).for_each(|it| self.pause_subtree(it));
            } else if can_move {
                self.vacate_folder(path, hidden);
            } else {
                self.replaced.push(format!("{path}/"));
            }
        }
    }

    fn vacate_folder(&mut self, path: &str, hidden: &mut BTreeSet<u64>) {
        for (path, file) in Vec::from_iter(self.files.extract_if(below(path), |_, _| true)) {
            hidden.extend(file.local.and_then(|local| local.id));
            self.files.extend(self.vacated(&file).map(|file| (path, file)));
        }
        for (path, folder) in
            Vec::from_iter(subtree(&self.folders, path).map(|(path, it)| (path.clone(), *it)))
        {
            hidden.extend(folder.id.filter(|_| folder.id != folder.base_id));
            let has_base = folder.is_remote;
            self.folders.insert(
                path,
                FolderState { is_local: false, is_empty: false, id: None, has_base, ..folder },
            );
        }
    }

    fn separate_files(&mut self, hidden: &mut BTreeSet<u64>) {
        let replaced = self.files.iter().filter_map(|(path, file)| {
            let old = file.base?.local.id?;
            (file.remote.is_some() && file.local?.id? != old).then_some((old, path))
        });
        let replaced: BTreeMap<u64, &String> = replaced.collect();
        let renames = self.files.iter().filter_map(|(new, file)| {
            let old = *replaced.get(&file.local?.id?)?;
            let is_in_repository = self.root_of(old).ends_with('/');
            (!is_backup_name(old, new) && !is_in_repository).then(|| (old.clone(), new.clone()))
        });
        for (old, new) in Vec::from_iter(renames) {
            let [at_old, at_new] = [&old, &new].map(|path| *self.files[path]);
            let can_move = at_new.remote.is_none()
                && !at_new.refuses_move
                && !self.groups.contains_key(self.root_of(&old));
            if at_old.is_paused || at_new.is_paused {
                self.pause(&old);
                self.pause(&new);
            } else if let Some(vacated) = self.vacated(&at_old).filter(|_| can_move) {
                hidden.extend(at_old.local.and_then(|local| local.id));
                self.files.insert(old, vacated);
            } else {
                self.replaced.push(old);
            }
        }
    }

    /// Another synced file that takes a name is not a save, unless it was an editor's temporary file.
    fn find_files_moved_over_others(&mut self) {
        let old_names: BTreeMap<u64, &String> =
            self.files.iter().filter_map(|(path, it)| Some((it.base?.local.id?, path))).collect();
        let taken = self.files.iter().filter_map(|(path, file)| {
            let id = file.local?.id?;
            let is_replaced =
                file.base?.local.id? != id && file.remote.is_some() && !file.is_paused;
            let is_save = is_backup_name(path, old_names.get(&id)?);
            (is_replaced && !is_save && !self.root_of(path).ends_with('/')).then(|| path.clone())
        });
        let taken = Vec::from_iter(taken);
        self.replaced.extend(taken);
    }

    /// Looks for folders that may have been renamed in the bucket without a record, and returns their
    /// paths. Equal content is the only evidence, so this may delay work and end shares, but moves nothing.
    pub(super) fn suspect_renames(&mut self, ledger: &Ledger) -> Vec<String> {
        // A new folder may have reused every old name, so replaced objects are a second choice.
        let old_names = [false, true].map(|is_replaced| -> Renames<'_> {
            let leaving = self.files.iter().filter(|(path, it)| {
                it.local.is_some()
                    && it.remote.is_some() == is_replaced
                    && it.is_overtaken()
                    && !self.is_moving(path)
            });
            leaving
                .filter_map(|(path, it)| {
                    Some((Likeness::Content(it.base?.remote_cid), path.as_str()))
                })
                .collect()
        });
        let mut candidates: BTreeMap<(String, String), Vec<String>> = BTreeMap::new();
        let arriving = self.files.iter().filter(|(_, it)| it.local.is_none() && it.base.is_none());
        for (new, file) in arriving.filter(|(path, _)| !self.is_moving(path)) {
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
        let mut suspects = Vec::new();
        for ((from, to), paths) in candidates {
            if self.folders.get(&from).is_none_or(|it| it.is_remote) {
                self.separate_late_changes(ledger, &from, &to);
            } else {
                // The record follows the last file by a moment.
                suspects.push(from);
            }
            suspects.extend(paths.into_iter().chain([to]));
        }
        suspects
    }

    /// Ends the shares of a new remote folder at `from`, if this computer is about to send it changes
    /// that belong to the earlier folder, which was renamed to `to`. A late edit waits instead.
    pub(super) fn separate_late_changes(&mut self, ledger: &Ledger, from: &str, to: &str) {
        let moved = self.files.range(below(to)).filter_map(|(_, it)| Some(it.remote?.version));
        let Some(moved_at) = moved.min() else { return };
        let has_left = |file: &FileState| file.remote.is_none_or(|it| it.version > moved_at);
        let is_unsent = |file: &FileState| file.local.is_some() && file.has_changed(Target::Local);
        let mut synced = ledger.files.range(below(from));
        if !parents(to).any(|above| above == from)
            && self.folders.get(from).is_some_and(|it| it.marker.is_none_or(|at| at > moved_at))
            && synced.all(|(path, _)| self.files.get(path).is_some_and(|it| has_left(it)))
            && self
                .files
                .range(below(from))
                .any(|(path, it)| is_unsent(it) && !self.late_edits.contains_key(path))
        {
            self.replaced.push(format!("{from}/"));
        }
    }

    /// Returns the state without its local file, if the object would then leave its name.
    fn vacated(&self, file: &FileState) -> Option<Box<FileState>> {
        let file = FileState { local: None, local_cid: None, is_vacated: true, ..*file };
        (file.wanted(self.bugs) == Some(FileAction::Delete(Target::Remote))).then(|| Box::new(file))
    }
}

//! Recognises renames: a deletion and a copy in the same direction that concern the same file.

use std::collections::BTreeSet;

use cli_base::target::parents;
use protocol_base::Cid;

use super::base::Base;
use super::{Draft, FileAction, FileState, FileTask, Target, View};
use crate::renames::{Likeness, Renames};

/// The likenesses of a file, strongest first.
type Likenesses<'a> = [Option<Likeness<'a>>; 4];

/// How many of the [`Likenesses`] can justify a move. The others only delay a deletion.
const PROOFS: usize = 2;

fn name_of(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

fn likenesses(path: &str, id: Option<u64>, cid: Option<Cid>, size: u64) -> Likenesses<'_> {
    let name = Likeness::Name(name_of(path));
    [id.map(Likeness::Identity), cid.map(Likeness::Content), Some(name), Likeness::of_size(size)]
}

fn of_deletion<'a>(path: &'a str, state: &FileState, target: Target) -> Likenesses<'a> {
    state.base.map_or([None; 4], |base| match target {
        Target::Local => likenesses(path, None, Some(base.remote_cid), base.local.size),
        Target::Remote => likenesses(path, base.local.id, Some(base.local_cid), base.local.size),
    })
}

fn of_copy<'a>(path: &'a str, state: &FileState, target: Target) -> Likenesses<'a> {
    let id = state.local.and_then(|local| local.id);
    likenesses(path, id, state.cid_towards(target), state.size_towards(target))
}

impl View {
    /// Returns the identities of the directories whose folders the bucket has.
    pub(super) fn synced_folders(&self) -> BTreeSet<u64> {
        self.folders.values().filter(|it| it.is_remote).filter_map(|it| it.base_id).collect()
    }

    /// Whether a move enters a folder that the bucket has under some name, and so may be shared.
    pub(super) fn may_gain_readers(
        &self,
        from: &str,
        to: &str,
        synced_folders: &BTreeSet<u64>,
    ) -> bool {
        let above = |path| parents(path).filter_map(|it| self.folders.get_key_value(it));
        above(to).any(|(path, new)| {
            (new.is_remote || new.id.is_some_and(|id| synced_folders.contains(&id)))
                && !above(from)
                    .any(|(it, old)| it == path || (new.id.is_some() && old.base_id == new.id))
        })
    }
}

impl<'a> Draft<'a> {
    fn paths_with(&self, action: &FileAction) -> Vec<(&'a str, &'a FileState)> {
        let paths = self.files.iter().filter(|(_, other)| *other == action);
        paths.map(|(path, _)| (*path, &*self.view.files[*path])).collect()
    }

    /// Replaces the deletion and the copy of each proven rename with a move.
    pub(super) fn pair_moves(&mut self, target: Target) {
        let synced_folders = self.view.synced_folders();
        for rank in 0..PROOFS {
            let deletions = self.paths_with(&FileAction::Delete(target)).into_iter();
            let mut old_names: Renames<'_> = deletions
                .filter(|(_, state)| !state.refuses_move)
                .filter_map(|(path, state)| Some((of_deletion(path, state, target)[rank]?, path)))
                .collect();
            for (path, state) in self.paths_with(&FileAction::Copy(target)) {
                if state.exists(target) || state.refuses_move || self.obstructed.contains(path) {
                    continue;
                }
                let Some(likeness) = of_copy(path, state, target)[rank] else { continue };
                let Some(from) = old_names.closest(likeness, path) else { continue };
                let Some(base) = self.view.files[from].base else { continue };
                // A remote move takes the links along, so equal content is not enough. Where files
                // have no identity, the modification time stands in for it.
                let is_same_file = state
                    .local
                    .is_none_or(|it| it.id == base.local.id && it.modified == base.local.modified);
                let is_telling = base.local.size > 0 || name_of(from) == name_of(path);
                if matches!(likeness, Likeness::Content(_)) && !(is_same_file && is_telling) {
                    continue;
                }
                if self.pair(target, from, path, &synced_folders) {
                    old_names.take(likeness, path);
                }
            }
        }
    }

    /// Pairs the files that have the same name in a directory before and after its rename.
    pub(super) fn pair_by_directory(&mut self, needs_identity: bool) {
        let view = self.view;
        let synced_folders = view.synced_folders();
        let [copy, deletion] =
            [FileAction::Copy(Target::Remote), FileAction::Delete(Target::Remote)];
        let new = view.files.iter().filter(|(path, it)| {
            it.remote.is_none() && self.files.get(path.as_str()) == Some(&copy)
        });
        for (path, from) in view.former_paths(new.map(|(path, _)| path)) {
            let [Some((path, new)), Some((from, old))] =
                [path, from].map(|it| view.files.get_key_value(&it))
            else {
                continue;
            };
            let is_same_file = new.local.map(|it| it.id) == old.base.map(|it| it.local.id);
            if (is_same_file || !needs_identity)
                && self.files.get(from.as_str()) == Some(&deletion)
                && !(new.refuses_move
                    || old.refuses_move
                    || self.obstructed.contains(path.as_str()))
            {
                self.pair(Target::Remote, from, path, &synced_folders);
            }
        }
    }

    /// Replaces the deletion of `from` and the copy to `path` with a move, unless that could expose content.
    fn pair(
        &mut self,
        target: Target,
        from: &'a str,
        path: &'a str,
        synced_folders: &BTreeSet<u64>,
    ) -> bool {
        let (old, new) = (&self.view.files[from], &self.view.files[path]);
        // A symlink that is confined under its new name must not arrive there as a link.
        let base = old.base.filter(|base| base.is_symlink == new.is_symlink_towards(target));
        let Some(base) = base else { return false };
        // The old content would be readable at the new name until the edit follows.
        let is_edited = new.local_cid.is_some_and(|cid| cid != base.local_cid);
        if is_edited && self.view.may_gain_readers(from, path, synced_folders) {
            return false;
        }
        self.files.remove(from);
        if new.is_paused || old.is_paused {
            self.files.remove(path);
            self.plan.waiting.extend([from, path].map(str::to_owned));
        } else {
            // A local file that moves by its content becomes a copy of the new object.
            let version = new.remote.map_or(base.version, |object| object.version);
            let base = Some(Box::new(Base { version, ..base.unverified() }));
            let version = old.remote.map_or(0, |object| object.version);
            self.files
                .insert(path, FileAction::Move { target, from: from.to_owned(), version, base });
        }
        true
    }

    /// Keeps each file that may be the old name of another until that one is stored.
    pub(super) fn delay_deletions(&mut self, target: Target) {
        let deletions = self.paths_with(&FileAction::Delete(target));
        if deletions.is_empty() {
            return;
        }
        let mut new_names = Vec::new();
        for (path, state) in self.paths_with(&FileAction::Copy(target)) {
            // An obstructed copy may itself be waiting for the deletion.
            if !self.obstructed.contains(path) && state.size_towards(target) > 0 {
                let count = if state.exists(target) { PROOFS } else { usize::MAX };
                let all = of_copy(path, state, target).into_iter().take(count).flatten();
                new_names.extend(all.map(|likeness| (likeness, path)));
            }
        }
        let new_names = Renames::from_iter(new_names);
        for (path, state) in deletions.into_iter().filter(|(_, state)| !state.is_urgent) {
            let mut all = of_deletion(path, state, target).into_iter().flatten();
            if let Some(new_name) = all.find_map(|likeness| new_names.closest(likeness, path)) {
                self.files.remove(path);
                self.plan.deferred.push(FileTask {
                    path: path.to_owned(),
                    action: FileAction::Delete(target),
                    state: *state,
                    similar: None,
                });
                self.old_names.insert(new_name, path);
                self.plan.waiting.extend([path, new_name].map(str::to_owned));
            }
        }
    }
}

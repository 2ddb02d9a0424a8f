//! Recognises renames: a deletion and a copy in the same direction that concern the same file.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use protocol_base::Cid;
use protocol_base::limits::CHUNK_BYTES;

use super::{Draft, FileAction, FileState, FileTask, Target};

/// Something that an old name and a new name have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Likeness<'a> {
    Identity(u64),
    ContentAndName(Cid, &'a str),
    Content(Cid),
    Name(&'a str),
    Size(u64),
}

/// The likenesses of a file, strongest first.
type Likenesses<'a> = [Option<Likeness<'a>>; 5];

/// How many of the [`Likenesses`] prove a rename. A move takes the history and the share links
/// along, so the others only delay a deletion.
const PROOFS: usize = 3;

fn likenesses(path: &str, id: Option<u64>, cid: Option<Cid>, size: u64) -> Likenesses<'_> {
    let name = path.rsplit('/').next().unwrap_or(path);
    [
        id.map(Likeness::Identity),
        cid.map(|cid| Likeness::ContentAndName(cid, name)),
        cid.filter(|_| size > 0).map(Likeness::Content),
        Some(Likeness::Name(name)),
        (size > u64::from(CHUNK_BYTES)).then_some(Likeness::Size(size)),
    ]
}

fn of_deletion<'a>(path: &'a str, state: &FileState, target: Target) -> Likenesses<'a> {
    state.base.map_or([None; 5], |base| match target {
        Target::Local => likenesses(path, None, Some(base.remote_cid), base.local.size),
        Target::Remote => likenesses(path, base.local.id, Some(base.local_cid), base.local.size),
    })
}

fn of_copy<'a>(path: &'a str, state: &FileState, target: Target) -> Likenesses<'a> {
    let id = state.local.and_then(|local| local.id);
    likenesses(path, id, state.cid_towards(target), state.size_towards(target))
}

impl<'a> Draft<'a> {
    fn paths_with(&self, action: &FileAction) -> Vec<(&'a str, &'a FileState)> {
        let paths = self.files.iter().filter(|(_, other)| *other == action);
        paths.map(|(path, _)| (*path, &*self.view.files[*path])).collect()
    }

    /// Replaces the deletion and the copy of each proven rename with a move.
    pub(super) fn pair_moves(&mut self, target: Target) {
        for rank in 0..PROOFS {
            let mut old_names: BTreeMap<Likeness<'_>, VecDeque<_>> = BTreeMap::new();
            for (path, state) in self.paths_with(&FileAction::Delete(target)) {
                if let Some((likeness, base)) =
                    of_deletion(path, state, target)[rank].zip(state.base)
                {
                    old_names.entry(likeness).or_default().push_back((path, base));
                }
            }
            for (path, state) in self.paths_with(&FileAction::Copy(target)) {
                if state.exists(target) || state.refuses_move || self.obstructed.contains(path) {
                    continue;
                }
                let likeness = of_copy(path, state, target)[rank];
                let Some((from, base)) =
                    likeness.and_then(|it| old_names.get_mut(&it)?.pop_front())
                else {
                    continue;
                };
                self.files.remove(from);
                if state.is_paused || self.view.files[from].is_paused {
                    self.files.remove(path);
                    self.plan.waiting.extend([from, path].map(str::to_owned));
                } else {
                    let base = Box::new(base.unverified());
                    self.files
                        .insert(path, FileAction::Move { target, from: from.to_owned(), base });
                }
            }
        }
    }

    /// Returns the files to delete whose content gets no other name.
    pub(super) fn losses(&self, target: Target) -> Vec<String> {
        let copies = self.paths_with(&FileAction::Copy(target)).into_iter();
        let arriving: BTreeSet<Likeness<'_>> =
            copies.flat_map(|(path, state)| of_copy(path, state, target)).flatten().collect();
        let is_loss = |(path, state): &(&str, &FileState)| {
            let mut proofs = of_deletion(path, state, target).into_iter().take(PROOFS).flatten();
            !state.is_paused && !proofs.any(|proof| arriving.contains(&proof))
        };
        let deletions = self.paths_with(&FileAction::Delete(target)).into_iter();
        deletions.filter(is_loss).map(|(path, _)| path.to_owned()).collect()
    }

    /// Keeps each file that may be the old name of another until that one is stored.
    pub(super) fn delay_deletions(&mut self, target: Target) {
        let deletions = self.paths_with(&FileAction::Delete(target));
        if deletions.is_empty() {
            return;
        }
        let mut new_names = BTreeMap::new();
        for (path, state) in self.paths_with(&FileAction::Copy(target)) {
            // An obstructed copy may itself be waiting for the deletion.
            if !self.obstructed.contains(path) {
                let count = if state.exists(target) { PROOFS } else { usize::MAX };
                let all = of_copy(path, state, target).into_iter().take(count).flatten();
                new_names.extend(all.map(|likeness| (likeness, path)));
            }
        }
        for (path, state) in deletions {
            let mut all = of_deletion(path, state, target).into_iter().flatten();
            if let Some(new_name) = all.find_map(|likeness| new_names.get(&likeness)) {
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

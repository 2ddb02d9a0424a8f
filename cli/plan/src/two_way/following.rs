//! Makes an edit on one side follow a move on the other.
//!
//! The edited file only moves, together with its base. The next round then sees an ordinary edit, or
//! an ordinary conflict, under the new name.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::target::parents;

use super::base::Base;
use super::groups::MEMBER_SEAL;
use super::late_edits::Origin;
use super::ledger::{Ledger, Record};
use super::reused_names::is_backup_name;
use super::{Draft, FileAction, FileState, Notice, Reason, Target, View, below};

/// Whether a move takes a path into a hidden folder, as `note` to `.trash/note` does. Programs keep
/// their trash and backups there, where nobody would look for an edit. A folder's path ends in a slash.
pub fn enters_hidden_folder(from: &str, to: &str) -> bool {
    let hidden = |path| {
        let folders = str::split_inclusive(path, '/');
        folders.filter(|name| name.starts_with('.') && name.ends_with('/'))
    };
    hidden(to).any(|new| !hidden(from).any(|old| old == new))
}

impl FileState {
    /// Returns the base to take along in a move. It identifies the present local file, which a save
    /// may have replaced, so that the engine can tell whether the move has happened.
    pub(super) fn base_to_move(&self) -> Option<Box<Base>> {
        let mut base = self.base?.unverified();
        if let Some(local) = self.local {
            base.local.id = local.id;
            if local.id.is_none() {
                base.local.modified = local.modified;
            }
        }
        Some(Box::new(base))
    }
}

impl View {
    /// Pairs each late edit with its object, if one of the two has been renamed.
    pub(super) fn follow_files(&mut self, open: &BTreeSet<String>) {
        let mut paired = BTreeSet::new();
        for (path, edit) in self.late_edits.clone() {
            let Some(key) = edit.current_path.filter(|key| *key != path) else { continue };
            let Some(here) = self.files.get(&path).map(|file| **file) else { continue };
            let has_origin = |file: FileState| {
                let base = file.base.map(|it| (it.remote_cid, it.version));
                base == Some((edit.origin.cid, edit.origin.version))
            };
            let is_save = here.remote.is_some() && is_backup_name(&path, &key);
            let has_moved = has_origin(here) && here.is_overtaken() && !is_save;
            let there = self.counterpart(&path, &key).filter(|_| !paired.contains(&key));
            if there.is_some_and(has_origin)
                && self.is_free_remotely(&path)
                && !enters_hidden_folder(&key, &path)
            {
                paired.insert(key.clone());
                self.followed.insert(key, (path, Target::Remote));
            } else if let Some(there) = there.filter(|_| has_moved)
                && !self.folders.contains_key(&key)
                && self.is_free_locally(&key)
                && !enters_hidden_folder(&path, &key)
            {
                if open.contains(&path) {
                    self.hold(&path, Reason::Open);
                } else if !here.is_paused && !there.is_paused {
                    let origin = Origin { is_approved: false, ..edit.origin };
                    self.records.push(Record::Origin(key.clone(), Some(origin)));
                }
                paired.insert(key.clone());
                self.followed.insert(path, (key, Target::Local));
            } else if has_moved && !here.is_paused {
                self.leave_behind(path, key);
            }
        }
    }

    /// Returns the state at `key`, if its object and the local file at `path` can get one name.
    fn counterpart(&self, path: &str, key: &str) -> Option<FileState> {
        let [here, there] = [**self.files.get(path)?, **self.files.get(key)?];
        let can_pair = there.local.is_none()
            && there.wanted(self.bugs) == Some(FileAction::Copy(Target::Local))
            && [here, there].iter().all(|it| !it.refuses_move && !it.is_vacated)
            && [path, key].iter().all(|it| !self.groups.contains_key(self.root_of(it)));
        can_pair.then_some(there)
    }

    /// Keeps an edit under its name, although its file has moved to `key`. An object that has taken
    /// the name is another file, so without the base the two conflict even if it equals the base.
    fn leave_behind(&mut self, path: String, key: String) {
        if let Some(file) = self.files.get_mut(&path).filter(|it| it.remote.is_some()) {
            file.base = None;
        }
        // A group is reported once, when it is resolved.
        if !self.groups.contains_key(self.root_of(&path)) {
            self.notices.push(Notice::Stayed { path, moved_to: Some(key) });
        }
    }

    /// Whether no local file, and no other spelling, is in the way of a new path.
    pub(super) fn is_free_locally(&self, to: &str) -> bool {
        let folded: Vec<String> = parents(to).chain([to]).map(|it| self.folding.fold(it)).collect();
        let mut others = self.spellings.iter().filter(|it| !parents(to).any(|above| above == *it));
        !self.has_local_file_at_or_above(to)
            && !others.any(|other| folded.contains(&self.folding.fold(other)))
    }

    fn is_free_remotely(&self, path: &str) -> bool {
        let mut files = parents(path).chain([path]).filter_map(|it| self.files.get(it));
        !self.folders.contains_key(path)
            && files.all(|it| it.remote.is_none() && it.base.is_none() && !it.refuses_move)
    }

    /// Returns the new name of each directory that was renamed without gaining readers.
    fn renamed_directories(&self) -> BTreeMap<String, String> {
        let directories = self.directories_by_id();
        let synced_folders = self.synced_folders();
        let leaving = self.folders.iter().filter(|(_, it)| it.is_remote && !it.is_local);
        let renamed = leaving.filter_map(|(old, folder)| {
            let new = *directories.get(&folder.base_id?)?;
            let is_merge =
                self.folders[new].is_remote && self.folders[new].base_id != folder.base_id;
            // Unless it still has a synced file, the remote folder may be another of that name.
            let is_same = self.files.range(below(old)).any(|(path, file)| {
                (file.base.is_some() && !file.is_overtaken()) || self.followed.contains_key(path)
            });
            (is_same && !is_merge && !self.may_gain_readers(old, new, &synced_folders))
                .then(|| (old.clone(), new.to_owned()))
        });
        renamed.collect()
    }

    /// Takes the remaining remote changes in each locally renamed directory along: new files, and
    /// whole groups.
    pub(super) fn follow_directories(&mut self, ledger: &Ledger, is_listed: impl Fn(&str) -> bool) {
        let renamed = self.renamed_directories();
        let new_name = |path: &str| {
            let (old, new) = parents(path).filter_map(|it| renamed.get_key_value(it)).last()?;
            Some(format!("{new}{}", &path[old.len()..]))
        };
        let changed = self.files.iter().filter(|_| !renamed.is_empty()).filter(|(path, file)| {
            // An interrupted move leaves a group incomplete.
            file.wanted(self.bugs) == Some(FileAction::Copy(Target::Local))
                || self.groups.get(self.root_of(path)).is_some_and(|it| !it.is_complete)
        });
        let roots = BTreeSet::from_iter(changed.map(|(path, _)| self.root_of(path).to_owned()));
        let pairs = self.followed.iter().flat_map(|(from, (to, _))| [from, to]);
        let mut taken: BTreeSet<String> = pairs.cloned().collect();
        for root in roots.into_iter().filter(|root| !ledger.claims.contains_key(root)) {
            let new_root = new_name(&root).filter(|new| !enters_hidden_folder(&root, new));
            let Some(new_root) = new_root else { continue };
            let members =
                self.groups.get(&root).map_or(vec![root.clone()], |it| it.members.clone());
            let stored = members
                .into_iter()
                .filter(|it| self.files.get(it).is_some_and(|it| it.remote.is_some()));
            let moves: BTreeMap<String, String> =
                stored.map(|from| (format!("{new_root}{}", &from[root.len()..]), from)).collect();
            let can_move = moves.iter().all(|(to, from)| {
                let is_free =
                    is_listed(to) && !ledger.files.contains_key(to) && self.is_free_remotely(to);
                is_free
                    && !self.is_moving(to)
                    && !self.files[from].refuses_move
                    && !taken.contains(from)
                    && !taken.contains(to)
            });
            if can_move {
                taken.extend(moves.keys().cloned());
                self.move_together(&root, &new_root, moves);
            }
        }
    }

    /// Moves a file or a group in the bucket. `moves` has the old name of each new one.
    fn move_together(&mut self, root: &str, new_root: &str, moves: BTreeMap<String, String>) {
        // The next round compares the two sets, under one name.
        let groups = [root, new_root].map(|root| self.groups.remove(root));
        let members = Vec::from_iter(groups.into_iter().flatten().flat_map(|it| it.members));
        let is_paused = members.iter().any(|it| self.files.get(it).is_some_and(|it| it.is_paused));
        let moving: BTreeSet<&String> = moves.keys().chain(moves.values()).collect();
        members.iter().filter(|it| is_paused || !moving.contains(it)).for_each(|it| self.pause(it));
        for (to, from) in moves {
            self.files.entry(to.clone()).or_default().seal =
                (!members.is_empty()).then_some(MEMBER_SEAL);
            // A new remote subfolder leaves with its files, so it needs no directory at the old name.
            for path in parents(&from) {
                self.folders.entry(path.to_owned()).and_modify(|it| it.has_base |= !it.is_local);
            }
            self.followed.insert(from, (to, Target::Remote));
        }
    }
}

impl Draft<'_> {
    /// Plans the moves of [`View::followed`], in place of the copies to their new names.
    pub(super) fn follow(&mut self) {
        let view = self.view;
        for (from, (to, target)) in &view.followed {
            let file = &view.files[from];
            if file.is_paused || view.files[to].is_paused {
                self.files.remove(to.as_str());
                self.plan.waiting.extend([from, to].map(String::clone));
            } else {
                let version = file.remote.map_or(0, |object| object.version);
                let base = file.base_to_move();
                self.files.insert(
                    to,
                    FileAction::Move { target: *target, from: from.clone(), version, base },
                );
            }
        }
    }
}

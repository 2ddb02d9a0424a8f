//! Makes some paths of a round wait, while the rest goes on.

use std::collections::BTreeMap;
use std::ops::Range;

use cli_base::target::parents;
use serde::{Deserialize, Serialize};

use super::ledger::{Ledger, Record, Withheld};
use super::{FileAction, Target, View};

/// Why a path waits. A [`Target`] is the side that the sync would change. The ledger stores both by
/// position, so new variants go last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Reason {
    /// A program is writing to the file or to its group.
    Open,
    /// The bucket has only a part of the file's group.
    Incomplete,
    Deletions(Target),
    Rewrites(Target),
    /// The path was ignored until another computer or an upgrade changed the rules.
    Unignored,
    /// The file has no base, and equals an earlier version in the bucket.
    Outdated,
    /// A late edit would reach people who could not read its file.
    NewReaders,
    NoRoom(Target),
}

impl Reason {
    pub const fn needs_person(self) -> bool {
        !matches!(self, Self::Open | Self::Incomplete)
    }

    pub const fn is_deletion(self) -> bool {
        matches!(self, Self::Deletions(_))
    }

    pub const fn is_burst(self) -> bool {
        matches!(self, Self::Deletions(_) | Self::Rewrites(_))
    }
}

/// Returns the range of the paths in a folder.
pub fn below(folder: &str) -> Range<String> {
    format!("{folder}/")..format!("{folder}0")
}

/// Yields the entry of a path, and those below it.
pub fn subtree<'a, T>(
    map: &'a BTreeMap<String, T>,
    path: &str,
) -> impl Iterator<Item = (&'a String, &'a T)> + use<'a, T> {
    map.get_key_value(path).into_iter().chain(map.range(below(path)))
}

impl View {
    /// Leaves a path for a later round.
    pub fn pause(&mut self, path: &str) {
        if let Some(file) = self.files.get_mut(path) {
            file.is_paused = true;
        }
        if let Some(folder) = self.folders.get_mut(path) {
            folder.is_paused = true;
        }
        self.revisited.insert(path.to_owned());
    }

    pub(super) fn pause_subtree(&mut self, path: &str) {
        self.pause(path);
        self.files.range_mut(below(path)).for_each(|(_, file)| file.is_paused = true);
        self.folders.range_mut(below(path)).for_each(|(_, folder)| folder.is_paused = true);
    }

    /// Pauses a path for a reason that the user is told. The first reason stays.
    pub fn hold(&mut self, path: &str, reason: Reason) {
        self.pause(path);
        self.held.entry(path.to_owned()).or_insert(reason);
    }

    /// Holds the open files that the round would replace, move or delete.
    pub(super) fn hold_open_files<'a>(&mut self, open: impl IntoIterator<Item = &'a String>) {
        for path in open {
            let action = self.files.get(path).and_then(|file| file.wanted(self.bugs));
            let is_relabel = action == Some(FileAction::Relabel(Target::Local));
            if (action.and_then(|it| it.target()) == Some(Target::Local) && !is_relabel)
                || self.folders.get(path).is_some_and(|folder| folder.is_remote)
            {
                self.hold(path, Reason::Open);
            }
        }
    }

    /// Holds the local files that may not be uploaded without consent. Forgets a withheld path that
    /// has none, if `is_seen` says that the round has listed all of it.
    pub(super) fn hold_withheld(&mut self, ledger: &Ledger, is_seen: impl Fn(&str) -> bool) {
        for (root, why) in &ledger.withheld {
            let (reason, content) = match *why {
                Withheld::Unignored => (Reason::Unignored, None),
                Withheld::Outdated(cid) => (Reason::Outdated, Some(cid)),
            };
            let files = subtree(&self.files, root).filter(|(_, file)| {
                self.is_unsent(file)
                    && content.zip(file.local_cid).is_none_or(|(then, now)| then == now)
            });
            let folders = subtree(&self.folders, root)
                .filter(|(_, it)| content.is_none() && it.is_empty && !it.is_remote);
            let paths: Vec<String> =
                files.map(|it| it.0).chain(folders.map(|it| it.0)).cloned().collect();
            if !paths.is_empty() {
                self.revisited.insert(root.clone());
            } else if is_seen(root) {
                self.records.push(Record::Withheld(root.clone(), None));
            }
            paths.iter().for_each(|path| self.hold(path, reason));
        }
    }

    /// Whether the removal of a folder from one side must wait for held files. A burst of deletions
    /// keeps all of its folders, so that undoing it also brings back the empty ones.
    pub(super) fn keeps_folder(&self, path: &str, side: Target) -> bool {
        self.bursts.get(&Reason::Deletions(side)).is_some_and(|held| path.starts_with(held))
            || self.held.range(below(path)).next().is_some()
    }

    pub(super) fn has_local_file_at_or_above(&self, path: &str) -> bool {
        let mut files = parents(path).chain([path]).filter_map(|it| self.files.get(it));
        files.any(|file| file.local.is_some())
    }
}

//! Who changed a folder's files and when, and what undoes their changes.
//!
//! `read` rebuilds each key's changes from its records and versions. `rows` groups them, and `undo`
//! plans the way back. Those two read no state, so the model of the sync client runs them too.

mod read;
mod rows;
mod undo;

use std::collections::BTreeMap;

use protocol_base::{Cid, WallTime};

use crate::metadata::name::UserName;

pub use read::changes;
pub use rows::{Counts, Row};
pub use undo::{Undo, Verdict};

/// One change of a key's current version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The log index of its command. Both keys of a move have a change with this index.
    pub index: u64,
    pub at: WallTime,
    /// `None` if no record or version names the user any more.
    pub user: Option<UserName>,
    /// The content until then, if the key existed.
    pub before: Option<Cid>,
    /// The version that had that content, or zero.
    pub before_version: u64,
    pub after: Option<Cid>,
    /// Whether a move made the change, even if its other key lies outside the folder.
    pub is_move: bool,
}

/// The changes of each key in a folder, in the order of the log.
pub type Changes = BTreeMap<String, Vec<Change>>;

/// A change and its key.
type Entry<'a> = (&'a str, &'a Change);

/// A folder's changes, with the two halves of each move paired.
#[derive(Debug)]
pub struct Activity<'a> {
    files: &'a Changes,
    /// The old and the new key of each move within the folder, by log index.
    moves: BTreeMap<u64, (&'a str, &'a str)>,
}

impl<'a> Activity<'a> {
    #[must_use]
    pub fn new(files: &'a Changes) -> Self {
        let mut activity = Self { files, moves: BTreeMap::new() };
        let removals = activity.entries().filter(|(_, change)| change.after.is_none());
        let removed: BTreeMap<u64, &str> = removals.map(|(key, it)| (it.index, key)).collect();
        let arrivals = activity.entries().filter(|(_, change)| change.after.is_some());
        activity.moves = arrivals
            .filter_map(|(to, it)| Some((it.index, (*removed.get(&it.index)?, to))))
            .collect();
        activity
    }

    fn entries(&self) -> impl Iterator<Item = Entry<'a>> + use<'a> {
        self.files.iter().flat_map(|(key, all)| all.iter().map(move |it| (key.as_str(), it)))
    }

    /// Returns the new key, if the change is the first half of a move.
    fn destination(&self, change: &Change) -> Option<&'a str> {
        Some(self.moves.get(&change.index).filter(|_| change.after.is_none())?.1)
    }

    /// Returns the old key, if the change is the second half of a move.
    fn origin(&self, change: &Change) -> Option<&'a str> {
        Some(self.moves.get(&change.index).filter(|_| change.after.is_some())?.0)
    }

    /// Returns whether a change replaces or deletes content, as opposed to adding or moving it.
    fn destroys(&self, change: &Change) -> bool {
        change.before.is_some()
            && change.before != change.after
            && self.destination(change).is_none()
    }

    /// Follows a file from one of its key's changes through its moves, until it is deleted. A move
    /// appears once, with the new key.
    fn trail(&self, mut key: &'a str, mut from_index: u64) -> Vec<Entry<'a>> {
        let mut trail = Vec::new();
        loop {
            let all = &self.files[key];
            let Some(change) = all.get(all.partition_point(|it| it.index < from_index)) else {
                return trail;
            };
            from_index = change.index;
            if let Some(to) = self.destination(change) {
                key = to;
                continue;
            }
            trail.push((key, change));
            if change.after.is_none() {
                return trail;
            }
            from_index += 1;
        }
    }
}

//! The current version of every object in the mounted folder.
//!
//! The listing has two sources: the results of the mount's own changes, and reads from the cluster. A read that
//! overlaps a change of the same path may be older or newer than it. If they differ, the path is in *doubt*, and is read again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use super::{Entry, covers, parent};

/// The longest name that programs expect.
pub(crate) const NAME_BYTES_MAX: usize = 255;

#[derive(Debug, Default)]
pub(crate) struct Listing {
    entries: BTreeMap<String, Entry>,
    /// The paths that the mount has worked on during the latest read.
    touched: BTreeSet<String>,
    /// The latest result for each path that was read while the mount worked on it.
    doubts: BTreeMap<String, Option<Entry>>,
    /// For each folder, how often an item has appeared or disappeared since its marker last changed.
    name_changes: BTreeMap<String, u32>,
    /// Grows with every change.
    pub(crate) generation: u64,
}

/// The content of a folder.
#[derive(Debug, Default)]
pub(crate) struct Children {
    /// Whether each name is that of a folder.
    pub(crate) names: BTreeMap<String, bool>,
    /// A path that no name can reach.
    pub(crate) hidden: Option<String>,
}

impl Listing {
    pub(crate) const fn entries(&self) -> &BTreeMap<String, Entry> {
        &self.entries
    }

    pub(crate) fn get(&self, path: &str) -> Option<Entry> {
        self.entries.get(path).copied()
    }

    /// Yields a folder's marker and all objects in it.
    pub(crate) fn below<'a>(
        &'a self,
        folder: &'a str,
    ) -> impl Iterator<Item = (&'a String, &'a Entry)> {
        self.starting_at(folder).take_while(move |(path, _)| path.starts_with(folder))
    }

    fn starting_at(&self, path: &str) -> impl Iterator<Item = (&String, &Entry)> + use<'_> {
        self.entries.range::<str, _>((Bound::Included(path), Bound::Unbounded))
    }

    /// Cost: one lookup for each child.
    pub(crate) fn children(&self, folder: &str) -> Children {
        let (mut children, mut next) = (Children::default(), format!("{folder}\0"));
        while let Some((path, _)) = self.starting_at(&next).next()
            && let Some(rest) = path.strip_prefix(folder)
        {
            let subfolder = rest.split_once('/').map(|(name, _)| name);
            let name = subfolder.unwrap_or(rest);
            if matches!(name, "" | "." | "..") || name.len() > NAME_BYTES_MAX {
                children.hidden = Some(path.clone());
            } else if children.names.insert(name.to_owned(), subfolder.is_some()).is_some() {
                // A folder sorts after the file of its name, and hides it.
                children.hidden = Some(format!("{folder}{name}"));
            }
            // The digit follows the slash.
            next = format!("{folder}{name}{}", if subfolder.is_some() { '0' } else { '\0' });
        }
        children
    }

    /// Records the result of the mount's own request during the path's turn. A doubt stays, because it may be newer.
    pub(crate) fn set(&mut self, path: &str, entry: Option<Entry>) {
        let before = match entry {
            Some(entry) => self.entries.insert(path.to_owned(), entry),
            None => self.entries.remove(path),
        };
        if before != entry {
            self.generation += 1;
            self.name_changes.remove(path);
        }
        let folder = parent(path);
        if self.below(folder).next().is_none() {
            self.name_changes.remove(folder);
        } else if before.is_some() != entry.is_some() {
            let changes = self.name_changes.entry(folder.to_owned()).or_default();
            *changes = changes.wrapping_add(1);
        }
    }

    pub(crate) fn name_changes(&self, folder: &str) -> u32 {
        self.name_changes.get(folder).copied().unwrap_or(0)
    }

    /// Starts a read from the cluster, while the mount is working on the paths `busy`.
    pub(crate) fn begin_read(&mut self, busy: BTreeSet<String>) {
        self.touched = busy;
    }

    /// Notes that the mount starts to work on a path.
    pub(crate) fn touch(&mut self, path: &str) {
        self.touched.insert(path.to_owned());
    }

    /// Applies one result of the latest read.
    pub(crate) fn observe(&mut self, path: &str, entry: Option<Entry>) {
        if !covers(&self.touched, path) {
            self.set(path, entry);
            self.doubts.remove(path);
        } else {
            self.doubts.insert(path.to_owned(), entry);
        }
    }

    /// Applies a read of the whole folder.
    pub(crate) fn observe_all(&mut self, entries: BTreeMap<String, Entry>) {
        let is_first = self.generation == 0;
        let gone = self.entries.keys().filter(|path| !entries.contains_key(*path));
        for path in Vec::from_iter(gone.cloned()) {
            self.observe(&path, None);
        }
        for (path, entry) in entries {
            self.observe(&path, Some(entry));
        }
        if is_first {
            self.name_changes.clear();
        }
    }

    /// Returns the paths to read again. It leaves out those that are `busy`, whose results are still to come.
    pub(crate) fn doubts(&mut self, busy: &BTreeSet<String>) -> Vec<String> {
        self.doubts
            .retain(|path, read| covers(busy, path) || self.entries.get(path) != read.as_ref());
        self.doubts.keys().filter(|path| !covers(busy, path)).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::{Cid, Codec};

    use super::{Entry, Listing};
    use crate::state::Attributes;

    #[test]
    fn children_are_listed_once_and_a_path_without_a_name_is_reported() {
        let (cid, attributes) = (Cid::of(Codec::Raw, &[]), Attributes::default_for("file", 0));
        let entry = Entry {
            cid,
            size: 0,
            version: 1,
            written: 0,
            attributes,
            is_readable: true,
            symlink: None,
        };
        let mut listing = Listing::default();
        for path in
            ["", "a/", "a/b/c", "a/b/d", "a/b-c", "a/b0", "a/c", "a0", "d//e", "e/f", "e/f/g"]
        {
            listing.set(path, Some(entry));
        }
        for (folder, expected, hidden) in [
            ("", "a/ a0 d/ e/", None),
            ("a/", "b/ b-c b0 c", None),
            ("d/", "", Some("d//e")),
            ("e/", "f/", Some("e/f")),
        ] {
            let children = listing.children(folder);
            let names = children
                .names
                .iter()
                .map(|(name, is_folder)| name.clone() + if *is_folder { "/" } else { "" });
            assert_eq!(
                (Vec::from_iter(names).join(" ").as_str(), children.hidden.as_deref()),
                (expected, hidden)
            );
        }
    }
}

//! The inodes that the kernel knows, and those that have a draft.
//!
//! The kernel has one page cache per inode, so an open file never changes to another computer's content. That content
//! gets a new inode, which *supersedes* the open one.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::{Cid, Codec};

use super::{Attributes, Draft, Entry, LEAF_BYTES, Program, Unsent};

pub(crate) type Ino = u64;

const ROOT: Ino = 1;

#[derive(Debug, Default)]
pub(crate) struct Node {
    pub(crate) path: String,
    /// The version that the file shows, or the base of its draft.
    pub(crate) entry: Option<Entry>,
    pub(crate) draft: Option<Draft>,
    /// Whether this mount has deleted or replaced it. Its draft is then never sent.
    pub(crate) is_unlinked: bool,
    pub(crate) is_superseded: bool,
    /// It never changes, because the kernel fails an inode whose type does.
    pub(crate) is_symlink: bool,
    /// The references that the kernel holds.
    pub(crate) lookups: u64,
    pub(crate) handles: u32,
    pub(crate) writers: u32,
    /// The content that the kernel's page cache holds, apart from the draft.
    pub(crate) cached: Option<Cid>,
    /// Whether that cache may have the bytes of a failed write, because the kernel fills it before it asks.
    pub(crate) has_refused_pages: bool,
    /// The program that opened it for writing last.
    pub(crate) writer: Program,
    /// The program that wrote to it last, while it is open for writing.
    pub(crate) author: Option<Program>,
    /// The size up to which the quotas had room for its draft.
    pub(crate) allowed_size: u64,
    /// Whether that program has opened a version that is new to it, and has not read from it yet.
    pub(crate) is_unread: bool,
    /// Whether a program has cut the file short to write it anew, and has not closed or synced it since.
    pub(crate) is_rewriting: bool,
    /// The version that a program has committed while it keeps the file open, and when.
    pub(crate) interim: Option<(u64, i64)>,
}

impl Node {
    pub(crate) fn cid(&self) -> Option<Cid> {
        self.entry.map(|entry| entry.cid)
    }

    pub(crate) fn size(&self) -> u64 {
        self.draft.as_ref().map(|draft| draft.size).or(self.entry.map(|it| it.size)).unwrap_or(0)
    }

    pub(crate) fn attributes(&self) -> Attributes {
        let own = self.draft.as_ref().map(|draft| draft.attributes);
        own.or(self.entry.map(|it| it.attributes)).unwrap_or(Attributes::default_for(&self.path, 0))
    }

    /// Returns the draft, if it is to be sent.
    pub(crate) fn unsent(&self) -> Option<Unsent> {
        let draft = self.draft.clone().filter(|_| !self.is_unlinked)?;
        Some(Unsent { path: self.path.clone(), base: self.entry, draft, edit_of: None })
    }

    /// Returns whether its draft is sent leaf by leaf, instead of with the request that commits it.
    pub(crate) fn is_streamed(&self) -> bool {
        self.draft.as_ref().is_some_and(|draft| {
            let is_large = draft.size > LEAF_BYTES && draft.edit(self.entry).is_none();
            is_large
                && !self.is_unlinked
                && draft.held_base.is_none()
                && !draft.stream.has_lost_leaves()
        })
    }

    /// Keeps an unfinished rewrite from replacing the file.
    pub(crate) const fn cut_off(&mut self) {
        if let Some(draft) = &mut self.draft {
            draft.is_partial |= self.is_rewriting;
        }
    }

    /// Moves on to the current version of its path, unless that would change content that is in use. Returns whether
    /// the path still leads to this node.
    pub(crate) fn follow(&mut self, current: Option<Entry>) -> bool {
        let is_unused = self.handles == 0 && self.draft.is_none();
        let current = current.filter(|entry| entry.is_symlink_at(&self.path) == self.is_symlink);
        let follows = current.is_some_and(|it| is_unused || self.cid() == Some(it.cid));
        if follows {
            self.entry = current;
        }
        follows || self.draft.is_some()
    }
}

#[derive(Debug)]
pub(crate) struct Nodes {
    nodes: BTreeMap<Ino, Node>,
    /// The nodes that are not unlinked. At most one per path is not superseded.
    by_path: BTreeSet<(String, Ino)>,
}

impl Default for Nodes {
    fn default() -> Self {
        let root = Node { lookups: 1, ..Node::default() };
        Self { nodes: [(ROOT, root)].into(), by_path: [(String::new(), ROOT)].into() }
    }
}

impl Nodes {
    pub(crate) fn get(&self, ino: Ino) -> Option<&Node> {
        self.nodes.get(&ino)
    }

    pub(crate) fn get_mut(&mut self, ino: Ino) -> Option<&mut Node> {
        self.nodes.get_mut(&ino)
    }

    /// Returns the nodes of a file, or those of a folder and everything in it.
    pub(crate) fn at(&self, path: &str) -> Vec<Ino> {
        let is_folder = super::is_folder(path);
        let following = self.by_path.range((path.to_owned(), 0)..);
        let found =
            following.take_while(|(it, _)| it == path || (is_folder && it.starts_with(path)));
        found.map(|(_, ino)| *ino).collect()
    }

    /// Returns the node that a path leads to.
    pub(crate) fn current(&self, path: &str) -> Option<Ino> {
        let named = self.by_path.range((path.to_owned(), 0)..=(path.to_owned(), Ino::MAX));
        named.map(|(_, ino)| *ino).find(|ino| !self.nodes[ino].is_superseded)
    }

    /// Returns the paths in a folder that lead to a draft.
    pub(crate) fn drafts_in(&self, folder: &str) -> Vec<&str> {
        let nodes = self.at(folder).into_iter().map(|ino| &self.nodes[&ino]);
        let drafts = nodes.filter(|node| node.draft.is_some() && !node.is_superseded);
        drafts.map(|node| node.path.as_str()).collect()
    }

    /// Returns how much the other open files have grown since their last commits.
    pub(crate) fn growth_beside(&self, ino: Ino) -> u64 {
        let open = self
            .nodes
            .iter()
            .filter(|(other, it)| **other != ino && it.writers > 0 && !it.is_unlinked);
        open.map(|(_, node)| node.size().saturating_sub(node.entry.map_or(0, |base| base.size)))
            .sum()
    }

    /// Returns the number that a path has or would get. It is the same in every mount, because backup programs read a
    /// file again when its number changes.
    pub(crate) fn number_of(&self, path: &str) -> Ino {
        self.current(path).unwrap_or_else(|| {
            let hash = Cid::of(Codec::Raw, path.as_bytes());
            let bytes = hash.digest()[..8].iter();
            let mut ino = bytes.fold(0, |sum, byte| sum << 8 | Ino::from(*byte)) >> 2;
            while ino <= ROOT || self.nodes.contains_key(&ino) {
                ino += 1;
            }
            ino
        })
    }

    /// Adds a node, which supersedes the current one of its path.
    pub(crate) fn add(&mut self, node: Node) -> Ino {
        self.supersede(&node.path);
        let ino = self.number_of(&node.path);
        self.by_path.insert((node.path.clone(), ino));
        self.nodes.insert(ino, node);
        ino
    }

    fn supersede(&mut self, path: &str) {
        if let Some(node) = self.current(path).and_then(|ino| self.nodes.get_mut(&ino)) {
            node.is_superseded = true;
        }
    }

    pub(crate) fn set_path(&mut self, ino: Ino, path: String) {
        if self.nodes.get(&ino).is_some_and(|node| !node.is_superseded) {
            self.supersede(&path);
        }
        let Some(node) = self.nodes.get_mut(&ino) else { return };
        self.by_path.remove(&(std::mem::replace(&mut node.path, path.clone()), ino));
        self.by_path.insert((path, ino));
    }

    pub(crate) fn unlink(&mut self, ino: Ino) {
        if let Some(node) = self.nodes.get_mut(&ino) {
            node.is_unlinked = true;
            self.by_path.remove(&(node.path.clone(), ino));
        }
    }

    /// Removes and returns a node, if nothing needs it any longer.
    pub(crate) fn collect(&mut self, ino: Ino) -> Option<Node> {
        let node = self.nodes.get(&ino)?;
        let is_unsent = node.draft.is_some() && !node.is_unlinked;
        if ino == ROOT || node.lookups > 0 || node.handles > 0 || is_unsent {
            return None;
        }
        self.unlink(ino);
        self.nodes.remove(&ino)
    }
}

//! Builds, lists and searches UnixFS directories.
//!
//! A directory too large for one block is sharded as a HAMT. Entry names are untrusted, and any
//! that could escape a target directory is rejected. Subdirectories are not followed.
//!
//! Source: the UnixFS specification, profile `unixfs-v1-2025` (IPIP-0499).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::error::{DagError, malformed};
use super::file::{Block, Root};
use super::hamt::{self, HamtPath, Shard};
use super::pb::{Link, Node, versioned_links};
use super::unixfs::{NodeKind, UnixFs};
use crate::cid::{Cid, Codec, VersionedCid};
use crate::limits::DIRECTORY_BYTES_MAX;

/// Characters of an invalid name to include in an error.
const NAME_CHARS_SHOWN: usize = 80;

/// An entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// The entry's name. It is never empty, `.` or `..`, and never contains `/` or NUL.
    pub name: String,
    /// Root of the file or directory.
    pub cid: Cid,
    /// Total block bytes, as in [`Root::dag_bytes`]. Unverified when read from a block.
    pub dag_bytes: u64,
}

/// The contents of one directory block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DirNode {
    /// The entries in this block.
    pub entries: Vec<Entry>,
    /// Child shards with further entries. Only a HAMT has them.
    pub shards: Vec<Cid>,
}

/// Builds a directory from `entries` in any order, and appends its blocks to `out` with the root
/// last.
///
/// Cost: O(entries · log entries), and SHA-256 over about 60 bytes per entry.
///
/// # Errors
/// [`DagError::NameInvalid`] or [`DagError::NameTwice`], before anything is appended.
/// [`DagError::Malformed`] if two names have the same hash.
pub fn build(mut entries: Vec<Entry>, out: &mut Vec<Block>) -> Result<Root, DagError> {
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    for entry in &entries {
        check_name(&entry.name)?;
    }
    if let Some(pair) = entries.windows(2).find(|pair| pair[0].name == pair[1].name) {
        return Err(DagError::NameTwice { name: shown(&pair[0].name) });
    }
    let below: u64 = entries.iter().map(|entry| entry.dag_bytes).sum();
    let link = |entry: &Entry| Link {
        cid: entry.cid,
        name: Bytes::copy_from_slice(entry.name.as_bytes()),
        dag_bytes: entry.dag_bytes,
    };
    let data = Some(UnixFs::new(NodeKind::Directory).encode());
    let flat = Node { links: entries.iter().map(link).collect(), data };
    if flat.encoded_len() > DIRECTORY_BYTES_MAX {
        return hamt::build(&entries, out);
    }
    let block = Block::of_node(&flat);
    let root = Root { cid: block.cid, size: 0, dag_bytes: below + block.bytes.len() as u64 };
    out.push(block);
    Ok(root)
}

/// The directories of a tree that is being built, by their paths from its root.
#[derive(Debug, Default)]
pub struct Tree(BTreeMap<String, Vec<Entry>>);

impl Tree {
    /// Adds a file, a symlink or a finished directory. Its parents are implied.
    pub fn add(&mut self, path: &str, root: Root) {
        let (parent, name) = split_path(path);
        let entry = Entry { name: name.to_owned(), cid: root.cid, dag_bytes: root.dag_bytes };
        self.0.entry(parent.to_owned()).or_default().push(entry);
    }

    /// Adds a directory, which may stay empty.
    pub fn add_directory(&mut self, path: &str) {
        self.0.entry(path.to_owned()).or_default();
    }

    /// Builds every directory, and appends their blocks to `out` with the root last.
    ///
    /// # Errors
    /// The path of the directory that [`build`] refused, and why.
    pub fn build(mut self, out: &mut Vec<Block>) -> Result<Root, (String, DagError)> {
        // A directory sorts after its parent.
        loop {
            let (path, entries) = self.0.pop_last().unwrap_or_default();
            let root = build(entries, out).map_err(|error| (path.clone(), error))?;
            if path.is_empty() {
                return Ok(root);
            }
            self.add(&path, root);
        }
    }
}

/// Returns the parent and the name. A leading slash stays in the name, which makes it invalid.
fn split_path(path: &str) -> (&str, &str) {
    path.rsplit_once('/').filter(|(parent, _)| !parent.is_empty()).unwrap_or(("", path))
}

/// Decodes one directory block. [`Listing`] reads a whole directory.
///
/// Names are unique within a block, but a malicious DAG can repeat one across shards. Cost:
/// O(bytes).
///
/// # Errors
/// [`DagError::NotADirectory`], or another error if the block or a name is invalid.
pub fn parse_node(block: &Bytes) -> Result<DirNode, DagError> {
    match DirectoryBlock::of(block)? {
        DirectoryBlock::Flat(entries) => Ok(DirNode { entries, shards: Vec::new() }),
        DirectoryBlock::Shard(shard) => {
            let entries = shard.entries.into_iter().map(|(_, entry)| entry).collect();
            let shards = shard.shards.into_iter().map(|(_, cid)| cid).collect();
            Ok(DirNode { entries, shards })
        }
    }
}

enum DirectoryBlock {
    Flat(Vec<Entry>),
    Shard(Shard),
}

impl DirectoryBlock {
    fn of(block: &Bytes) -> Result<Self, DagError> {
        let node = Node::decode(block, usize::MAX)?;
        let message = node.data.ok_or(DagError::NotADirectory)?;
        let unixfs = UnixFs::decode(&message)?;
        match unixfs.kind {
            NodeKind::HamtShard => Shard::read(&node.links, &unixfs).map(Self::Shard),
            NodeKind::Directory => {
                let entries = node.links.iter().map(|link| entry_of(link, &link.name));
                let entries: Vec<Entry> = entries.collect::<Result<_, _>>()?;
                let mut names = BTreeSet::new();
                if let Some(twice) = entries.iter().find(|entry| !names.insert(&entry.name)) {
                    return Err(DagError::NameTwice { name: shown(&twice.name) });
                }
                Ok(Self::Flat(entries))
            }
            NodeKind::Raw | NodeKind::File | NodeKind::Metadata | NodeKind::Symlink => {
                Err(DagError::NotADirectory)
            }
        }
    }
}

/// Lists a directory from blocks that the caller fetches. It cannot continue after an error.
///
/// It checks that each entry is in the shard that its hash selects. No name can therefore occur
/// twice, and a few blocks cannot expand into an endless directory.
#[derive(Debug)]
pub struct Listing {
    /// Shards not yet requested. The deepest is taken first, which keeps the list short.
    known: Vec<Cid>,
    /// Shards not yet supplied, with their positions in the HAMT.
    missing: BTreeMap<Cid, HamtPath>,
}

impl Listing {
    /// Starts a listing at `root`.
    #[must_use]
    pub fn new(root: Cid) -> Self {
        Self { known: vec![root], missing: BTreeMap::from([(root, HamtPath::default())]) }
    }

    /// Returns the next block to fetch, or `None` until more blocks are supplied.
    pub fn next_wanted(&mut self) -> Option<Cid> {
        self.known.pop()
    }

    /// Supplies the verified bytes of a requested block, in any order, and returns its entries.
    /// Other blocks are ignored.
    ///
    /// # Errors
    /// As [`parse_node`], or [`DagError::Malformed`] if an entry is in the wrong shard.
    pub fn supply(&mut self, cid: Cid, bytes: &Bytes) -> Result<Vec<Entry>, DagError> {
        let Some(path) = self.missing.remove(&cid) else { return Ok(Vec::new()) };
        if cid.codec() == Codec::Raw {
            return Err(DagError::NotADirectory);
        }
        let shard = match DirectoryBlock::of(bytes)? {
            DirectoryBlock::Flat(entries) if path == HamtPath::default() => return Ok(entries),
            DirectoryBlock::Flat(_) => {
                return Err(malformed("expected a directory shard, found a directory"));
            }
            DirectoryBlock::Shard(shard) => shard,
        };
        path.check(&shard)?;
        for (slot, cid) in shard.shards.iter().rev() {
            // A shard at two positions must be wrong in one of them.
            if self.missing.insert(*cid, path.below(&shard, *slot)).is_some() {
                return Err(malformed("a directory shard is linked twice"));
            }
            self.known.push(*cid);
        }
        Ok(shard.entries.into_iter().map(|(_, entry)| entry).collect())
    }

    /// Returns whether all entries have been returned.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.missing.is_empty()
    }
}

/// The result of searching one block of a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LookupStep {
    /// The entry's CID.
    Found(VersionedCid),
    /// The shard to search next.
    Shard(VersionedCid),
    /// The directory has no such entry.
    Missing,
}

/// Finds one name in a directory. In a HAMT, it needs only the shards on the path to that name.
#[derive(Debug)]
pub struct Lookup<'a> {
    name: &'a str,
    path: HamtPath,
}

impl<'a> Lookup<'a> {
    /// Returns a lookup that expects the directory's root block first.
    #[must_use]
    pub fn new(name: &'a str) -> Self {
        Self { name, path: HamtPath::default() }
    }

    /// Searches the verified root block, or the shard that the previous step returned.
    pub fn step(&mut self, cid: Cid, block: &Bytes) -> Result<LookupStep, DagError> {
        if cid.codec() == Codec::Raw {
            return Err(DagError::NotADirectory);
        }
        let (entries, shard) = match DirectoryBlock::of(block)? {
            DirectoryBlock::Flat(entries) if self.path == HamtPath::default() => (entries, None),
            DirectoryBlock::Flat(_) => {
                return Err(malformed("expected a directory shard, found a directory"));
            }
            DirectoryBlock::Shard(shard) => {
                self.path.check(&shard)?;
                let slot = self.path.slot_for(&shard, self.name);
                self.path = self.path.below(&shard, slot);
                let next = shard.shards.iter().find(|(at, _)| *at == slot).map(|(_, cid)| *cid);
                (shard.entries.into_iter().map(|(_, entry)| entry).collect(), next)
            }
        };
        let links = versioned_links(cid, block)?;
        let link_to = |cid: Cid| links.iter().copied().find(|link| link.cid() == cid);
        let entry = entries.iter().find(|entry| entry.name == self.name);
        let found = entry.and_then(|entry| link_to(entry.cid)).map(LookupStep::Found);
        Ok(found.or(shard.and_then(link_to).map(LookupStep::Shard)).unwrap_or(LookupStep::Missing))
    }
}

/// Converts a link to an entry called `name`, validating the name.
pub(super) fn entry_of(link: &Link, name: &[u8]) -> Result<Entry, DagError> {
    let name = core::str::from_utf8(name).map_err(|_| malformed("a name that is not UTF-8"))?;
    check_name(name)?;
    Ok(Entry { name: name.to_owned(), cid: link.cid, dag_bytes: link.dag_bytes })
}

fn check_name(name: &str) -> Result<(), DagError> {
    if matches!(name, "" | "." | "..") || name.contains(['/', '\0']) {
        return Err(DagError::NameInvalid { name: shown(name) });
    }
    Ok(())
}

fn shown(name: &str) -> String {
    name.chars().take(NAME_CHARS_SHOWN).collect()
}

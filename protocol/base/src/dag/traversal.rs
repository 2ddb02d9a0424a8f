//! Depth-first traversal of a DAG, in the order in which a CAR lists its blocks.
//!
//! The caller fetches the blocks that [`Traversal::next_wanted`] names, several at a time, and takes
//! them back in order from [`Traversal::next_block`].

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::directory;
use super::error::{DagError, malformed};
use super::file_node::FileNode;
use super::pb::versioned_links;
use crate::cid::{Cid, VersionedCid};
use crate::limits::{
    AUDIT_DEPTH_MAX, AUDIT_LINKS_MAX, TRAVERSAL_AHEAD_BLOCKS, TRAVERSAL_PARKED_BYTES_MAX,
    TRAVERSAL_SEEN_MAX,
};

/// Which descendants of a block a traversal includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    /// Only the block itself, without descendants.
    Block,
    /// The shards of a directory, without the content of its entries.
    Shards,
    /// The blocks that hold the bytes `start..end` of a file.
    Bytes {
        /// The first byte.
        start: u64,
        /// The byte after the last.
        end: u64,
    },
    /// All descendants of the block.
    All,
}

#[derive(Clone, Copy, Debug)]
struct Visit {
    cid: VersionedCid,
    selection: Selection,
    /// The number of ancestors.
    depth: usize,
}

/// A traversal in progress. It cannot continue after an error.
#[derive(Debug)]
pub struct Traversal {
    /// The blocks still to visit. The next visit is last.
    pending: Vec<Visit>,
    /// The path to the latest block. The ancestors of every pending visit are a prefix of it.
    path: Vec<Cid>,
    requested: BTreeSet<Cid>,
    fetched: BTreeMap<Cid, Bytes>,
    /// Returned blocks, and whether all their descendants were selected. Empty if duplicates are kept.
    seen: BTreeMap<Cid, bool>,
    keeps_duplicates: bool,
}

impl Traversal {
    /// Returns a traversal that yields the blocks of `prefix`, then `root` and its selected
    /// descendants. Without `keeps_duplicates`, it does not repeat any of its first
    /// [`TRAVERSAL_SEEN_MAX`] distinct blocks.
    #[must_use]
    pub fn new(
        prefix: &[VersionedCid],
        root: VersionedCid,
        selection: Selection,
        keeps_duplicates: bool,
    ) -> Self {
        let alone = |cid: &VersionedCid| Visit { cid: *cid, selection: Selection::Block, depth: 0 };
        let mut pending = vec![Visit { cid: root, selection, depth: 0 }];
        pending.extend(prefix.iter().rev().map(alone));
        Self {
            pending,
            path: Vec::new(),
            requested: BTreeSet::new(),
            fetched: BTreeMap::new(),
            seen: BTreeMap::new(),
            keeps_duplicates,
        }
    }

    /// Returns a block to fetch and its ancestors from the root down, or `None` if the read-ahead
    /// window is full.
    pub fn next_wanted(&mut self) -> Option<(Cid, Vec<Cid>)> {
        if self.requested.len() >= TRAVERSAL_AHEAD_BLOCKS {
            return None;
        }
        let visit = *self.window().iter().rev().find(|visit| {
            let cid = visit.cid.cid();
            !self.is_done(&cid)
                && !self.requested.contains(&cid)
                && !self.fetched.contains_key(&cid)
        })?;
        self.requested.insert(visit.cid.cid());
        Some((visit.cid.cid(), self.path[..visit.depth].to_vec()))
    }

    /// Supplies the verified bytes of a wanted block.
    pub fn supply(&mut self, cid: Cid, block: Bytes) {
        self.requested.remove(&cid);
        self.fetched.insert(cid, block);
        // Descending moves blocks that were read ahead out of the window. Too many of those are
        // dropped, and fetched again in their turn.
        let window: BTreeSet<Cid> = self.window().iter().map(|visit| visit.cid.cid()).collect();
        let parked = self.fetched.iter().filter(|(cid, _)| !window.contains(*cid));
        if parked.map(|(_, block)| block.len()).sum::<usize>() > TRAVERSAL_PARKED_BYTES_MAX {
            self.fetched.retain(|cid, _| window.contains(cid));
        }
    }

    /// Returns the next block in order, or `None` if it was not supplied yet or there is none.
    ///
    /// # Errors
    /// [`DagError`] if a block is malformed, or the DAG is too deep.
    pub fn next_block(&mut self) -> Result<Option<(VersionedCid, Bytes)>, DagError> {
        while let Some(visit) = self.pending.last().copied() {
            let cid = visit.cid.cid();
            if self.is_done(&cid) {
                self.pending.pop();
                continue;
            }
            let Some(block) = self.fetched.remove(&cid) else { break };
            self.pending.pop();
            self.expand(visit, &block)?;
            let is_repeat = self.seen.contains_key(&cid);
            if !self.keeps_duplicates && (is_repeat || self.seen.len() < TRAVERSAL_SEEN_MAX) {
                self.seen.insert(cid, !matches!(visit.selection, Selection::Bytes { .. }));
            }
            if !is_repeat {
                return Ok(Some((visit.cid, block)));
            }
        }
        Ok(None)
    }

    /// Returns whether every block was returned.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.pending.is_empty()
    }

    fn window(&self) -> &[Visit] {
        &self.pending[self.pending.len().saturating_sub(TRAVERSAL_AHEAD_BLOCKS)..]
    }

    fn is_done(&self, cid: &Cid) -> bool {
        self.seen.get(cid) == Some(&true)
    }

    fn expand(&mut self, visit: Visit, block: &Bytes) -> Result<(), DagError> {
        let children = select(visit.cid.cid(), block, visit.selection)?;
        if visit.depth > AUDIT_DEPTH_MAX || self.pending.len() + children.len() > AUDIT_LINKS_MAX {
            return Err(malformed("the DAG exceeds the depth limit"));
        }
        self.path.truncate(visit.depth);
        self.path.push(visit.cid.cid());
        let depth = visit.depth + 1;
        let visits = children.into_iter().map(|(cid, selection)| Visit { cid, selection, depth });
        self.pending.extend(visits.rev());
        Ok(())
    }
}

/// Returns the selected children of a block, each with the selection that applies below it.
fn select(
    cid: Cid,
    block: &Bytes,
    selection: Selection,
) -> Result<Vec<(VersionedCid, Selection)>, DagError> {
    let links = versioned_links(cid, block)?;
    if links.is_empty() {
        return Ok(Vec::new());
    }
    let links = links.into_iter();
    Ok(match selection {
        Selection::Block => Vec::new(),
        Selection::All => links.map(|link| (link, selection)).collect(),
        Selection::Shards => {
            let shards: BTreeSet<Cid> = directory::parse_node(block)?.shards.into_iter().collect();
            links
                .filter(|link| shards.contains(&link.cid()))
                .map(|link| (link, selection))
                .collect()
        }
        Selection::Bytes { start, end } => {
            let node = FileNode::decode(block)?;
            let mut selected = Vec::new();
            let mut offset = node.data.len() as u64;
            for (link, child) in links.zip(&node.children) {
                let size = child.file_bytes;
                let start = start.saturating_sub(offset);
                let end = end.saturating_sub(offset);
                if start < end.min(size) {
                    let is_whole = start == 0 && end >= size;
                    let part = Selection::Bytes { start, end };
                    selected.push((link, if is_whole { Selection::All } else { part }));
                }
                offset += size;
            }
            selected
        }
    })
}

/// A link takes at least this many bytes in a block: a CIDv0 and two field headers.
const LINK_BYTES_MIN: u64 = 38;

/// Returns the children of a dag-pb block, each with whether it may have children of its own. The
/// declared sizes identify dag-pb leaves, so that listing a file's blocks does not read its data.
pub fn child_blocks(cid: Cid, block: &Bytes) -> Result<Vec<(Cid, bool)>, DagError> {
    let is_node = |cid: Cid| cid.codec() == crate::Codec::DagPb;
    let Ok(file) = FileNode::decode(block) else {
        let links = versioned_links(cid, block)?;
        return Ok(links.iter().map(|link| (link.cid(), is_node(link.cid()))).collect());
    };
    let children = file.children.iter().map(|child| {
        let overhead = child.dag_bytes.saturating_sub(child.file_bytes);
        (child.cid, is_node(child.cid) && !(1..LINK_BYTES_MIN).contains(&overhead))
    });
    Ok(children.collect())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;

    use super::{Selection, Traversal, child_blocks};
    use crate::cid::{Cid, Codec};
    use crate::dag::directory::{self, Entry, Lookup, LookupStep};
    use crate::dag::pb::{Link, Node};
    use crate::dag::unixfs::{NodeKind, UnixFs};

    #[derive(Default)]
    struct Blocks(BTreeMap<Cid, Bytes>);

    impl Blocks {
        fn add(&mut self, codec: Codec, block: Bytes) -> Cid {
            let cid = Cid::of(codec, &block);
            self.0.insert(cid, block);
            cid
        }

        fn file(&mut self, children: &[Cid], size: u64, dag_bytes: u64) -> Cid {
            let block_sizes = vec![size; children.len()];
            let data = Some(UnixFs { block_sizes, ..UnixFs::new(NodeKind::File) }.encode());
            let link = |cid: &Cid| Link { cid: *cid, name: Bytes::new(), dag_bytes };
            self.add(
                Codec::DagPb,
                Node { links: children.iter().map(link).collect(), data }.encode(),
            )
        }

        /// Supplies the latest request first.
        fn traverse(&self, root: Cid, selection: Selection, duplicates: bool) -> Vec<Cid> {
            let mut traversal = Traversal::new(&[], root.into(), selection, duplicates);
            let mut order = Vec::new();
            let mut wanted = Vec::new();
            loop {
                while let Some((cid, _)) = traversal.next_block().unwrap() {
                    order.push(cid.cid());
                }
                if traversal.is_finished() {
                    return order;
                }
                wanted.extend(core::iter::from_fn(|| traversal.next_wanted()));
                let (cid, ancestors) = wanted.pop().unwrap();
                let path = [&ancestors[..], &[cid]].concat();
                assert_eq!(path[0], root);
                for pair in path.windows(2) {
                    let children = child_blocks(pair[0], &self.0[&pair[0]]).unwrap();
                    assert!(children.iter().any(|(child, _)| *child == pair[1]));
                }
                traversal.supply(cid, self.0[&cid].clone());
            }
        }
    }

    #[test]
    fn ranges_and_duplicates_select_the_minimal_blocks_in_order() {
        let mut blocks = Blocks::default();
        let [a, b] = ["aa", "bb"].map(|text| blocks.add(Codec::Raw, text.into()));
        let pair = blocks.file(&[a, b], 2, 2);
        let root = blocks.file(&[pair, pair], 4, 100);
        let bytes = |start, end| Selection::Bytes { start, end };
        assert_eq!(blocks.traverse(root, Selection::All, true), [root, pair, a, b, pair, a, b]);
        assert_eq!(blocks.traverse(root, Selection::All, false), [root, pair, a, b]);
        assert_eq!(blocks.traverse(root, Selection::Block, false), [root]);
        assert_eq!(blocks.traverse(root, bytes(6, 7), false), [root, pair, b]);
        // The shared node is needed for two different parts of the range.
        assert_eq!(blocks.traverse(root, bytes(3, 5), false), [root, pair, b, a]);
        assert_eq!(blocks.traverse(root, bytes(3, 5), true), [root, pair, b, pair, a]);
    }

    #[test]
    fn blocks_that_were_read_ahead_and_dropped_are_fetched_again() {
        let mut blocks = Blocks::default();
        let large: Vec<Cid> =
            (0..7).map(|byte| blocks.add(Codec::Raw, vec![byte; 2 << 20].into())).collect();
        let small: Vec<Cid> =
            (0..20).map(|byte| blocks.add(Codec::Raw, vec![byte].into())).collect();
        let first = blocks.file(&small, 1, 1);
        let root = blocks.file(&[&[first], &large[..]].concat(), 1, 1);
        let expected = [&[root, first], &small[..], &large[..]].concat();
        assert_eq!(blocks.traverse(root, Selection::All, false), expected);
    }

    #[test]
    fn dag_pb_leaves_are_recognised_by_their_declared_sizes() {
        let mut blocks = Blocks::default();
        let child = Cid::of(Codec::DagPb, b"child");
        for (dag_bytes, may_have_links) in [(1014, false), (1100, true), (0, true)] {
            let root = blocks.file(&[child], 1000, dag_bytes);
            assert_eq!(child_blocks(root, &blocks.0[&root]), Ok(vec![(child, may_have_links)]));
        }
    }

    #[test]
    fn a_sharded_directory_is_enumerated_and_searched_without_its_files() {
        let entry = |number: u32| {
            let cid = Cid::of(Codec::Raw, &number.to_be_bytes());
            Entry { name: format!("{number:0200}"), cid, dag_bytes: 4 }
        };
        let mut shards = Vec::new();
        let root = directory::build((0..1200).map(entry).collect(), &mut shards).unwrap().cid;
        let blocks = Blocks(shards.into_iter().map(|block| (block.cid, block.bytes)).collect());
        assert!(blocks.0.len() > 1);
        assert_eq!(blocks.traverse(root, Selection::Shards, false).len(), blocks.0.len());
        for number in (0..2400).step_by(37) {
            let Entry { name, cid, .. } = entry(number);
            let mut lookup = Lookup::new(&name);
            let mut at = root;
            let found = loop {
                match lookup.step(at, &blocks.0[&at]).unwrap() {
                    LookupStep::Shard(shard) => at = shard.cid(),
                    LookupStep::Found(found) => break Some(found.cid()),
                    LookupStep::Missing => break None,
                }
            };
            assert_eq!(found, (number < 1200).then_some(cid));
        }
    }
}

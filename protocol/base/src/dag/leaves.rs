//! Lists a file's leaves in order without reading them, so that a new version can reuse them.
//!
//! The walk is depth first, fetches one interior node at a time and holds only the links on its
//! path.

use std::vec;

use bytes::Bytes;

use super::error::{DagError, malformed};
use super::file_node::{Child, FileNode};
use crate::cid::{Cid, Codec};
use crate::limits::{BLOCK_BYTES_MAX, DAG_DEPTH_MAX};

/// The range of a file that one leaf holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leaf {
    /// The leaf's byte offset in the file.
    pub start: u64,
    pub bytes_len: u32,
    /// The raw block with exactly these bytes. `None` if another tool stored them inline in a node,
    /// so that they cannot be reused as a leaf.
    pub cid: Option<Cid>,
}

impl Leaf {
    /// Returns the offset just past the leaf's last byte.
    #[must_use]
    pub const fn end(&self) -> u64 {
        self.start + self.bytes_len as u64
    }
}

/// The next step of a [`Leaves`] walk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeafStep {
    /// The next leaf.
    Leaf(Leaf),
    /// Fetch this block, verify it, and give it to [`Leaves::supply`].
    Fetch(Cid),
    /// There are no more leaves.
    End,
}

/// A walk over the leaves of one file.
#[derive(Debug)]
pub struct Leaves {
    /// The unvisited children of each node on the path, innermost last.
    path: Vec<vec::IntoIter<Child>>,
    /// The node that each entry of `path` came from.
    ancestors: Vec<Cid>,
    /// The offset of the next leaf.
    at: u64,
    /// The node to fetch, and the file bytes that its parent declares. The root has no parent.
    awaited: Option<(Cid, Option<u64>)>,
    /// The inline data of the last fetched node.
    inline: Option<Leaf>,
}

impl Leaves {
    /// Starts a walk over the file `root` of `size` bytes.
    #[must_use]
    pub fn new(root: Cid, size: u64) -> Self {
        let is_leaf = root.codec() == Codec::Raw;
        let leaf = u32::try_from(size).ok().filter(|len| is_leaf && *len > 0);
        let leaf = leaf.map(|bytes_len| Leaf { start: 0, bytes_len, cid: Some(root) });
        let awaited = (!is_leaf).then_some((root, None));
        Self { path: Vec::new(), ancestors: Vec::new(), at: 0, awaited, inline: leaf }
    }

    /// Returns the next step. A fetch is repeated until it is supplied.
    ///
    /// # Errors
    /// [`DagError::Malformed`] if a leaf exceeds the block size limit.
    pub fn step(&mut self) -> Result<LeafStep, DagError> {
        if let Some((cid, _)) = self.awaited {
            return Ok(LeafStep::Fetch(cid));
        }
        if let Some(leaf) = self.inline.take() {
            self.at = leaf.end();
            return Ok(LeafStep::Leaf(leaf));
        }
        while let Some(children) = self.path.last_mut() {
            match children.next() {
                None => {
                    self.path.pop();
                    self.ancestors.pop();
                }
                Some(child) if child.file_bytes == 0 => {}
                Some(child) if child.cid.codec() == Codec::DagPb => {
                    self.awaited = Some((child.cid, Some(child.file_bytes)));
                    return Ok(LeafStep::Fetch(child.cid));
                }
                Some(child) => {
                    let bytes_len = u32::try_from(child.file_bytes).ok();
                    let bytes_len = bytes_len
                        .filter(|len| *len <= BLOCK_BYTES_MAX)
                        .ok_or(malformed("a leaf larger than any block"))?;
                    let leaf = Leaf { start: self.at, bytes_len, cid: Some(child.cid) };
                    self.at = leaf.end();
                    return Ok(LeafStep::Leaf(leaf));
                }
            }
        }
        Ok(LeafStep::End)
    }

    /// Returns the nodes from the root down to the parent of the block to be fetched.
    #[must_use]
    pub fn ancestors(&self) -> &[Cid] {
        &self.ancestors
    }

    /// Supplies the verified bytes of the requested block.
    ///
    /// # Errors
    /// [`DagError`] if it does not match its parent or is not part of a file.
    pub fn supply(&mut self, bytes: &Bytes) -> Result<(), DagError> {
        let Some((cid, declared)) = self.awaited.take() else { return Ok(()) };
        let node = FileNode::decode(bytes)?;
        if declared.is_some_and(|declared| declared != node.file_bytes) {
            return Err(malformed("the size differs from the size in the parent node"));
        }
        if self.path.len() >= DAG_DEPTH_MAX {
            return Err(malformed("the DAG exceeds the depth limit"));
        }
        let inline = u32::try_from(node.data.len()).unwrap_or(u32::MAX);
        self.inline = (inline > 0).then_some(Leaf { start: self.at, bytes_len: inline, cid: None });
        self.path.push(node.children.into_iter());
        self.ancestors.push(cid);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{Leaf, LeafStep, Leaves};
    use crate::dag::{Block, FileBuilder, Root};
    use crate::limits::NODE_LINKS_MAX;
    use crate::{Cid, Codec};
    use std::collections::BTreeMap;

    /// Returns a file whose leaves have these lengths, and its nodes.
    fn file(lengths: &[u32]) -> (Root, Vec<Cid>, BTreeMap<Cid, Block>) {
        let mut builder = FileBuilder::new();
        let mut blocks = Vec::new();
        let mut leaves = Vec::new();
        for (number, len) in lengths.iter().enumerate() {
            let cid = Cid::of(Codec::Raw, &number.to_le_bytes());
            builder.leaf(cid, *len, &mut blocks);
            leaves.push(cid);
        }
        let root = builder.finish(&mut blocks);
        (root, leaves, blocks.into_iter().map(|block| (block.cid, block)).collect())
    }

    fn walk(root: Root, blocks: &BTreeMap<Cid, Block>) -> Vec<Leaf> {
        let mut walk = Leaves::new(root.cid, root.size);
        let mut found = Vec::new();
        loop {
            match walk.step().unwrap() {
                LeafStep::Leaf(leaf) => found.push(leaf),
                LeafStep::Fetch(cid) => {
                    // The files of these tests have at most two levels of nodes.
                    let above = if cid == root.cid { Vec::new() } else { vec![root.cid] };
                    assert_eq!(walk.ancestors(), above);
                    walk.supply(&blocks[&cid].bytes).unwrap();
                }
                LeafStep::End => return found,
            }
        }
    }

    #[test]
    fn yields_every_leaf_in_order_with_its_offset() {
        for count in [0, 1, 2, NODE_LINKS_MAX, NODE_LINKS_MAX + 1, 3 * NODE_LINKS_MAX + 7] {
            let lengths: Vec<u32> = (1..=5).cycle().take(count).collect();
            let (root, cids, blocks) = file(&lengths);
            let mut start = 0;
            let mut expected = Vec::new();
            for (cid, bytes_len) in cids.into_iter().zip(lengths) {
                expected.push(Leaf { start, bytes_len, cid: Some(cid) });
                start += u64::from(bytes_len);
            }
            assert_eq!(walk(root, &blocks), expected, "{count} leaves");
        }
    }

    #[test]
    fn rejects_a_node_whose_size_differs_from_its_parent() {
        let (outer, _, blocks) = file(&[4; NODE_LINKS_MAX + 1]);
        let (other, _, others) = file(&[4; 3]);
        let mut walk = Leaves::new(outer.cid, outer.size);
        walk.supply(&blocks[&outer.cid].bytes).unwrap();
        assert!(matches!(walk.step(), Ok(LeafStep::Fetch(_))));
        assert!(walk.supply(&others[&other.cid].bytes).is_err());
    }
}

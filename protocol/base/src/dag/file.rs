//! Builds a file's balanced DAG from a stream of leaves.
//!
//! All leaves are at the same depth, and every node but the last of its level is full. The builder
//! holds one unfinished node per level, about 60 KiB each. The caller hashes the leaves.
//!
//! Source: profile `unixfs-v1-2025` (IPIP-0499).

use bytes::Bytes;

use super::pb::{Link, Node};
use super::unixfs::{NodeKind, UnixFs};
use crate::cid::{Cid, Codec};
use crate::limits::NODE_LINKS_MAX;

/// A block's bytes and their CID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Block {
    pub cid: Cid,
    pub bytes: Bytes,
}

impl Block {
    /// Encodes and hashes a node.
    pub(super) fn of_node(node: &Node) -> Self {
        let bytes = node.encode();
        Self { cid: Cid::of(Codec::DagPb, &bytes), bytes }
    }
}

/// The root CID and sizes of a finished DAG.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Root {
    pub cid: Cid,
    /// The file's length in bytes, or 0 for a directory.
    pub size: u64,
    /// Total bytes of all blocks, counting each occurrence (`Tsize`).
    pub dag_bytes: u64,
}

/// Builds the interior nodes of a file.
#[derive(Clone, Debug, Default)]
pub struct FileBuilder {
    /// The unfinished node of each level, lowest first. The last is never empty.
    levels: Vec<Vec<Root>>,
}

impl FileBuilder {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the next leaf by its raw CID and length, and appends any completed nodes to `out`.
    ///
    /// The leaf itself is not appended. Neither is the root: only [`Self::finish`] emits it, so
    /// that the caller can store it as a root.
    ///
    /// Cost: constant, plus encoding and hashing a node of about 50 KiB every 1,024 leaves.
    pub fn leaf(&mut self, cid: Cid, bytes_len: u32, out: &mut Vec<Block>) {
        let bytes = u64::from(bytes_len);
        self.push(0, Root { cid, size: bytes, dag_bytes: bytes }, out);
    }

    /// Adds a link at `level`. A full node is closed first and carried into the level above.
    fn push(&mut self, level: usize, mut part: Root, out: &mut Vec<Block>) {
        for level in level.. {
            if level == self.levels.len() {
                self.levels.push(Vec::new());
            }
            let parts = &mut self.levels[level];
            if parts.len() < NODE_LINKS_MAX {
                parts.push(part);
                return;
            }
            let full = close(parts, out);
            parts.push(part);
            part = full;
        }
    }

    /// Appends the remaining nodes to `out` with the root last, and returns the root.
    ///
    /// The root of a one-leaf file is that leaf. A file without leaves is the empty raw block,
    /// which the caller must store because `out` receives only nodes.
    pub fn finish(mut self, out: &mut Vec<Block>) -> Root {
        let mut level = 0;
        // A carry can add a level, so the height is read on every pass.
        while level < self.levels.len() {
            let is_top = level + 1 == self.levels.len();
            let parts = &mut self.levels[level];
            if is_top && let [only] = parts.as_slice() {
                return *only;
            }
            let part = close(parts, out);
            level += 1;
            self.push(level, part, out);
        }
        Root { cid: Cid::of(Codec::Raw, b""), size: 0, dag_bytes: 0 }
    }
}

/// Drains `parts` into a new node.
fn close(parts: &mut Vec<Root>, out: &mut Vec<Block>) -> Root {
    let mut unixfs = UnixFs::new(NodeKind::File);
    unixfs.block_sizes = parts.iter().map(|part| part.size).collect();
    let size = unixfs.block_sizes.iter().sum();
    unixfs.file_bytes = Some(size);
    let below: u64 = parts.iter().map(|part| part.dag_bytes).sum();
    let links = parts.drain(..);
    let links = links
        .map(|part| Link { cid: part.cid, name: Bytes::new(), dag_bytes: part.dag_bytes })
        .collect();
    let block = Block::of_node(&Node { links, data: Some(unixfs.encode()) });
    let root = Root { cid: block.cid, size, dag_bytes: below + block.bytes.len() as u64 };
    out.push(block);
    root
}

#[cfg(test)]
mod tests {
    use super::FileBuilder;
    use crate::cid::{Cid, Codec};
    use crate::limits::NODE_LINKS_MAX;

    #[test]
    fn one_leaf_more_than_two_full_levels_adds_a_third_level() {
        let leaf = Cid::of(Codec::Raw, b"leaf");
        let mut builder = FileBuilder::new();
        let mut nodes = Vec::new();
        for _ in 0..NODE_LINKS_MAX * NODE_LINKS_MAX {
            builder.leaf(leaf, 4, &mut nodes);
            nodes.clear();
        }
        let full = builder.clone().finish(&mut Vec::new());
        builder.leaf(leaf, 4, &mut nodes);
        let root = builder.finish(&mut nodes);
        let links = |cid: Cid| -> Vec<Cid> {
            let block = nodes.iter().find(|block| block.cid == cid).unwrap();
            let node = super::Node::decode(&block.bytes, NODE_LINKS_MAX).unwrap();
            node.links.iter().map(|link| link.cid).collect()
        };
        let top = links(root.cid);
        assert_eq!((top.len(), top[0], root.size), (2, full.cid, full.size + 4));
        assert_eq!(links(links(top[1])[0]), [leaf]);
    }

    #[test]
    fn only_finish_emits_the_root() {
        let leaf = Cid::of(Codec::Raw, b"leaf");
        for leaves in
            [2, NODE_LINKS_MAX - 1, NODE_LINKS_MAX, NODE_LINKS_MAX + 1, 2 * NODE_LINKS_MAX]
        {
            let mut builder = FileBuilder::new();
            let mut before = Vec::new();
            let mut last = Vec::new();
            for _ in 0..leaves {
                builder.leaf(leaf, 4, &mut before);
            }
            let root = builder.finish(&mut last);
            assert_eq!(last.last().map(|block| block.cid), Some(root.cid), "{leaves} leaves");
            assert!(before.iter().all(|block| block.cid != root.cid), "{leaves} leaves");
        }
    }
}

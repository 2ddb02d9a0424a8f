//! Enumerates the blocks of several DAGs in batches, depth first and in bounded memory.
//!
//! The caller reads the interior nodes of each batch and passes them to [`DagWalk::expand`]. A node
//! that it cannot read hides its descendants, and the walk continues with the rest.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

pub use protocol_base::dag::ContentRoots;
use protocol_base::dag::DagError;
use protocol_base::dag::pb::Node;
use protocol_base::limits::{AUDIT_NODES_MAX, HAS_CIDS_MAX, READ_LINKS_MAX};
use protocol_base::{Cid, Codec};

/// Interior nodes per batch. The caller reads them concurrently.
const BATCH_NODES_MAX: usize = 16;

/// Pending blocks above which a batch has one interior node, so that memory grows with the links on
/// one path only.
const PENDING_MAX: usize = 1 << 16;

/// A block of one of the DAGs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DagBlock {
    /// The index of the DAG's root in the list given to [`DagWalk::new`].
    pub dag: usize,
    pub cid: Cid,
}

impl DagBlock {
    /// Returns whether the block can have links.
    #[must_use]
    pub fn is_node(&self) -> bool {
        self.cid.codec() == Codec::DagPb
    }
}

/// A walk over several DAGs. It yields a node once per DAG, and a leaf once per parent.
#[derive(Debug)]
pub struct DagWalk {
    /// Each block with the size that its parent declares.
    pending: Vec<(DagBlock, Option<u64>)>,
    /// The interior nodes already seen, which the walk skips. Shared subtrees would otherwise take exponential time.
    seen_nodes: BTreeSet<DagBlock>,
}

impl DagWalk {
    /// Starts a walk at these roots.
    #[must_use]
    pub fn new(roots: &[Cid]) -> Self {
        let roots = roots.iter().enumerate().rev().map(|(dag, cid)| DagBlock { dag, cid: *cid });
        Self { pending: roots.map(|root| (root, None)).collect(), seen_nodes: BTreeSet::new() }
    }

    /// Starts a walk over every block of these contents.
    #[must_use]
    pub fn of_contents(contents: &[ContentRoots]) -> Self {
        let blocks = contents.iter().enumerate().rev().flat_map(|(dag, roots)| {
            roots.manifest.into_iter().chain([roots.root]).map(move |cid| DagBlock { dag, cid })
        });
        Self { pending: blocks.map(|root| (root, None)).collect(), seen_nodes: BTreeSet::new() }
    }

    /// Returns up to [`HAS_CIDS_MAX`] blocks, or none at the end of the walk.
    pub fn next_batch(&mut self) -> Vec<DagBlock> {
        self.next_sized_batch().into_iter().map(|(block, _)| block).collect()
    }

    /// Like [`Self::next_batch`], with the unverified size from each block's link. A root has none.
    pub fn next_sized_batch(&mut self) -> Vec<(DagBlock, Option<u64>)> {
        let mut nodes_left = if self.pending.len() > PENDING_MAX { 1 } else { BATCH_NODES_MAX };
        let mut batch = Vec::new();
        while batch.len() < HAS_CIDS_MAX
            && nodes_left > 0
            && let Some((block, bytes)) = self.pending.pop()
        {
            nodes_left -= usize::from(block.is_node());
            batch.push((block, bytes));
        }
        batch
    }

    /// Adds the children of a node, given its verified bytes.
    ///
    /// # Errors
    /// [`DagError`] if the bytes are not a dag-pb node.
    pub fn expand(&mut self, node: DagBlock, bytes: &Bytes) -> Result<(), DagError> {
        let links = Node::decode(bytes, READ_LINKS_MAX)?.links;
        if self.seen_nodes.len() >= AUDIT_NODES_MAX {
            self.seen_nodes.clear();
        }
        let children: BTreeMap<Cid, u64> =
            links.iter().map(|link| (link.cid, link.dag_bytes)).collect();
        for (cid, bytes) in children {
            let child = DagBlock { dag: node.dag, cid };
            if !child.is_node() || self.seen_nodes.insert(child) {
                self.pending.push((child, Some(bytes)));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use protocol_base::dag::pb::Link;

    use super::{Cid, Codec, DagBlock, DagWalk, HAS_CIDS_MAX, Node};

    #[derive(Default)]
    struct Nodes(BTreeMap<Cid, Bytes>);

    impl Nodes {
        fn add(&mut self, children: impl IntoIterator<Item = Cid>) -> Cid {
            let link = |cid| Link { cid, name: Bytes::new(), dag_bytes: 0 };
            let bytes =
                Node { links: children.into_iter().map(link).collect(), data: None }.encode();
            let cid = Cid::of(Codec::DagPb, &bytes);
            self.0.insert(cid, bytes);
            cid
        }

        fn walk(&self, roots: &[Cid]) -> Vec<DagBlock> {
            let mut walk = DagWalk::new(roots);
            let mut blocks = Vec::new();
            loop {
                let batch = walk.next_batch();
                assert!(batch.len() <= HAS_CIDS_MAX);
                if batch.is_empty() {
                    return blocks;
                }
                for block in &batch {
                    if let Some(bytes) = self.0.get(&block.cid) {
                        walk.expand(*block, bytes).unwrap();
                    }
                }
                blocks.extend(batch);
            }
        }
    }

    fn leaf(number: u32) -> Cid {
        Cid::of(Codec::Raw, &number.to_be_bytes())
    }

    #[test]
    fn unreadable_node_hides_only_its_own_descendants() {
        let mut nodes = Nodes::default();
        let shared = nodes.add((0..3000).map(leaf));
        let unreadable = nodes.add([leaf(9999)]);
        let other = nodes.add([unreadable, shared]);
        nodes.0.remove(&unreadable);
        let blocks = nodes.walk(&[shared, other, leaf(0)]);
        let count = |dag| blocks.iter().filter(|block| block.dag == dag).count();
        assert_eq!([0, 1, 2].map(count), [3001, 3003, 1]);
    }

    #[test]
    fn a_node_with_many_paths_is_walked_once() {
        let mut nodes = Nodes::default();
        let mut root = nodes.add([leaf(0), leaf(0)]);
        for _ in 0..40 {
            let left = nodes.add([root, leaf(1)]);
            let right = nodes.add([root, leaf(2)]);
            root = nodes.add([left, right]);
        }
        assert_eq!(nodes.walk(&[root]).len(), 2 + 40 * 5);
    }
}

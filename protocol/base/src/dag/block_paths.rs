//! Tracks the path of links from a root to each block that a reader needs.
//!
//! A non-member must present that path to prove that a block belongs to public content. One parent
//! is kept per block: permanently for nodes, and for leaves until they are requested.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::error::{DagError, malformed};
use super::pb::Node;
use crate::cid::{Cid, Codec};
use crate::limits::{BLOCK_PATHS_MAX, DAG_DEPTH_MAX, READ_LINKS_MAX};

/// The known paths below one root. Uses about 100 bytes per node and per unrequested leaf, up to
/// [`BLOCK_PATHS_MAX`] in total.
#[derive(Clone, Debug)]
pub struct BlockPaths {
    root: Cid,
    /// For each interior node, a parent and its new occurrences since it was last read.
    nodes: BTreeMap<Cid, (Cid, u32)>,
    /// For each leaf, a parent and its occurrences not yet requested.
    leaves: BTreeMap<Cid, (Cid, u32)>,
}

impl BlockPaths {
    /// Returns a tracker that knows only `root`.
    #[must_use]
    pub const fn new(root: Cid) -> Self {
        Self { root, nodes: BTreeMap::new(), leaves: BTreeMap::new() }
    }

    /// Records a block's links. Cost: O(links).
    ///
    /// # Errors
    /// [`DagError`] if the block is malformed or the limit is reached.
    pub fn learn(&mut self, cid: Cid, bytes: &Bytes) -> Result<(), DagError> {
        if cid.codec() != Codec::DagPb {
            return Ok(());
        }
        let links = Node::decode(bytes, READ_LINKS_MAX)?.links;
        if self.nodes.len() + self.leaves.len() + links.len() > BLOCK_PATHS_MAX {
            return Err(malformed("too many pending blocks"));
        }
        // A repeated node may be read once for all its occurrences, or once for each.
        let occurrences =
            self.nodes.get_mut(&cid).map_or(1, |(_, occurrences)| core::mem::take(occurrences));
        if occurrences == 0 {
            return Ok(());
        }
        for link in links {
            let is_node = link.cid.codec() == Codec::DagPb;
            let known = if is_node { &mut self.nodes } else { &mut self.leaves };
            let (_, seen) = known.entry(link.cid).or_insert((cid, 0));
            *seen = seen.saturating_add(occurrences);
        }
        Ok(())
    }

    /// Returns the path to a block that is being requested. It excludes the root and ends with the
    /// block.
    ///
    /// # Errors
    /// [`DagError`] if no path is known.
    pub fn to(&mut self, cid: Cid) -> Result<Vec<Cid>, DagError> {
        let mut path = Vec::new();
        let mut at = cid;
        while at != self.root {
            if path.len() > DAG_DEPTH_MAX {
                return Err(malformed("a block is unreachable from the root"));
            }
            path.push(at);
            at =
                self.parent(at).ok_or_else(|| malformed("a block is unreachable from the root"))?;
        }
        path.reverse();
        Ok(path)
    }

    fn parent(&mut self, cid: Cid) -> Option<Cid> {
        let Some((parent, occurrences)) = self.leaves.get_mut(&cid) else {
            return self.nodes.get(&cid).map(|(parent, _)| *parent);
        };
        let parent = *parent;
        *occurrences = occurrences.saturating_sub(1);
        if *occurrences == 0 {
            self.leaves.remove(&cid);
        }
        Some(parent)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::BlockPaths;
    use crate::cid::{Cid, Codec};
    use crate::dag::pb::{Link, Node};
    use crate::limits::{BLOCK_PATHS_MAX, DAG_DEPTH_MAX, READ_LINKS_MAX};

    fn node(links: &[Cid]) -> (Cid, Bytes) {
        let link = |cid: &Cid| Link { cid: *cid, name: Bytes::new(), dag_bytes: 1 };
        let bytes = Node { links: links.iter().map(link).collect(), data: None }.encode();
        (Cid::of(Codec::DagPb, &bytes), bytes)
    }

    fn leaf(number: u8) -> Cid {
        Cid::of(Codec::Raw, &[number])
    }

    #[test]
    fn leaf_path_is_available_once_per_occurrence() {
        let (lower, lower_bytes) = node(&[leaf(1), leaf(2), leaf(1)]);
        let (root, root_bytes) = node(&[lower, leaf(3)]);
        let mut paths = BlockPaths::new(root);
        assert_eq!(paths.to(root).unwrap(), []);
        assert!(paths.to(leaf(1)).is_err(), "its parent has not been read");
        paths.learn(root, &root_bytes).unwrap();
        assert_eq!(paths.to(lower).unwrap(), [lower]);
        paths.learn(lower, &lower_bytes).unwrap();
        assert_eq!(paths.to(leaf(2)).unwrap(), [lower, leaf(2)]);
        for _ in 0..2 {
            assert_eq!(paths.to(leaf(1)).unwrap(), [lower, leaf(1)]);
        }
        assert!(paths.to(leaf(1)).is_err() && paths.to(leaf(2)).is_err(), "they are forgotten");
        assert_eq!(paths.to(leaf(3)).unwrap(), [leaf(3)]);
        paths.learn(leaf(3), &Bytes::from_static(&[3])).unwrap();
        assert!(paths.learn(root, &Bytes::from_static(b"no node")).is_err());
    }

    #[test]
    fn shared_node_counts_leaves_for_each_occurrence() {
        let (lower, lower_bytes) = node(&[leaf(1)]);
        let (middle, middle_bytes) = node(&[lower, lower]);
        let (root, root_bytes) = node(&[middle, middle]);
        let mut paths = BlockPaths::new(root);
        let read = [(root, &root_bytes), (middle, &middle_bytes), (lower, &lower_bytes)];
        for (cid, bytes) in read.into_iter().chain([(lower, &lower_bytes)]) {
            paths.learn(cid, bytes).unwrap();
        }
        for _ in 0..4 {
            assert_eq!(paths.to(leaf(1)).unwrap(), [middle, lower, leaf(1)]);
        }
        assert!(paths.to(leaf(1)).is_err());
    }

    #[test]
    fn unrequested_leaves_are_bounded() {
        let mut paths = BlockPaths::new(leaf(1));
        let mut learnt = 0;
        for first in (0..).step_by(READ_LINKS_MAX) {
            let links: Vec<Cid> = (first..first + READ_LINKS_MAX as u64)
                .map(|number: u64| Cid::of(Codec::Raw, &number.to_be_bytes()))
                .collect();
            let (cid, bytes) = node(&links);
            if paths.learn(cid, &bytes).is_err() {
                break;
            }
            learnt += READ_LINKS_MAX;
        }
        assert!(learnt <= BLOCK_PATHS_MAX && learnt + READ_LINKS_MAX > BLOCK_PATHS_MAX);
    }

    #[test]
    fn path_length_is_bounded() {
        let mut at = leaf(1);
        let mut all = Vec::new();
        for _ in 0..=DAG_DEPTH_MAX + 1 {
            let (cid, bytes) = node(&[at]);
            all.push((cid, bytes));
            at = cid;
        }
        let mut paths = BlockPaths::new(at);
        all.iter().for_each(|(cid, bytes)| paths.learn(*cid, bytes).unwrap());
        assert!(paths.to(leaf(1)).is_err());
        assert!(paths.to(all[5].0).is_ok());
    }
}

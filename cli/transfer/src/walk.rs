//! Walks the DAG of an object by its interior nodes, to find the blocks that a transfer can skip.

use std::collections::BTreeSet;
use std::rc::Rc;

use bytes::Bytes;
use cli_client::endpoint::{BLOCK_REQUESTS_MAX, Endpoints};
use cli_client::origin::Origin;
use cli_client::request::ApiRequest;
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_base::dag::pb::Node;
use protocol_base::limits::{AUDIT_NODES_MAX, HAS_CIDS_MAX, READ_LINKS_MAX};
use protocol_base::{Cid, Codec, Fault, Kind};

use super::dag::dag_fault;

/// Leaves that a walk remembers, at about 60 bytes each: enough for 1 TiB. It visits others again.
const SEEN_MAX: usize = 1 << 20;

/// The DAG of an object, and where to read it.
#[derive(Clone, Copy, Debug)]
pub struct Dag<'a> {
    pub endpoints: &'a Endpoints,
    pub origin: Origin<'a>,
    pub root: Cid,
}

/// A block and the path to it, which a restricted user needs to read it.
#[derive(Clone, Debug)]
pub struct Link {
    pub cid: Cid,
    ancestors: Rc<[Cid]>,
}

/// A depth-first walk that yields blocks in batches.
#[derive(Debug, Default)]
pub struct Walk {
    nodes: Vec<Link>,
    leaves: Vec<Link>,
    pub seen: BTreeSet<Cid>,
    node_count: usize,
}

impl Link {
    /// Returns the links in this block.
    pub fn children(&self, block: &Bytes) -> Result<Vec<Self>, Fault> {
        if self.cid.codec() == Codec::Raw {
            return Ok(Vec::new());
        }
        let node =
            Node::decode(block, READ_LINKS_MAX).map_err(|error| dag_fault(self.cid, &error))?;
        let path: Rc<[Cid]> = self.ancestors.iter().copied().chain([self.cid]).collect();
        let links = node.links.iter();
        Ok(links.map(|link| Self { cid: link.cid, ancestors: Rc::clone(&path) }).collect())
    }
}

impl Walk {
    /// Starts at `root`, and leaves out the blocks in `already_stored` and everything below them.
    pub fn new(root: Cid, already_stored: BTreeSet<Cid>) -> Result<Self, Fault> {
        let mut walk = Self { seen: already_stored, ..Self::default() };
        walk.add(vec![Link { cid: root, ancestors: Rc::from(Vec::new()) }])?;
        Ok(walk)
    }

    pub fn add(&mut self, links: Vec<Link>) -> Result<(), Fault> {
        for link in links {
            if self.seen.contains(&link.cid) {
                continue;
            }
            if link.cid.codec() == Codec::Raw {
                if self.seen.len() < SEEN_MAX {
                    self.seen.insert(link.cid);
                }
                self.leaves.push(link);
                continue;
            }
            self.node_count += 1;
            if self.node_count > AUDIT_NODES_MAX {
                let detail = format!("cannot copy a DAG of more than {AUDIT_NODES_MAX} nodes");
                return Err(Fault::new(Kind::Invalid, detail));
            }
            self.seen.insert(link.cid);
            self.nodes.push(link);
        }
        Ok(())
    }

    /// Returns the next blocks. Leaves go first once they fill a lookup, so that few are queued.
    pub fn next_batch(&mut self) -> Option<Vec<Link>> {
        let (queue, limit) = if self.nodes.is_empty() || self.leaves.len() >= HAS_CIDS_MAX {
            (&mut self.leaves, HAS_CIDS_MAX)
        } else {
            (&mut self.nodes, BLOCK_REQUESTS_MAX)
        };
        let start = queue.len().saturating_sub(limit);
        Some(queue.split_off(start)).filter(|batch| !batch.is_empty())
    }
}

impl Dag<'_> {
    /// Returns the CIDs of the DAG, or of its first `SEEN_MAX` blocks. Reads no raw leaf.
    pub async fn cids(self) -> Result<BTreeSet<Cid>, Fault> {
        let mut walk = Walk::new(self.root, BTreeSet::new())?;
        while walk.seen.len() < SEEN_MAX
            && let Some(batch) = walk.next_batch()
        {
            let nodes = batch.into_iter().filter(|link| link.cid.codec() == Codec::DagPb);
            let reads = stream::iter(nodes).map(|link| async move {
                let block = self.read(&link).await?;
                link.children(&block)
            });
            let children: Vec<Link> =
                reads.buffer_unordered(BLOCK_REQUESTS_MAX).try_concat().await?;
            walk.add(children)?;
        }
        Ok(walk.seen)
    }

    /// Fails unless the cluster can read every block. Downloads one byte of each leaf.
    pub(crate) async fn check_readable(self) -> Result<(), Fault> {
        let mut walk = Walk::new(self.root, BTreeSet::new())?;
        while let Some(batch) = walk.next_batch() {
            let reads = stream::iter(batch).map(|link| async move {
                let cid = link.cid;
                if cid.codec() != Codec::Raw {
                    return link.children(&self.read(&link).await?);
                }
                let below = Vec::from_iter(link.ancestors.iter().map(Cid::to_string)).join(",");
                let request =
                    ApiRequest::get(format!("blocks/{cid}"), format!("check block {cid}"))
                        .parameter_if("below", Some(below).filter(|below| !below.is_empty()))
                        .header("range", "bytes=0-0");
                self.origin.apply(request).execute(self.endpoints).await.map(|()| Vec::new())
            });
            walk.add(reads.buffer_unordered(BLOCK_REQUESTS_MAX).try_concat().await?)?;
        }
        Ok(())
    }

    pub async fn read(self, link: &Link) -> Result<Bytes, Fault> {
        Box::pin(self.endpoints.block_with_ancestors(self.origin, &link.ancestors, link.cid)).await
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use bytes::Bytes;
    use protocol_base::dag::FileBuilder;
    use protocol_base::limits::{CHUNK_BYTES, HAS_CIDS_MAX};
    use protocol_base::{Cid, Codec};

    use super::Walk;

    /// Returns the root and the nodes of a file with one leaf for each number.
    fn file(leaves: impl Iterator<Item = u32>) -> (Cid, BTreeMap<Cid, Bytes>) {
        let (mut builder, mut nodes) = (FileBuilder::new(), Vec::new());
        for number in leaves {
            builder.leaf(Cid::of(Codec::Raw, &number.to_be_bytes()), CHUNK_BYTES, &mut nodes);
        }
        let root = builder.finish(&mut nodes).cid;
        (root, nodes.into_iter().map(|block| (block.cid, block.bytes)).collect())
    }

    fn visited((root, nodes): &(Cid, BTreeMap<Cid, Bytes>), already_stored: &[Cid]) -> Vec<Cid> {
        let already_stored: BTreeSet<Cid> = already_stored.iter().copied().collect();
        let (mut walk, mut visited) = (Walk::new(*root, already_stored).unwrap(), Vec::new());
        while let Some(batch) = walk.next_batch() {
            assert!(batch.len() <= HAS_CIDS_MAX);
            for link in batch {
                assert_eq!(link.ancestors.first().unwrap_or(&link.cid), root);
                let block = nodes.get(&link.cid).cloned().unwrap_or_default();
                walk.add(link.children(&block).unwrap()).unwrap();
                visited.push(link.cid);
            }
        }
        visited
    }

    #[test]
    fn an_append_visits_only_the_new_leaf_and_its_ancestors() {
        let before = file(0..3000);
        let already_stored = visited(&before, &[]);
        assert_eq!(already_stored.len(), 3000 + before.1.len());
        assert_eq!(visited(&file(0..3001), &already_stored).len(), 3);
        assert!(visited(&before, &already_stored).is_empty());
    }

    #[test]
    fn a_repeated_block_is_visited_once() {
        let repeated = file(std::iter::repeat_n(7, 4096));
        assert_eq!(visited(&repeated, &[]).len(), 3);
    }
}

//! Copies the blocks of a DAG that the destination lacks. The DAG keeps its shape, and so its CID.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;

use bytes::Bytes;
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_api::{BlockLookup, HeldBlocks};
use protocol_base::dag::Block;
use protocol_base::dag::pb::Node;
use protocol_base::limits::{AUDIT_NODES_MAX, HAS_CIDS_MAX, READ_LINKS_MAX};
use protocol_base::{Cid, Codec, Fault, Kind};
use reqwest::Method;
use tokio::sync::Semaphore;

use crate::client::endpoint::{BLOCK_REQUESTS_MAX, Endpoints};
use crate::client::origin::Origin;
use crate::client::request::ApiRequest;
use crate::transfer::dag::dag_fault;
use crate::transfer::upload::lease::Lease;
use crate::transfer::upload::store::Uploader;

/// Leaves that a walk remembers, at about 60 bytes each: enough for 1 TiB. It visits others again.
const SEEN_MAX: usize = 1 << 20;

/// The DAG of an object, and where to read it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Dag<'a> {
    pub(super) endpoints: &'a Endpoints,
    pub(super) origin: Origin<'a>,
    pub(super) root: Cid,
}

/// A block and the path to it, which a restricted user needs to read it.
#[derive(Clone, Debug)]
struct Link {
    cid: Cid,
    ancestors: Rc<[Cid]>,
}

/// A depth-first walk that yields blocks in batches.
#[derive(Debug, Default)]
struct Walk {
    nodes: Vec<Link>,
    leaves: Vec<Link>,
    seen: BTreeSet<Cid>,
    node_count: usize,
}

/// Copies blocks into one upload.
#[derive(Debug)]
pub(super) struct BlockCopy<'a> {
    pub(super) source: Dag<'a>,
    pub(super) uploader: Uploader<'a>,
    pub(super) lease: &'a Lease,
    /// Bounds the blocks in memory across all objects.
    pub(super) slots: &'a Semaphore,
    /// The bytes that were added to the progress bar.
    pub(super) counted: &'a Cell<u64>,
    pub(super) operation: &'a str,
}

/// The result of a [`BlockCopy`].
#[derive(Clone, Copy, Debug)]
pub(super) struct CopiedBlocks {
    /// An estimate of the blocks in the DAG.
    pub(super) count: u64,
    /// Whether any block may have been left out because the destination had it.
    pub(super) has_skipped: bool,
}

impl Link {
    /// Returns the links in this block.
    fn children(&self, block: &Bytes) -> Result<Vec<Self>, Fault> {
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
    /// Starts at `root`, and leaves out the blocks in `known` and everything below them.
    fn new(root: Cid, known: BTreeSet<Cid>) -> Result<Self, Fault> {
        let mut walk = Self { seen: known, ..Self::default() };
        walk.add(vec![Link { cid: root, ancestors: Rc::from(Vec::new()) }])?;
        Ok(walk)
    }

    fn add(&mut self, links: Vec<Link>) -> Result<(), Fault> {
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
    fn next_batch(&mut self) -> Option<Vec<Link>> {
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
    /// Returns the CIDs of the DAG, or of its first [`SEEN_MAX`] blocks. Reads no raw leaf.
    pub(super) async fn cids(self) -> Result<BTreeSet<Cid>, Fault> {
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

    async fn read(self, link: &Link) -> Result<Bytes, Fault> {
        Box::pin(self.endpoints.block_with_ancestors(self.origin, &link.ancestors, link.cid)).await
    }
}

impl BlockCopy<'_> {
    /// Copies the DAG, except the subtrees whose roots are `known`. With `looks_up`, it also leaves
    /// out the blocks that the destination reports.
    pub(super) async fn run(
        &self,
        known: BTreeSet<Cid>,
        looks_up: bool,
    ) -> Result<CopiedBlocks, Fault> {
        let mut has_skipped = !known.is_empty();
        let mut walk = Walk::new(self.source.root, known)?;
        while let Some(batch) = walk.next_batch() {
            let cids: Vec<Cid> = batch.iter().map(|link| link.cid).collect();
            let held = match looks_up {
                true => held(self.uploader.endpoints, &cids).await?,
                false => BTreeSet::new(),
            };
            has_skipped |= !held.is_empty();
            let copies = stream::iter(batch).map(|link| {
                let is_held = held.contains(&link.cid);
                self.copy(link, is_held)
            });
            let children: Vec<Link> =
                copies.buffer_unordered(BLOCK_REQUESTS_MAX).try_concat().await?;
            walk.add(children)?;
        }
        Ok(CopiedBlocks { count: walk.seen.len() as u64, has_skipped })
    }

    /// Copies one block and returns its links. A held node is still read, because its children may be
    /// missing.
    async fn copy(&self, link: Link, is_held: bool) -> Result<Vec<Link>, Fault> {
        let is_leaf = link.cid.codec() == Codec::Raw;
        if is_held && is_leaf {
            return Ok(Vec::new());
        }
        let _slot = self.slots.acquire().await.expect("the semaphore is never closed");
        let block = Block { cid: link.cid, bytes: self.source.read(&link).await? };
        if !is_held {
            Box::pin(self.lease.put(self.uploader, &block, self.operation)).await?;
        }
        if is_leaf {
            let bytes = block.bytes.len() as u64;
            self.counted.update(|counted| counted + bytes);
            self.uploader.progress.add(bytes);
        }
        link.children(&block.bytes)
    }
}

/// Returns those of up to [`HAS_CIDS_MAX`] blocks that the user need not send.
pub(super) async fn held(endpoints: &Endpoints, cids: &[Cid]) -> Result<BTreeSet<Cid>, Fault> {
    let lookup = BlockLookup { cids: cids.iter().map(Cid::to_string).collect() };
    let request = ApiRequest::write(Method::POST, "block-lookup", "look up blocks").json(&lookup);
    match request.send::<HeldBlocks>(endpoints).await {
        Ok(found) => Ok(found.held.iter().filter_map(|cid| cid.parse().ok()).collect()),
        // Older peers have no such route.
        Err(fault) if fault.kind == Kind::NotFound => Ok(BTreeSet::new()),
        Err(fault) => Err(fault),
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

    fn visited((root, nodes): &(Cid, BTreeMap<Cid, Bytes>), known: &[Cid]) -> Vec<Cid> {
        let known: BTreeSet<Cid> = known.iter().copied().collect();
        let (mut walk, mut visited) = (Walk::new(*root, known).unwrap(), Vec::new());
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
        let known = visited(&before, &[]);
        assert_eq!(known.len(), 3000 + before.1.len());
        assert_eq!(visited(&file(0..3001), &known).len(), 3);
        assert!(visited(&before, &known).is_empty());
    }

    #[test]
    fn a_repeated_block_is_visited_once() {
        let repeated = file(std::iter::repeat_n(7, 4096));
        assert_eq!(visited(&repeated, &[]).len(), 3);
    }
}

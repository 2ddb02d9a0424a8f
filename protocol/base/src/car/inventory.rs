//! Checks that an archive contains every block below its roots. Blocks may come in any order, so
//! the inventory keeps the link graph, at about 100 bytes per block, and examines it at the end.

use core::ops::Range;
use std::collections::BTreeMap;

use bytes::Bytes;

use super::CarError;
use crate::cid::{Cid, VersionedCid};
use crate::dag::{Content, DagError, pb};
use crate::limits::{CAR_BLOCKS_MAX, CAR_LINKS_MAX};

/// A root whose DAG is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CarRoot {
    /// The CID as the header has it.
    pub cid: VersionedCid,
    /// Whether the root is a file or a directory.
    pub content: Content,
    /// The size of all blocks in the root's DAG, counting every occurrence.
    pub dag_bytes: u64,
}

/// The result of a successful check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CarSummary {
    /// The roots, in the order of the header.
    pub roots: Vec<CarRoot>,
    /// The number of blocks that are below no root.
    pub unreachable_blocks: usize,
}

/// A block that the archive contains or links to.
#[derive(Clone, Debug, Default)]
struct InventoryBlock {
    /// The block's length, or `None` until the block appears in the archive.
    len: Option<u32>,
    /// The range of the block's links in [`CarInventory::links`].
    links: Range<u32>,
    is_v0: bool,
    /// The size of the block's DAG, once that is known to be complete.
    dag_bytes: Option<u64>,
}

/// The blocks of one archive and the links between them.
#[derive(Debug)]
pub struct CarInventory {
    roots: Vec<VersionedCid>,
    root_contents: BTreeMap<Cid, Option<Content>>,
    /// Each block's index in `records`.
    ids: BTreeMap<Cid, u32>,
    records: Vec<InventoryBlock>,
    links: Vec<u32>,
}

impl CarInventory {
    /// Returns an empty inventory for an archive with these roots.
    #[must_use]
    pub fn new(roots: Vec<VersionedCid>) -> Self {
        let root_contents = roots.iter().map(|root| (root.cid(), None)).collect();
        Self { roots, root_contents, ids: BTreeMap::new(), records: Vec::new(), links: Vec::new() }
    }

    /// Records a verified block. Returns `false` if it is a duplicate.
    ///
    /// # Errors
    /// [`CarError::Block`] or [`CarError::TooLarge`].
    pub fn add(&mut self, cid: VersionedCid, block: &Bytes) -> Result<bool, CarError> {
        let invalid = |source| CarError::Block { cid, source };
        let id = self.id_of(cid)? as usize;
        if self.records[id].len.is_some() {
            return Ok(false);
        }
        if let Some(content) = self.root_contents.get_mut(&cid.cid()) {
            *content = Some(Content::of_root(cid.cid(), block).map_err(invalid)?);
        }
        let start = bounded(self.links.len(), CAR_LINKS_MAX)?;
        for link in pb::versioned_links(cid.cid(), block).map_err(invalid)? {
            let child = self.id_of(link)?;
            self.links.push(child);
        }
        self.records[id].links = start..bounded(self.links.len(), CAR_LINKS_MAX)?;
        self.records[id].len = Some(bounded(block.len(), u32::MAX)?);
        Ok(true)
    }

    /// Checks that every root is complete.
    ///
    /// # Errors
    /// [`CarError::Missing`] names the first absent block.
    pub fn finish(mut self) -> Result<CarSummary, CarError> {
        let mut roots = Vec::new();
        for cid in core::mem::take(&mut self.roots) {
            let content = self.root_contents.get(&cid.cid()).copied().flatten();
            let content = content.ok_or(CarError::Missing { root: cid, cid })?;
            roots.push(CarRoot { cid, content, dag_bytes: self.measure(cid)? });
        }
        let is_unreachable =
            |record: &&InventoryBlock| record.len.is_some() && record.dag_bytes.is_none();
        let unreachable_blocks = self.records.iter().filter(is_unreachable).count();
        Ok(CarSummary { roots, unreachable_blocks })
    }

    fn id_of(&mut self, cid: VersionedCid) -> Result<u32, CarError> {
        if let Some(id) = self.ids.get(&cid.cid()) {
            return Ok(*id);
        }
        let id = bounded(self.records.len(), CAR_BLOCKS_MAX - 1)?;
        self.ids.insert(cid.cid(), id);
        self.records.push(InventoryBlock { is_v0: cid.is_v0(), ..InventoryBlock::default() });
        Ok(id)
    }

    /// Computes the size of a DAG in post-order. Verified blocks cannot form a cycle.
    fn measure(&mut self, root: VersionedCid) -> Result<u64, CarError> {
        let root_id = self.id_of(root)?;
        // Each entry is a block, and whether its children were measured.
        let mut stack = vec![(root_id, false)];
        while let Some((id, is_expanded)) = stack.pop() {
            let record = &self.records[id as usize];
            if record.dag_bytes.is_some() {
                continue;
            }
            let Some(len) = record.len else {
                let cid = self.ids.iter().find(|(_, other)| **other == id);
                let cid = cid.map_or(root, |(cid, _)| VersionedCid::new(*cid, record.is_v0));
                return Err(CarError::Missing { root, cid });
            };
            let children = &self.links[record.links.start as usize..record.links.end as usize];
            if !is_expanded {
                stack.push((id, true));
                stack.extend(children.iter().rev().map(|child| (*child, false)));
                continue;
            }
            let total = children.iter().try_fold(u64::from(len), |sum, child| {
                sum.checked_add(self.records[*child as usize].dag_bytes?)
            });
            let source = DagError::Malformed { reason: "the total size overflows" };
            let total = total.ok_or(CarError::Block { cid: root, source })?;
            self.records[id as usize].dag_bytes = Some(total);
        }
        Ok(self.records[root_id as usize].dag_bytes.unwrap_or(0))
    }
}

fn bounded(count: usize, max: u32) -> Result<u32, CarError> {
    u32::try_from(count).ok().filter(|count| *count <= max).ok_or(CarError::TooLarge)
}

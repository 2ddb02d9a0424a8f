//! Reads a byte range of a file: decides which blocks to fetch, and returns their bytes in order.
//!
//! Parts of the file are keyed by offset. A part is first *known* from its parent, then
//! *requested*, then *supplied*. A supplied leaf becomes ready bytes, and a supplied node adds its
//! children.
//!
//! Leaves are requested in file order and never past a missing node, so the caller's window fills
//! with the bytes needed first. Nodes are prefetched. The caller fetches and verifies the blocks.

use core::ops::Range;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::error::{DagError, malformed};
use super::file_node::{Child, FileNode};
use crate::cid::{Cid, Codec};
use crate::limits::{
    BLOCK_BYTES_MAX, DAG_DEPTH_MAX, NODE_AHEAD_BYTES, NODES_AHEAD_MAX, READ_LINKS_AHEAD_MAX,
    READ_LINKS_MAX,
};

/// A half-open byte range of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ByteRange {
    pub start: u64,
    /// `None` means the end of the file. A larger value is clamped to it.
    pub end: Option<u64>,
}

/// A block to fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockRequest {
    pub cid: Cid,
    /// The block's expected size in bytes, or 0 if unknown, as for the root and interior nodes.
    pub bytes_hint: u64,
}

/// A subtree of the file at a known offset.
#[derive(Clone, Copy, Debug)]
struct FilePart {
    cid: Cid,
    /// The subtree's declared file bytes; `None` for the root.
    bytes: Option<u64>,
    bytes_hint: u64,
    depth: usize,
}

/// Reads a range of a file from blocks that the caller fetches. It cannot finish after an error.
///
/// A block that occurs several times is requested for each occurrence. Supplying it once serves all
/// occurrences requested so far. Unrequested blocks are ignored.
///
/// The caller limits read-ahead by the bytes in flight plus [`Reader::bytes_ready`]. It should also
/// limit the block count, because leaves may be tiny. If nothing is in flight and
/// [`Reader::next_bytes`] returns `None`, it must request a block even if the window seems full.
#[derive(Debug)]
pub struct Reader {
    wanted: ByteRange,
    size: Option<u64>,
    /// The range still to return. Empty until the size is known.
    left: Range<u64>,
    /// Known and unrequested parts that look like leaves, by offset. `nodes` has the rest.
    leaves: BTreeMap<u64, FilePart>,
    nodes: BTreeMap<u64, FilePart>,
    /// Parts requested and not yet supplied.
    awaited: BTreeMap<u64, FilePart>,
    awaited_by_cid: BTreeMap<Cid, BTreeSet<u64>>,
    /// The awaited parts that cannot be leaves. `awaited_dag_pb` has all that may have links.
    awaited_nodes: BTreeSet<u64>,
    awaited_dag_pb: BTreeSet<u64>,
    /// Supplied bytes not yet returned, trimmed to the range.
    ready: BTreeMap<u64, Bytes>,
    bytes_ready: u64,
}

impl Reader {
    /// Starts a read at `root`.
    #[must_use]
    pub fn new(root: Cid, range: ByteRange) -> Self {
        let part = FilePart { cid: root, bytes: None, bytes_hint: 0, depth: 0 };
        Self {
            wanted: range,
            size: None,
            left: 0..0,
            leaves: BTreeMap::new(),
            nodes: BTreeMap::from([(0, part)]),
            awaited: BTreeMap::new(),
            awaited_by_cid: BTreeMap::new(),
            awaited_nodes: BTreeSet::new(),
            awaited_dag_pb: BTreeSet::new(),
            ready: BTreeMap::new(),
            bytes_ready: 0,
        }
    }

    /// Returns the next block to fetch. Returns `None` when all are requested, and while it must
    /// wait for a node.
    ///
    /// Each part is requested once. The exception is a node that arrives when
    /// [`READ_LINKS_AHEAD_MAX`] links are already known, which is dropped and requested again
    /// later. Normal files never cause that. Cost: O(log links).
    pub fn next_wanted(&mut self) -> Option<BlockRequest> {
        let request_offset = self.request_offset()?;
        if let Some((start, part)) =
            self.nodes.first_key_value().map(|(start, part)| (*start, *part))
            && self.may_request_node(start, request_offset)
        {
            self.nodes.remove(&start);
            self.awaited_nodes.insert(start);
            return Some(self.request(start, part));
        }
        // A leaf is requested only if it precedes every missing node.
        let part = self.leaves.remove(&request_offset)?;
        Some(self.request(request_offset, part))
    }

    /// Supplies the verified bytes of a requested block, in any order.
    ///
    /// Cost: O(1) for a leaf, O(links · log links) for a node.
    ///
    /// # Errors
    /// [`DagError`] if the block does not match its parent, the content is not a file, or the range
    /// is outside it.
    pub fn supply(&mut self, cid: Cid, bytes: Bytes) -> Result<(), DagError> {
        let Some(offsets) = self.awaited_by_cid.remove(&cid) else { return Ok(()) };
        if bytes.len() > BLOCK_BYTES_MAX as usize {
            return Err(malformed("the block exceeds the size limit"));
        }
        let content = match cid.codec() {
            Codec::Raw => FileNode::leaf(bytes),
            Codec::DagPb => FileNode::decode(&bytes)?,
        };
        for start in offsets {
            self.awaited_nodes.remove(&start);
            self.awaited_dag_pb.remove(&start);
            if let Some(part) = self.awaited.remove(&start) {
                self.expand(start, part, &content)?;
            }
        }
        Ok(())
    }

    /// Returns the next bytes of the range, never empty. Returns `None` at the end, and while they
    /// are missing.
    pub fn next_bytes(&mut self) -> Option<Bytes> {
        let bytes = self.ready.remove(&self.left.start)?;
        self.left.start += bytes.len() as u64;
        self.bytes_ready -= bytes.len() as u64;
        Some(bytes)
    }

    /// Returns the file's total length, once the root has been supplied.
    #[must_use]
    pub const fn size(&self) -> Option<u64> {
        self.size
    }

    /// Returns the bytes supplied and not yet returned.
    #[must_use]
    pub const fn bytes_ready(&self) -> u64 {
        self.bytes_ready
    }

    /// Returns whether the whole range has been returned.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.size.is_some() && self.left.is_empty()
    }

    fn may_request_node(&self, start: u64, request_offset: u64) -> bool {
        self.is_due(start)
            || (start - request_offset <= NODE_AHEAD_BYTES
                && self.awaited_nodes.len() < NODES_AHEAD_MAX
                && self.links_known() + READ_LINKS_MAX * (self.awaited_nodes.len() + 1)
                    <= READ_LINKS_AHEAD_MAX)
    }

    /// Returns the number of known, unrequested links, which a malicious DAG could try to inflate.
    pub(super) fn links_known(&self) -> usize {
        self.leaves.len() + self.nodes.len()
    }

    fn request(&mut self, start: u64, part: FilePart) -> BlockRequest {
        self.awaited.insert(start, part);
        if part.cid.codec() == Codec::DagPb {
            self.awaited_dag_pb.insert(start);
        }
        self.awaited_by_cid.entry(part.cid).or_default().insert(start);
        BlockRequest { cid: part.cid, bytes_hint: part.bytes_hint }
    }

    /// Replaces the part at `start` with its data and children.
    fn expand(&mut self, start: u64, part: FilePart, content: &FileNode) -> Result<(), DagError> {
        match part.bytes {
            None => self.learn_size(content.file_bytes)?,
            Some(bytes) if bytes != content.file_bytes => {
                return Err(malformed("the size differs from the size in the parent node"));
            }
            Some(_) => {}
        }
        // Keep the children of a prefetched node only within the limit. Always keep those needed
        // next, so that the read progresses.
        let links = content.children.len();
        let is_too_many = links > 0 && self.links_known() + links > READ_LINKS_AHEAD_MAX;
        if is_too_many && !self.is_due(start) {
            self.nodes.insert(start, part);
            return Ok(());
        }
        let data_end = start + content.data.len() as u64;
        self.put_ready(start..data_end, &content.data);
        let mut child_start = data_end;
        for child in &content.children {
            let end = child_start + child.file_bytes;
            if child_start < self.left.end && end > self.left.start && end > child_start {
                self.learn_child(child_start, child, part.depth + 1)?;
            }
            child_start = end;
        }
        Ok(())
    }

    fn learn_size(&mut self, size: u64) -> Result<(), DagError> {
        let start = self.wanted.start;
        let end = self.wanted.end.unwrap_or(size).min(size);
        if start > end {
            return Err(DagError::RangeOutside { start, size });
        }
        self.size = Some(size);
        self.left = start..end;
        Ok(())
    }

    fn learn_child(&mut self, start: u64, child: &Child, depth: usize) -> Result<(), DagError> {
        if depth > DAG_DEPTH_MAX {
            return Err(malformed("the DAG exceeds the depth limit"));
        }
        let mut part =
            FilePart { cid: child.cid, bytes: Some(child.file_bytes), bytes_hint: 0, depth };
        let fits_block = child.file_bytes <= u64::from(BLOCK_BYTES_MAX);
        match child.cid.codec() {
            Codec::Raw if !fits_block => return Err(malformed("a leaf larger than any block")),
            // Other tools wrap leaves in dag-pb nodes, so treat anything that fits in a block as a
            // leaf. If that is wrong, later parts are merely requested a little early.
            Codec::DagPb if !fits_block => {
                self.nodes.insert(start, part);
            }
            Codec::Raw | Codec::DagPb => {
                part.bytes_hint = child.bytes_hint();
                self.leaves.insert(start, part);
            }
        }
        Ok(())
    }

    /// Returns the offset of the first part that is unrequested or is a missing node.
    fn request_offset(&self) -> Option<u64> {
        let leaf = self.leaves.first_key_value().map(|(start, _)| *start);
        let node = self.nodes.first_key_value().map(|(start, _)| *start);
        [leaf, node, self.awaited_nodes.first().copied()].into_iter().flatten().min()
    }

    /// Returns whether every part before `start` is requested and cannot add more links.
    fn is_due(&self, start: u64) -> bool {
        let awaited = self.awaited_dag_pb.first().copied();
        [self.request_offset(), awaited].into_iter().flatten().all(|other| start <= other)
    }

    /// Stores the portion of `bytes`, located at `span` in the file, that is within the range.
    fn put_ready(&mut self, span: Range<u64>, bytes: &Bytes) {
        let start = span.start.max(self.left.start);
        let end = span.end.min(self.left.end);
        if start >= end {
            return;
        }
        let offset = |at: u64| usize::try_from(at - span.start).unwrap_or(usize::MAX);
        self.ready.insert(start, bytes.slice(offset(start)..offset(end)));
        self.bytes_ready += end - start;
    }
}

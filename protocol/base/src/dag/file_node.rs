//! Decodes one block of a file into its inline data and its children's sizes.
//!
//! The sizes are checked here, so readers can add them without overflow.

use bytes::Bytes;

use super::error::{DagError, malformed};
use super::pb::Node;
use super::unixfs::{NodeKind, UnixFs};
use crate::cid::{Cid, Codec};
use crate::limits::BLOCK_BYTES_MAX;

/// One decoded block of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FileNode {
    /// Inline file data, which precedes that of the children.
    pub(super) data: Bytes,
    pub(super) children: Vec<Child>,
    /// The length of `data` plus the file bytes of all children.
    pub(super) file_bytes: u64,
}

/// A link in a file node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Child {
    pub(super) cid: Cid,
    /// The declared file bytes under the link.
    pub(super) file_bytes: u64,
    /// The declared block bytes under the link.
    pub(super) dag_bytes: u64,
}

impl Child {
    /// Returns the expected size of the child's block if it is a leaf.
    pub(super) fn bytes_hint(&self) -> u64 {
        match self.cid.codec() {
            Codec::Raw => self.file_bytes,
            // A dag-pb leaf is slightly larger than its data.
            Codec::DagPb => self.dag_bytes.max(self.file_bytes).min(u64::from(BLOCK_BYTES_MAX)),
        }
    }
}

impl FileNode {
    /// Wraps a raw block.
    pub(super) fn leaf(bytes: Bytes) -> Self {
        let file_bytes = bytes.len() as u64;
        Self { data: bytes, children: Vec::new(), file_bytes }
    }

    /// Decodes a dag-pb block.
    pub(super) fn decode(block: &Bytes) -> Result<Self, DagError> {
        let node = Node::decode(block, usize::MAX)?;
        let message = node.data.ok_or(DagError::NotAFile)?;
        let unixfs = UnixFs::decode(&message)?;
        match unixfs.kind {
            NodeKind::File | NodeKind::Raw => {}
            NodeKind::Directory | NodeKind::HamtShard => return Err(DagError::IsDirectory),
            NodeKind::Metadata | NodeKind::Symlink => return Err(DagError::NotAFile),
        }
        // This also bounds the links, because at most `READ_LINKS_MAX` sizes are decoded.
        if unixfs.block_sizes.len() != node.links.len() {
            return Err(malformed("the numbers of links and block sizes differ"));
        }
        let data = unixfs.data.unwrap_or_default();
        let mut file_bytes = data.len() as u64;
        let mut children = Vec::with_capacity(node.links.len());
        for (link, bytes) in node.links.iter().zip(unixfs.block_sizes) {
            let sum = file_bytes.checked_add(bytes);
            file_bytes = sum.ok_or(malformed("the total size overflows"))?;
            children.push(Child { cid: link.cid, file_bytes: bytes, dag_bytes: link.dag_bytes });
        }
        if unixfs.file_bytes.is_some_and(|declared| declared != file_bytes) {
            return Err(malformed("sizes that do not add up"));
        }
        Ok(Self { data, children, file_bytes })
    }
}

//! Determines from a root block alone whether it is a file or a directory.

use bytes::Bytes;

use super::directory;
use super::error::DagError;
use super::file_node::FileNode;
use crate::cid::{Cid, Codec};

/// The type of content under a root.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    File {
        /// The length that the root declares. Readers verify it as they go.
        size: u64,
    },
    Directory,
}

impl Content {
    /// Classifies a root block from its verified bytes. Cost: O(bytes).
    ///
    /// # Errors
    /// [`DagError::NotAFile`] if it is neither type, or another error if the block is malformed.
    pub fn of_root(cid: Cid, bytes: &Bytes) -> Result<Self, DagError> {
        let node = match cid.codec() {
            Codec::Raw => Ok(FileNode::leaf(bytes.clone())),
            Codec::DagPb => FileNode::decode(bytes),
        };
        match node {
            Ok(node) => Ok(Self::File { size: node.file_bytes }),
            Err(DagError::IsDirectory) => directory::parse_node(bytes).map(|_| Self::Directory),
            Err(err) => Err(err),
        }
    }
}

//! Block transfers between clusters. One request carries a slice of a large block or many small
//! blocks, so its size can follow the speed of the link. A [`Scheduler`] chooses the requests.

mod link;
mod scheduler;
#[cfg(test)]
mod scheduler_test;

use bytes::Bytes;
use protocol_base::Cid;
use protocol_base::format::blob;
use protocol_base::limits::{BLOCK_BYTES_MAX, BLOCK_PATH_LENGTH_MAX, CHUNK_BYTES};
use serde::{Deserialize, Serialize};

pub use scheduler::{Addresses, Delivery, Outgoing, Scheduler};

/// Blocks per request.
pub const PARTS_MAX: usize = 64;

/// Links in all paths of a request, each of which the responder must check.
const PATH_LINKS_MAX: usize = 512;

/// A block below a public root.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockPath {
    pub root: Cid,
    /// The chain of links from the root, which is excluded, to the block.
    pub path: Vec<Cid>,
    /// The length that the block's parent states. It only guides batching, and is not sent.
    #[serde(skip)]
    pub length_hint: Option<u32>,
}

impl BlockPath {
    #[must_use]
    pub const fn new(root: Cid, path: Vec<Cid>) -> Self {
        Self { root, path, length_hint: None }
    }

    #[must_use]
    pub fn cid(&self) -> Cid {
        self.path.last().copied().unwrap_or(self.root)
    }
}

/// Requests the bytes of blocks in order. The response has a [`Part`] for the first block, and may
/// end after any block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartsRequest {
    pub blocks: Vec<BlockPath>,
    /// Bytes to skip in the first block.
    pub offset: u32,
    /// The most bytes in all slices together.
    pub limit: u32,
}

/// The response for one block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Part {
    Slice {
        /// The length of the whole block.
        length: u32,
        #[serde(with = "blob")]
        bytes: Bytes,
    },
    /// The root is not public, or the path does not lead to the block.
    NotFound,
    /// The responder cannot read the block now.
    Unavailable,
}

impl Part {
    fn slice_bytes(&self) -> u32 {
        if let Self::Slice { bytes, .. } = self { length_of(bytes) } else { 0 }
    }
}

impl PartsRequest {
    #[must_use]
    pub const fn new(blocks: Vec<BlockPath>, offset: u32, limit: u32) -> Self {
        Self { blocks, offset, limit }
    }

    /// Returns whether the request is within the protocol's limits.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        let mut depths = self.blocks.iter().map(|block| block.path.len());
        (1..=PARTS_MAX).contains(&self.blocks.len())
            && (1..=CHUNK_BYTES).contains(&self.limit)
            && depths.clone().sum::<usize>() <= PATH_LINKS_MAX
            && depths.all(|depth| depth <= BLOCK_PATH_LENGTH_MAX)
    }

    /// Returns the bytes that a response may still carry after `parts`.
    #[must_use]
    pub fn room(&self, parts: &[Part]) -> u32 {
        parts.iter().map(Part::slice_bytes).fold(self.limit, u32::saturating_sub)
    }

    /// Returns the slice of `block` that follows `parts` in the response.
    #[must_use]
    pub fn slice(&self, parts: &[Part], block: &Bytes) -> Part {
        let length = length_of(block);
        Part::Slice { length, bytes: block.slice(self.range(parts, length)) }
    }

    fn range(&self, parts: &[Part], length: u32) -> core::ops::Range<usize> {
        let start = if parts.is_empty() { self.offset.min(length) } else { 0 };
        start as usize..start.saturating_add(self.room(parts)).min(length) as usize
    }

    /// Returns whether every slice has exactly the requested size.
    fn is_answered_by(&self, parts: &[Part]) -> bool {
        let fits = |(at, part): (usize, &Part)| match part {
            Part::Slice { length, bytes } => {
                *length <= BLOCK_BYTES_MAX && bytes.len() == self.range(&parts[..at], *length).len()
            }
            Part::NotFound | Part::Unavailable => true,
        };
        (1..=self.blocks.len()).contains(&parts.len()) && parts.iter().enumerate().all(fits)
    }
}

fn length_of(bytes: &Bytes) -> u32 {
    u32::try_from(bytes.len()).unwrap_or(u32::MAX)
}

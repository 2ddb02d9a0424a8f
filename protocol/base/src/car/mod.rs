//! CARv1 (content-addressable archive): a header that lists root CIDs, followed by blocks.
//!
//! Specification: <https://ipld.io/specs/transport/car/carv1/>

mod codec;
mod inventory;
#[cfg(test)]
mod tests;

pub use codec::{CarDecoder, CarItem, block_prefix, header, probe};
pub use inventory::{CarInventory, CarRoot, CarSummary};

use crate::cid::{CidError, VersionedCid};
use crate::dag::DagError;
use crate::error::Kind;
use crate::limits::{CAR_BLOCKS_MAX, CAR_LINKS_MAX};

/// Why an archive cannot be imported. Offsets count bytes from the start of the archive.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CarError {
    /// The header cannot be parsed.
    #[error("not a valid CAR file: {0}")]
    Header(&'static str),
    /// The header has a version other than 1.
    #[error("CAR version {0} is not supported; convert the file to CARv1")]
    Version(u64),
    /// A root or block has a CID that Shoal cannot store.
    #[error("at byte {offset}: {source}")]
    Cid {
        /// The start of the header or section.
        offset: u64,
        /// What is wrong with the CID.
        source: CidError,
    },
    /// A section has an invalid length or CID.
    #[error("the CAR is corrupt at byte {offset}: {reason}")]
    Section {
        /// The start of the section.
        offset: u64,
        /// What is wrong with the section.
        reason: &'static str,
    },
    /// A block's bytes do not hash to its CID.
    #[error("the CAR is corrupt at byte {offset}: block {cid} does not match its CID")]
    Hash {
        /// The start of the section.
        offset: u64,
        /// The CID that the section declares.
        cid: VersionedCid,
    },
    /// The input ends inside the header or a section.
    #[error("the CAR is truncated: it ends unexpectedly after {bytes} bytes")]
    Truncated {
        /// The length of the input.
        bytes: u64,
    },
    /// A block below a root is absent.
    #[error("the CAR is incomplete or truncated: block {cid} of root {root} is missing")]
    Missing {
        /// The root.
        root: VersionedCid,
        /// The absent block.
        cid: VersionedCid,
    },
    /// A block is not valid dag-pb, or a root is not a UnixFS file or directory.
    #[error("block {cid}: {source}")]
    Block {
        /// The block.
        cid: VersionedCid,
        /// What is wrong with the block.
        source: DagError,
    },
    /// The archive exceeds the limits of [`CarInventory`].
    #[error("the CAR has more than {CAR_BLOCKS_MAX} blocks or {CAR_LINKS_MAX} links")]
    TooLarge,
}

impl CarError {
    /// Distinguishes damaged archives from unsupported input.
    #[must_use]
    pub const fn kind(&self) -> Kind {
        match self {
            Self::Section { .. }
            | Self::Hash { .. }
            | Self::Truncated { .. }
            | Self::Missing { .. } => Kind::Corrupt,
            Self::Header(_)
            | Self::Version(_)
            | Self::Cid { .. }
            | Self::Block { .. }
            | Self::TooLarge => Kind::Invalid,
        }
    }
}

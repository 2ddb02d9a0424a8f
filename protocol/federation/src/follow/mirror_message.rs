//! The requests with which a follower keeps an exact copy, and with which mirrors form a swarm.

use protocol_base::format::{FormatError, decode, encode};
use protocol_base::limits::OVERLAY_REQUEST_BYTES_MAX;
use protocol_base::wire::is_address;
use protocol_base::{Cid, ClusterId};
use protocol_metadata::metadata::ObjectKey;
use protocol_metadata::metadata::follows::Folder;
use serde::{Deserialize, Serialize};

use crate::catalog::{OverlayRequest, OverlayResponse};

/// A request travels as a `Reconcile` for this reserved id, and its response as a `Block`. A build
/// without these requests responds `NotFound`.
const MARKER: ClusterId = ClusterId::from_bytes(*b"shoal/mirrors/01");
const NAME: &str = "a mirror's message";

/// The other mirrors that a peer works with in one swarm, and the addresses of each.
pub const MIRRORS_MAX: usize = 16;
pub const ADDRESSES_MAX: usize = 3;

/// The files and the blocks in one [`MirrorRequest::Blocks`].
pub(super) const FILES_MAX: usize = 64;
pub(super) const BLOCKS_MAX: usize = 2_048;

/// A root, and the first bytes of the digests of some blocks below it. A collision only wastes a request.
pub type WantedFile = (Cid, Vec<[u8; 4]>);

/// Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MirrorRequest {
    /// Asks whether the current catalog has every file of a folder. If that catalog lists the key
    /// `unlisted`, the response is [`Coverage::Filling`].
    Coverage { folder: Folder, unlisted: Option<ObjectKey> },
    /// Asks an origin for the other mirrors of a swarm, and to name the sender's `addresses` to them.
    Join { swarm: [u8; 32], addresses: Vec<String> },
    /// Asks another mirror which of these blocks it has.
    Blocks { swarm: [u8; 32], addresses: Vec<String>, files: Vec<WantedFile> },
}

/// Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MirrorResponse {
    Coverage(Coverage),
    /// The addresses of other mirrors.
    Mirrors(Vec<String>),
    /// The state of each file, in the order of the request.
    Blocks(Vec<FileState>),
}

/// What a mirror has of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileState {
    Missing,
    Complete,
    /// The mirror is fetching the file. It has the state of each block of the request.
    Partial(Vec<BlockState>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BlockState {
    Missing,
    /// The mirror has asked the origin for the block, or is about to store it.
    Coming,
    Stored,
}

/// What the absence of a name from an origin's catalog means. Variants are only appended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Coverage {
    /// The origin has not said, or is a mirror that is comparing its own copy.
    #[default]
    Unknown,
    /// The file may be about to appear, because a scan, a folder operation or a follow is running.
    Filling,
    /// The file may exist and be private.
    Partial,
    /// The origin has no such file.
    Whole,
}

impl MirrorRequest {
    pub fn to_overlay(&self) -> Result<OverlayRequest, FormatError> {
        let message = encode(NAME, self, OVERLAY_REQUEST_BYTES_MAX)?;
        Ok(OverlayRequest::Reconcile { cluster: MARKER, message })
    }

    /// Returns `None` for any other kind of request.
    pub fn from_overlay(request: &OverlayRequest) -> Result<Option<Self>, FormatError> {
        let OverlayRequest::Reconcile { cluster: MARKER, message } = request else {
            return Ok(None);
        };
        let request = decode(NAME, message, OVERLAY_REQUEST_BYTES_MAX)?;
        let is_valid = match &request {
            Self::Coverage { folder, .. } => folder.is_valid(),
            Self::Join { addresses, .. } => are_addresses(addresses, ADDRESSES_MAX),
            Self::Blocks { addresses, files, .. } => {
                are_addresses(addresses, ADDRESSES_MAX)
                    && files.len() <= FILES_MAX
                    && files.iter().map(|(_, blocks)| blocks.len()).sum::<usize>() <= BLOCKS_MAX
            }
        };
        is_valid.then_some(Some(request)).ok_or_else(exceeds_limit)
    }
}

impl MirrorResponse {
    pub fn to_overlay(&self) -> Result<OverlayResponse, FormatError> {
        encode(NAME, self, OVERLAY_REQUEST_BYTES_MAX).map(OverlayResponse::Block)
    }

    /// Decodes the body of a `Block`.
    pub fn decode(body: &[u8]) -> Result<Self, FormatError> {
        let response = decode(NAME, body, OVERLAY_REQUEST_BYTES_MAX)?;
        let is_valid = match &response {
            Self::Coverage(_) => true,
            Self::Mirrors(addresses) => are_addresses(addresses, MIRRORS_MAX * ADDRESSES_MAX),
            Self::Blocks(files) => files.len() <= FILES_MAX,
        };
        is_valid.then_some(response).ok_or_else(exceeds_limit)
    }
}

fn are_addresses(addresses: &[String], count_max: usize) -> bool {
    addresses.len() <= count_max && addresses.iter().all(|it| is_address(it))
}

fn exceeds_limit() -> FormatError {
    FormatError::malformed(NAME, "it exceeds a protocol limit")
}

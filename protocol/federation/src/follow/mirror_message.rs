//! The requests with which a follower keeps an exact mirror.

use protocol_base::ClusterId;
use protocol_base::format::{FormatError, decode, encode};
use protocol_base::limits::OVERLAY_REQUEST_BYTES_MAX;
use protocol_metadata::metadata::ObjectKey;
use protocol_metadata::metadata::follows::Folder;
use serde::{Deserialize, Serialize};

use crate::catalog::{OverlayRequest, OverlayResponse};

/// A request travels as a `Reconcile` for this reserved id, and its response as a `Block`. A build
/// without these requests responds `NotFound`.
const MARKER: ClusterId = ClusterId::from_bytes(*b"shoal/mirrors/01");
const NAME: &str = "a mirror's message";

/// Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MirrorRequest {
    /// Asks whether the current catalog has every file of a folder. If that catalog lists the key
    /// `unlisted`, the response is [`Coverage::Filling`].
    Coverage { folder: Folder, unlisted: Option<ObjectKey> },
}

/// Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MirrorResponse {
    Coverage(Coverage),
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
        decode(NAME, body, OVERLAY_REQUEST_BYTES_MAX)
    }
}

fn exceeds_limit() -> FormatError {
    FormatError::malformed(NAME, "it exceeds a protocol limit")
}

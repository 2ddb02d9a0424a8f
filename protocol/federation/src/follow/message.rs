//! The requests that a follower sends to its origin, apart from those for catalogs and blocks.

use protocol_base::format::{FormatError, decode, encode};
use protocol_base::limits::OVERLAY_REQUEST_BYTES_MAX;
use protocol_base::{Cid, ClusterId};
use protocol_metadata::metadata::ObjectName;
use protocol_metadata::metadata::follows::{Folder, StallCause};
use serde::{Deserialize, Serialize};

use crate::catalog::OverlayRequest;

/// A request travels as a `Reconcile` for this reserved id.
const MARKER: ClusterId = ClusterId::from_bytes(*b"shoal/follower/1");
const NAME: &str = "a follower's request";

/// A request to an origin. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FollowerRequest {
    /// Asks for the `mtime` of a published file, which its entry lacks. The response is a `Block`
    /// with that text, or `NotFound`.
    Date { name: ObjectName, root: Cid },
    /// Tells a friend why a follow of `cluster` is not up to date, or that this has ended.
    Notice { cluster: ClusterId, follow: u64, stall: Option<Stall> },
    /// Asks whether a published folder or bucket overlaps `folder`, which the catalog does not show.
    /// The response is a `Block` with the byte 1 or 0.
    IsPublished { folder: Folder },
    /// Asks for the peer's clock. The response is a `Block` with Unix milliseconds, as a big-endian u64.
    Clock,
}

/// A folder of the origin whose copy is not up to date.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stall {
    pub folder: Folder,
    pub cause: StallCause,
}

impl FollowerRequest {
    pub fn to_overlay(&self) -> Result<OverlayRequest, FormatError> {
        let message = encode(NAME, self, OVERLAY_REQUEST_BYTES_MAX)?;
        Ok(OverlayRequest::Reconcile { cluster: MARKER, message })
    }

    /// Returns `None` for any other kind of request.
    pub fn from_overlay(request: &OverlayRequest) -> Result<Option<Self>, FormatError> {
        let OverlayRequest::Reconcile { cluster: MARKER, message } = request else {
            return Ok(None);
        };
        match decode(NAME, message, OVERLAY_REQUEST_BYTES_MAX)? {
            Self::Notice { stall: Some(Stall { folder, .. }), .. }
            | Self::IsPublished { folder }
                if !folder.is_valid() =>
            {
                Err(FormatError::Malformed { what: NAME, detail: "invalid folder".to_owned() })
            }
            request @ (Self::Date { .. }
            | Self::Notice { .. }
            | Self::IsPublished { .. }
            | Self::Clock) => Ok(Some(request)),
        }
    }
}

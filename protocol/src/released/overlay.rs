//! The released messages between clusters. `docs/internals/protocol.md` describes them.

use bytes::Bytes;
use protocol_base::format::{Blob, blob, decode, encode};
use protocol_base::limits::{OVERLAY_REQUEST_BYTES_MAX, OVERLAY_RESPONSE_BYTES_MAX};
use protocol_base::{Cid, ClusterId};
use protocol_federation::catalog::{
    self, CatalogError, CatalogVersion, EntryId, RemainingEntries, SignedEntry, Tally,
};
use serde::{Deserialize, Serialize};

/// A request from a peer of another cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Question")]
pub enum OverlayRequest {
    Heads,
    Reconcile {
        cluster: ClusterId,
        #[serde(with = "blob")]
        message: Bytes,
    },
    Entries {
        cluster: ClusterId,
        ids: Vec<EntryId>,
    },
    Block {
        root: Cid,
        path: Vec<Cid>,
    },
    CompareHeads {
        #[serde(with = "blob")]
        message: Bytes,
    },
    HeadsOf {
        clusters: Vec<ClusterId>,
    },
    Changes {
        cluster: ClusterId,
        after: u64,
        has: Option<Tally>,
    },
    Summary {
        cluster: ClusterId,
        from: u64,
    },
    Search {
        cluster: ClusterId,
        query: String,
        limit: u32,
    },
}

/// The response to a [`OverlayRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Answer")]
pub enum OverlayResponse {
    Heads(Vec<Blob>),
    Reconcile {
        #[serde(with = "blob")]
        head: Bytes,
        #[serde(with = "blob")]
        message: Bytes,
    },
    Entries(Vec<SignedEntry>),
    Block(#[serde(with = "blob")] Bytes),
    NotFound,
    Busy {
        retry_after_ms: u32,
    },
    Compared(#[serde(with = "blob")] Bytes),
    Changes {
        #[serde(with = "blob")]
        head: Bytes,
        left: RemainingEntries,
        entries: Vec<SignedEntry>,
        next: Option<u64>,
    },
    Summary {
        standing: CatalogVersion,
        length: u64,
        #[serde(with = "blob")]
        part: Bytes,
    },
    Found(Vec<SignedEntry>),
}

impl OverlayRequest {
    #[must_use]
    pub const fn catalog(&self) -> Option<ClusterId> {
        match self {
            Self::Reconcile { cluster, .. }
            | Self::Entries { cluster, .. }
            | Self::Changes { cluster, .. }
            | Self::Summary { cluster, .. }
            | Self::Search { cluster, .. } => Some(*cluster),
            Self::Heads | Self::HeadsOf { .. } | Self::CompareHeads { .. } | Self::Block { .. } => {
                None
            }
        }
    }

    pub fn encode(&self) -> Result<Bytes, CatalogError> {
        Ok(encode("a catalog request", self, OVERLAY_REQUEST_BYTES_MAX)?)
    }

    /// Decodes a message that is within the protocol's limits.
    pub fn decode(bytes: &[u8]) -> Result<Self, CatalogError> {
        catalog::OverlayRequest::decode(bytes)?;
        Ok(decode("a catalog request", bytes, OVERLAY_REQUEST_BYTES_MAX)?)
    }
}

impl OverlayResponse {
    pub fn encode(&self) -> Result<Bytes, CatalogError> {
        Ok(encode("a response", self, OVERLAY_RESPONSE_BYTES_MAX)?)
    }

    /// Decodes a message that is within the protocol's limits.
    pub fn decode(bytes: &[u8]) -> Result<Self, CatalogError> {
        catalog::OverlayResponse::decode(bytes)?;
        Ok(decode("a response", bytes, OVERLAY_RESPONSE_BYTES_MAX)?)
    }
}

//! The requests and responses exchanged between peers of different clusters.
//!
//! Anyone can send a request, so none can name private data. A block is requested by its path from
//! a public root. Each response fits in one message, and longer results take several requests.

use bytes::Bytes;
use protocol_base::format::{Blob, blob, decode, encode};
use protocol_base::limits::{
    BLOCK_PATH_LENGTH_MAX, CATALOG_RUNS_MAX, HEADS_PER_RESPONSE_MAX, OVERLAY_IDS_MAX,
    OVERLAY_REQUEST_BYTES_MAX, OVERLAY_RESPONSE_BYTES_MAX, SEARCH_HITS_MAX, SEARCH_QUERY_BYTES_MAX,
};
use protocol_base::{Cid, ClusterId};
use serde::{Deserialize, Serialize};

use super::parts::{PARTS_MAX, Part, PartsRequest};
use super::{
    CatalogError, CatalogVersion, EntryId, Greeting, RemainingEntries, SignedEntry, Tally,
};

/// [`OverlayRequest::Parts`] travels as a `Reconcile` for this reserved id. A build that lacks
/// such a request responds `NotFound`, whereas an unknown variant would make it look offline.
const PARTS_MARKER: ClusterId = ClusterId::from_bytes(*b"shoal/parts/0001");

/// A request from a peer of another cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OverlayRequest {
    /// Requests the latest known heads, starting with the responder's own cluster.
    Heads,
    /// One round of set reconciliation over the responder's catalog.
    Reconcile {
        cluster: ClusterId,
        /// The negentropy message that describes the requester's set.
        #[serde(with = "blob")]
        message: Bytes,
    },
    /// Requests entries of the responder's catalog.
    Entries {
        cluster: ClusterId,
        /// The ids of the requested entries; at most [`OVERLAY_IDS_MAX`].
        ids: Vec<EntryId>,
    },
    /// Requests a block of a public object.
    Block {
        /// The object's root.
        root: Cid,
        /// The chain of links from the root, which is excluded, to the requested block. Empty to
        /// request the root.
        path: Vec<Cid>,
    },
    /// One round of set reconciliation over the heads that both peers know.
    CompareHeads {
        /// The negentropy message that describes the requester's set.
        #[serde(with = "blob")]
        message: Bytes,
    },
    /// Requests the latest heads of specific clusters.
    HeadsOf {
        /// The clusters whose heads are requested. There are fewer than [`HEADS_PER_RESPONSE_MAX`], because the
        /// responder adds its own head.
        clusters: Vec<ClusterId>,
    },
    /// Requests the changes to the responder's catalog since the requester's last complete pull.
    Changes {
        cluster: ClusterId,
        /// The sequence of the requester's last entry, or 0 if it has none.
        after: u64,
        /// The tally of the requester's entries up to `after`, or `None` if an earlier request checked them.
        has: Option<Tally>,
    },
    /// Requests part of the responder's catalog summary (see [`crate::search::Summary`]).
    Summary {
        cluster: ClusterId,
        /// Byte offset into the summary.
        from: u64,
    },
    /// Searches the responder's catalog.
    Search {
        cluster: ClusterId,
        /// The query as the user typed it; at most [`SEARCH_QUERY_BYTES_MAX`] bytes.
        query: String,
        /// Maximum number of hits, from 1 to [`SEARCH_HITS_MAX`].
        limit: u32,
    },
    /// Requests slices of public blocks.
    Parts(PartsRequest),
    /// Exchanges rosters with a friend.
    Greet(Greeting),
    /// Redeems an invitation, which makes the requester's cluster a friend.
    Befriend { secret: [u8; 32], greeting: Greeting },
}

/// The response to a [`OverlayRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OverlayResponse {
    /// Signed heads: at most [`HEADS_PER_RESPONSE_MAX`].
    Heads(Vec<Blob>),
    /// One round of catalog reconciliation.
    Reconcile {
        /// The signed head of the version that was compared.
        #[serde(with = "blob")]
        head: Bytes,
        /// The negentropy response.
        #[serde(with = "blob")]
        message: Bytes,
    },
    /// The requested entries that exist, as many as fit. There is always room for the first.
    Entries(Vec<SignedEntry>),
    Block(#[serde(with = "blob")] Bytes),
    /// The object does not exist, is not public or does not contain the block. Also the response to
    /// a requester that would have to be a friend.
    NotFound,
    /// The responder is overloaded.
    Busy {
        retry_after_ms: u32,
    },
    /// The negentropy response for one round of head reconciliation.
    Compared(#[serde(with = "blob")] Bytes),
    /// The changes since the requester's last pull.
    Changes {
        /// The signed head of the version that this response describes.
        #[serde(with = "blob")]
        head: Bytes,
        /// Which of the requester's entries are still published.
        left: RemainingEntries,
        /// New entries in sequence order, as many as fit.
        entries: Vec<SignedEntry>,
        /// The `after` value for the next request, or `None` if there are no more entries.
        next: Option<u64>,
    },
    /// Part of a catalog summary.
    Summary {
        /// A lower bound on the catalog version that was summarised. The same in all parts.
        version: CatalogVersion,
        /// Total size of the summary in bytes.
        length: u64,
        /// The bytes from the requested offset.
        #[serde(with = "blob")]
        part: Bytes,
    },
    /// Search hits, best first.
    Found(Vec<SignedEntry>),
    Parts(Vec<Part>),
    /// The responder accepts the requester as a friend.
    Greeted(Greeting),
    /// The invitation is valid, but the responder cannot add another friend.
    Declined,
}

impl OverlayRequest {
    /// Returns the cluster whose catalog the request concerns, if there is a single one.
    #[must_use]
    pub const fn catalog(&self) -> Option<ClusterId> {
        match self {
            Self::Reconcile { cluster, .. }
            | Self::Entries { cluster, .. }
            | Self::Changes { cluster, .. }
            | Self::Summary { cluster, .. }
            | Self::Search { cluster, .. } => Some(*cluster),
            Self::Heads
            | Self::HeadsOf { .. }
            | Self::CompareHeads { .. }
            | Self::Block { .. }
            | Self::Parts(_)
            | Self::Greet(_)
            | Self::Befriend { .. } => None,
        }
    }

    /// Encodes the request.
    ///
    /// # Errors
    /// [`CatalogError::Format`] if it is too long.
    pub fn encode(&self) -> Result<Bytes, CatalogError> {
        if let Self::Parts(request) = self {
            let message = encode("a catalog request", request, OVERLAY_REQUEST_BYTES_MAX)?;
            return Self::Reconcile { cluster: PARTS_MARKER, message }.encode();
        }
        Ok(encode("a catalog request", self, OVERLAY_REQUEST_BYTES_MAX)?)
    }

    /// Decodes a request.
    ///
    /// # Errors
    /// [`CatalogError::Format`] if it is malformed or exceeds a protocol limit.
    pub fn decode(bytes: &[u8]) -> Result<Self, CatalogError> {
        let mut request: Self = decode("a catalog request", bytes, OVERLAY_REQUEST_BYTES_MAX)?;
        if let Self::Reconcile { cluster: PARTS_MARKER, message } = &request {
            request = Self::Parts(decode("a catalog request", message, OVERLAY_REQUEST_BYTES_MAX)?);
        }
        let exceeds_limit = match &request {
            Self::Entries { ids, .. } => ids.is_empty() || ids.len() > OVERLAY_IDS_MAX,
            Self::Block { path, .. } => path.len() > BLOCK_PATH_LENGTH_MAX,
            Self::HeadsOf { clusters } => clusters.len() >= HEADS_PER_RESPONSE_MAX,
            Self::Search { query, limit, .. } => {
                let limit = usize::try_from(*limit).unwrap_or(usize::MAX);
                query.len() > SEARCH_QUERY_BYTES_MAX || !(1..=SEARCH_HITS_MAX).contains(&limit)
            }
            Self::Parts(request) => !request.is_valid(),
            Self::Heads
            | Self::Greet(_)
            | Self::Befriend { .. }
            | Self::Reconcile { .. }
            | Self::CompareHeads { .. }
            | Self::Changes { .. }
            | Self::Summary { .. } => false,
        };
        if exceeds_limit {
            Err(malformed("a catalog request", "the request exceeds a protocol limit"))
        } else {
            Ok(request)
        }
    }
}

impl OverlayResponse {
    /// Encodes the response.
    ///
    /// # Errors
    /// [`CatalogError::Format`] if it is too long.
    pub fn encode(&self) -> Result<Bytes, CatalogError> {
        Ok(encode("a response", self, OVERLAY_RESPONSE_BYTES_MAX)?)
    }

    /// Decodes a response.
    ///
    /// # Errors
    /// [`CatalogError::Format`] if it is malformed or exceeds a protocol limit.
    pub fn decode(bytes: &[u8]) -> Result<Self, CatalogError> {
        let answer = decode("a response", bytes, OVERLAY_RESPONSE_BYTES_MAX)?;
        let exceeds_limit = match &answer {
            Self::Heads(heads) => heads.len() > HEADS_PER_RESPONSE_MAX,
            Self::Entries(entries) => entries.len() > OVERLAY_IDS_MAX,
            Self::Changes { entries, left, .. } => {
                let runs =
                    if let RemainingEntries::Runs { runs, .. } = left { runs.len() } else { 0 };
                entries.len() > OVERLAY_IDS_MAX || runs > CATALOG_RUNS_MAX
            }
            Self::Found(entries) => entries.len() > SEARCH_HITS_MAX,
            Self::Parts(parts) => parts.len() > PARTS_MAX,
            Self::Reconcile { .. }
            | Self::Greeted(_)
            | Self::Declined
            | Self::Block(_)
            | Self::NotFound
            | Self::Busy { .. }
            | Self::Compared(_)
            | Self::Summary { .. } => false,
        };
        if exceeds_limit {
            Err(malformed("a response", "the response exceeds a protocol limit"))
        } else {
            Ok(answer)
        }
    }
}

pub(super) fn malformed(what: &'static str, detail: &str) -> CatalogError {
    CatalogError::Format(protocol_base::format::FormatError::Malformed {
        what,
        detail: detail.to_owned(),
    })
}

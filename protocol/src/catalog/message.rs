//! What peers of different clusters ask each other, and are told.
//!
//! Nobody needs to be a member to ask, so no question can name anything that is not public: blocks are asked for by the way that
//! leads to them from a public root. Never: more than fits one message; whoever wants more asks again.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{CatalogError, EntryId, Left, SignedEntry, Standing, Tally};
use crate::format::{Blob, blob, decode, encode};
use crate::limits::{
    CATALOG_CLUSTERS_TOLD_MAX, CATALOG_RUNS_MAX, OVERLAY_ANSWER_BYTES_MAX, OVERLAY_IDS_MAX,
    OVERLAY_QUESTION_BYTES_MAX, SEARCH_HITS_MAX, SEARCH_QUERY_BYTES_MAX, WAY_BLOCKS_MAX,
};
use crate::{Cid, ClusterId};

/// What somebody of another cluster asks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Question {
    /// For the latest heads that this peer knows, its own cluster's first.
    Heads,
    /// For what of this cluster's catalog differs, by the protocol of set reconciliation.
    Reconcile {
        /// Whose catalog.
        cluster: ClusterId,
        /// What the asker has, in short.
        #[serde(with = "blob")]
        message: Bytes,
    },
    /// For entries of this cluster's catalog.
    Entries {
        /// Whose.
        cluster: ClusterId,
        /// Which: at most [`OVERLAY_IDS_MAX`].
        ids: Vec<EntryId>,
    },
    /// For a block of a public object.
    Block {
        /// The object's root.
        root: Cid,
        /// The blocks on the way from the root, which is not among them, to the one that is wanted: each is linked to by the one
        /// before. None: the root itself is wanted.
        path: Vec<Cid>,
    },
    /// For which heads of other clusters differ, by the protocol of set reconciliation.
    CompareHeads {
        /// What the asker has, in short.
        #[serde(with = "blob")]
        message: Bytes,
    },
    /// For the latest heads of these clusters.
    HeadsOf {
        /// Which: fewer than [`CATALOG_CLUSTERS_TOLD_MAX`], as the head of the cluster that answers comes with them.
        clusters: Vec<ClusterId>,
    },
    /// For what changed in this cluster's catalog since the asker had all of it.
    Changes {
        /// Whose.
        cluster: ClusterId,
        /// The last entry that the asker has, by its sequence; 0: none.
        after: u64,
        /// What it has up to there; `None`: that was settled by the question before.
        has: Option<Tally>,
    },
    /// For a part of the summary of this cluster's catalog (see [`crate::search::Summary`]).
    Summary {
        /// Whose.
        cluster: ClusterId,
        /// Bytes before it.
        from: u64,
    },
    /// For entries of this cluster's catalog that fit.
    Search {
        /// Whose.
        cluster: ClusterId,
        /// What is looked for, as people type it: at most [`SEARCH_QUERY_BYTES_MAX`].
        query: String,
        /// How many at most: 1 to [`SEARCH_HITS_MAX`].
        limit: u32,
    },
}

/// What it is told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// Signed heads: at most [`CATALOG_CLUSTERS_TOLD_MAX`].
    Heads(Vec<Blob>),
    /// What differs, and how the catalog that it was compared with stands.
    Reconcile {
        /// The signed head.
        #[serde(with = "blob")]
        head: Bytes,
        /// The answer of the protocol.
        #[serde(with = "blob")]
        message: Bytes,
    },
    /// The entries that there are, and that fit; the first of those asked for at least.
    Entries(Vec<SignedEntry>),
    /// The block.
    Block(#[serde(with = "blob")] Bytes),
    /// There is no such public object, or it has no such block.
    NotFound,
    /// Not now.
    Busy {
        /// When it may be better.
        retry_after_ms: u32,
    },
    /// Which heads differ: the answer of the protocol.
    Compared(#[serde(with = "blob")] Bytes),
    /// What changed.
    Changes {
        /// The signed head of the catalog that this is said of.
        #[serde(with = "blob")]
        head: Bytes,
        /// What is left of what the asker has.
        left: Left,
        /// Entries behind that, in their order: those that fit.
        entries: Vec<SignedEntry>,
        /// Behind which to ask for more; `None`: there are none.
        next: Option<u64>,
    },
    /// A part of a summary.
    Summary {
        /// At which the catalog was at least, when the summary was made. All parts of one summary tell the same.
        standing: Standing,
        /// Bytes of all of it.
        length: u64,
        /// Those that follow what was asked for.
        #[serde(with = "blob")]
        part: Bytes,
    },
    /// The entries that fit best, best first.
    Found(Vec<SignedEntry>),
}

impl Question {
    /// Returns whose catalog is asked about; `None` for what is of no single one.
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

    /// Returns its bytes.
    ///
    /// # Errors
    /// [`CatalogError::Format`] when it is too long.
    pub fn encode(&self) -> Result<Bytes, CatalogError> {
        Ok(encode("a catalog request", self, OVERLAY_QUESTION_BYTES_MAX)?)
    }

    /// Returns the question of bytes.
    ///
    /// # Errors
    /// [`CatalogError::Format`] when they are none, or ask for too much.
    pub fn decode(bytes: &[u8]) -> Result<Self, CatalogError> {
        let question = decode("a catalog request", bytes, OVERLAY_QUESTION_BYTES_MAX)?;
        let asks_too_much = match &question {
            Self::Entries { ids, .. } => ids.is_empty() || ids.len() > OVERLAY_IDS_MAX,
            Self::Block { path, .. } => path.len() > WAY_BLOCKS_MAX,
            Self::HeadsOf { clusters } => clusters.len() >= CATALOG_CLUSTERS_TOLD_MAX,
            Self::Search { query, limit, .. } => {
                let limit = usize::try_from(*limit).unwrap_or(usize::MAX);
                query.len() > SEARCH_QUERY_BYTES_MAX || !(1..=SEARCH_HITS_MAX).contains(&limit)
            }
            Self::Heads
            | Self::Reconcile { .. }
            | Self::CompareHeads { .. }
            | Self::Changes { .. }
            | Self::Summary { .. } => false,
        };
        if asks_too_much {
            Err(malformed("a catalog request", "the request exceeds a protocol limit"))
        } else {
            Ok(question)
        }
    }
}

impl Answer {
    /// Returns its bytes.
    ///
    /// # Errors
    /// [`CatalogError::Format`] when it is too long.
    pub fn encode(&self) -> Result<Bytes, CatalogError> {
        Ok(encode("a response", self, OVERLAY_ANSWER_BYTES_MAX)?)
    }

    /// Returns the answer of bytes.
    ///
    /// # Errors
    /// [`CatalogError::Format`] when they are none, or tell more than was asked for.
    pub fn decode(bytes: &[u8]) -> Result<Self, CatalogError> {
        let answer = decode("a response", bytes, OVERLAY_ANSWER_BYTES_MAX)?;
        let tells_too_much = match &answer {
            Self::Heads(heads) => heads.len() > CATALOG_CLUSTERS_TOLD_MAX,
            Self::Entries(entries) => entries.len() > OVERLAY_IDS_MAX,
            Self::Changes { entries, left, .. } => {
                let runs = if let Left::Runs { runs, .. } = left { runs.len() } else { 0 };
                entries.len() > OVERLAY_IDS_MAX || runs > CATALOG_RUNS_MAX
            }
            Self::Found(entries) => entries.len() > SEARCH_HITS_MAX,
            Self::Reconcile { .. }
            | Self::Block(_)
            | Self::NotFound
            | Self::Busy { .. }
            | Self::Compared(_)
            | Self::Summary { .. } => false,
        };
        if tells_too_much {
            Err(malformed("a response", "the response exceeds a protocol limit"))
        } else {
            Ok(answer)
        }
    }
}

fn malformed(what: &'static str, detail: &str) -> CatalogError {
    CatalogError::Format(crate::format::FormatError::Malformed { what, detail: detail.to_owned() })
}

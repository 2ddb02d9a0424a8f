//! The messages of a content search between clusters.
//!
//! A request travels as the body of an
//! [`OverlayRequest::Reconcile`] for a reserved cluster ID, and its response as the body of an
//! [`OverlayResponse::Compared`]. A build without content search responds `NotFound`, as it does for
//! any catalog but its own. An undecodable request would get no response, and the requester could
//! not tell an older peer from an offline one.

use core::ops::Range;

use protocol_base::ClusterId;
use protocol_base::format::{FormatError, decode, encode};
use protocol_base::limits::{SEARCH_HITS_MAX, SEARCH_QUERY_BYTES_MAX, SNIPPET_CHARS_MAX};
use serde::{Deserialize, Serialize};

use super::{ContentSummary, SummaryDigest};
use crate::catalog::{OverlayRequest, OverlayResponse, SignedEntry};
use crate::search::{BEST_QUERY_BYTES_MAX, Tier};
use crate::text::Snippet;

/// Marks a content request. Cluster IDs are hashes of keys, so no cluster has this one. A change to
/// the summary's hash or to the tokenizer needs a new marker.
const MARKER: ClusterId = ClusterId::from_bytes(*b"shoal/contents/1");
/// Marks [`ContentRequest::Rank`], so that a build without it responds `NotFound` instead of `Busy`.
const RANK_MARKER: ClusterId = ClusterId::from_bytes(*b"shoal/contents/2");

const REQUEST_NAME: &str = "a content search request";
const RESPONSE_NAME: &str = "a content search response";

/// The longest query, with a cluster ID and framing.
const REQUEST_BYTES_MAX: usize = SEARCH_QUERY_BYTES_MAX + 32;
const RANK_REQUEST_BYTES_MAX: usize = BEST_QUERY_BYTES_MAX + 32;
/// The missing words of one hit. Further words are left out.
const MISSING_BYTES_MAX: usize = 1_024;
/// Room for a summary, or for a full page of entries with snippets.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// A request about a cluster's published text. The response is `NotFound` if the cluster has none,
/// and `Busy` if the requester should try another peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ContentRequest {
    /// Requests the digest of the current summary.
    Probe,
    /// Requests the current summary.
    Summary,
    /// Requests the documents that match a query, except those whose names alone match it.
    Search { query: String },
    /// Requests the best documents for a [`crate::search::BestQuery`].
    Rank { query: String },
}

impl ContentRequest {
    /// Returns the overlay request that carries this one to `cluster`.
    pub fn to_overlay(&self, cluster: ClusterId) -> Result<OverlayRequest, FormatError> {
        let marker = if matches!(self, Self::Rank { .. }) { RANK_MARKER } else { MARKER };
        let message = encode(REQUEST_NAME, &(cluster, self), self.bytes_max())?;
        Ok(OverlayRequest::Reconcile { cluster: marker, message })
    }

    /// Returns the content request that `request` carries, if any, and the cluster that it is for.
    pub fn from_overlay(
        request: &OverlayRequest,
    ) -> Result<Option<(ClusterId, Self)>, FormatError> {
        let OverlayRequest::Reconcile { cluster: MARKER | RANK_MARKER, message } = request else {
            return Ok(None);
        };
        let (cluster, request): (_, Self) = decode(REQUEST_NAME, message, RANK_REQUEST_BYTES_MAX)?;
        if message.len() > request.bytes_max() {
            let detail = "its query is too long".to_owned();
            return Err(FormatError::Malformed { what: REQUEST_NAME, detail });
        }
        Ok(Some((cluster, request)))
    }

    const fn bytes_max(&self) -> usize {
        if matches!(self, Self::Rank { .. }) { RANK_REQUEST_BYTES_MAX } else { REQUEST_BYTES_MAX }
    }
}

/// The response to a [`ContentRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ContentResponse {
    /// The peer accepts queries. The digest is absent until a changed summary has been rebuilt.
    Ready(Option<SummaryDigest>),
    Summary(ContentSummary),
    /// At most [`SEARCH_HITS_MAX`] hits, best first.
    Found(Vec<ContentHit>),
    /// Like `Found`, for [`ContentRequest::Rank`].
    Ranked(Vec<RankedHit>),
}

/// A published document that matches a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentHit {
    pub entry: SignedEntry,
    /// Absent if the responder ran out of time for snippets or no longer has the text.
    pub snippet: Option<Snippet>,
}

/// A hit with its publisher's rating, which depends only on published documents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RankedHit {
    pub hit: ContentHit,
    pub tier: Tier,
    pub strength: Strength,
    /// The query's words that the document lacks, separated by spaces.
    pub missing: String,
}

impl RankedHit {
    #[must_use]
    pub fn new(hit: ContentHit, tier: Tier, strength: Strength, missing: &[String]) -> Self {
        let mut missing = missing.join(" ");
        while missing.len() > MISSING_BYTES_MAX {
            missing.truncate(missing.rfind(' ').unwrap_or(0));
        }
        Self { hit, tier, strength, missing }
    }
}

/// The position of a score among those of its tier. No value reaches another tier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Strength(pub u16);

impl Strength {
    const STEPS: f64 = 65_536.0;

    #[must_use]
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it saturates")]
    pub fn of(score: f64, tier: &Range<f64>) -> Self {
        Self(((score - tier.start) / (tier.end - tier.start) * Self::STEPS) as u16)
    }

    /// Returns the score at this position.
    #[must_use]
    pub fn within(self, tier: &Range<f64>) -> f64 {
        tier.start + (tier.end - tier.start) * f64::from(self.0) / Self::STEPS
    }
}

impl ContentResponse {
    /// Returns the overlay response that carries this one.
    pub fn to_overlay(&self) -> Result<OverlayResponse, FormatError> {
        encode(RESPONSE_NAME, self, RESPONSE_BYTES_MAX).map(OverlayResponse::Compared)
    }

    /// Returns the content response that `response` carries, if any. Its snippets are safe to
    /// display, but the caller must verify its entries.
    ///
    /// # Errors
    /// [`FormatError`] if it is malformed or exceeds a protocol limit.
    pub fn from_overlay(response: &OverlayResponse) -> Result<Option<Self>, FormatError> {
        let OverlayResponse::Compared(body) = response else { return Ok(None) };
        let mut response: Self = decode(RESPONSE_NAME, body, RESPONSE_BYTES_MAX)?;
        let malformed = |detail| Err(FormatError::Malformed { what: RESPONSE_NAME, detail });
        let hits: Vec<&mut ContentHit> = match &mut response {
            Self::Found(hits) => hits.iter_mut().collect(),
            Self::Ranked(hits) if hits.iter().any(|it| it.missing.len() > MISSING_BYTES_MAX) => {
                return malformed(format!(
                    "a hit's missing words exceed {MISSING_BYTES_MAX} bytes"
                ));
            }
            Self::Ranked(hits) => hits.iter_mut().map(|ranked| &mut ranked.hit).collect(),
            Self::Ready(_) | Self::Summary(_) => Vec::new(),
        };
        if hits.len() > SEARCH_HITS_MAX {
            return malformed(format!("it has more than {SEARCH_HITS_MAX} hits"));
        }
        for hit in hits {
            hit.snippet = hit.snippet.as_ref().map(sanitized);
        }
        Ok(Some(response))
    }
}

/// Enforces the invariants of [`Snippet`] on one from another cluster.
fn sanitized(snippet: &Snippet) -> Snippet {
    // Replacing characters, instead of removing them, keeps the marks in place.
    let chars = snippet.text.chars().map(|c| if alters_layout(c) { ' ' } else { c });
    let text: String = chars.take(SNIPPET_CHARS_MAX).collect();
    let length = text.chars().count();
    let mut marks = Vec::new();
    let mut previous_end = 0;
    for mark in &snippet.marks {
        let end = mark.end.min(length);
        if (previous_end..end).contains(&mark.start) {
            marks.push(mark.start..end);
            previous_end = end;
        }
    }
    Snippet { text, marks, page: snippet.page.filter(|page| *page > 0) }
}

/// Returns whether `c` is a control character, a line separator or a bidirectional override.
fn alters_layout(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

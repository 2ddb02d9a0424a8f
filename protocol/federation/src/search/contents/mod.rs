//! Searches inside the documents that other clusters publish.
//!
//! Text is indexed some time after its object enters the catalog, so a catalog head cannot announce
//! it. A search therefore starts with a *probe*: a small request, without the query, for the digest
//! of a cluster's current [`ContentSummary`]. The query then goes to the clusters whose summaries
//! may match it. [`ContentRoutes`] holds the summaries and chooses the clusters to probe.

mod message;
mod routes;
mod summary;
mod turns;

pub use message::{ContentHit, ContentRequest, ContentResponse, RankedHit, Strength};
pub use routes::ContentRoutes;
pub use summary::{ContentSummary, ContentSummaryBuilder, ContentTerms, Prospect, SummaryDigest};
pub use turns::{HitSource, take_turns};

#[cfg(test)]
mod contents_test;

//! Query parsing, relevance scores and the routing of searches to remote clusters.
//!
//! A catalog too large to copy is represented by a [`Summary`] of its words. A query is converted
//! to a [`SummaryQuery`] and evaluated against the cached [`Summaries`], and [`route()`] picks the clusters
//! to contact. `contents` routes searches inside documents. The index and access control are in `node`.

mod backlog;
mod contents;
mod query;
pub mod relevance;
mod route;
mod summaries;
mod summary;
mod summary_query;

pub use backlog::Backlog;
pub use contents::{
    ContentHit, ContentRequest, ContentResponse, ContentRoutes, ContentSummary,
    ContentSummaryBuilder, ContentTerms, HitSource, Prospect, RankedHit, Strength, SummaryDigest,
    take_turns,
};
pub use query::{
    BEST_QUERY_BYTES_MAX, BestQuery, Clause, Condition, NamePattern, Query, QueryError, Tier,
};
pub use route::route;
pub use summaries::{Summaries, select_clusters};
pub use summary::{Estimate, Statistics, Summary, SummaryBuilder, part_term};
pub use summary_query::{SplitWord, SummaryQuery};

//! Query parsing, relevance scores and the routing of searches to remote clusters.
//!
//! A catalog too large to copy is represented by a [`Summary`] of its words. A query is converted
//! to a [`Wish`] and evaluated against the cached [`Summaries`], and [`route()`] picks the clusters
//! to contact. The index and access control are in `node`.

mod backlog;
mod query;
pub mod relevance;
mod route;
mod summaries;
mod summary;
mod wish;

pub use backlog::Backlog;
pub use query::{Clause, Query, QueryError, Wanted};
pub use route::route;
pub use summaries::{Summaries, whom_to_ask};
pub use summary::{Estimate, Outline, Statistics, Summary, part_term};
pub use wish::{SplitWord, Wish};

//! Searching: what people type, read into what is looked for (`query`), what makes a hit relevant (`relevance`), and what an index
//! has to look at again (`backlog`); and for names that are too many to be copied, what is known of them (`summary`, `summaries`),
//! held against a query (`wish`), and whom to ask (`route`).
//!
//! Never: keeps an index; decides who may see what.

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

//! The index of the text inside documents.
//!
//! It is an [`Index`](super::Index) with more fields, kept apart so that name search stays fast. It
//! has one document for every current object of an indexed bucket, with or without a body.

mod handle;
mod listing;
mod merges;
mod occurrences;
mod schema;
mod search;
mod snippets;
mod tokenizer;

pub use handle::{ContentChange, ContentIndex};
pub use listing::ContentCounts;
pub(super) use merges::SizeMergePolicy;
pub(super) use occurrences::{count_occurrences, reaches};
pub(super) use schema::TIE_BREAK;
pub use schema::{ContentDocument, Progress, Stamp};
pub use snippets::snippet;
pub(super) use snippets::{BestWindow, excerpt};
pub use tokenizer::body_terms;
pub(super) use tokenizer::{BodyPattern, Normalizer, WordRanges, register_tokenizer};

#[cfg(test)]
pub(super) mod search_test;
#[cfg(test)]
mod snippets_test;
#[cfg(test)]
mod storage_test;

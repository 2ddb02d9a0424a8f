//! The full-text search index, built on tantivy.
//!
//! A peer has one index of local objects, one of other clusters' catalogs and one of the text
//! inside documents. All are derived data: they are verified and rebuilt automatically, and never
//! delay an object write.

mod best;
mod contents;
mod dates;
mod directory;
mod document;
mod fuzzy;
mod handle;
mod integrity;
mod marks;
mod paged;
mod parts;
mod paths;
mod phrase;
mod query;
mod removal;
mod search;
mod storage;
mod timeline;
mod unmapped;
mod visible;
mod wildcards;
mod words;

use std::panic::{AssertUnwindSafe, catch_unwind};

use protocol_base::{Fault, Kind};

pub use best::{BestHit, BestResults, BestSearch, Matcher, score_range, with_unspaced_parts};
pub use contents::{
    ContentChange, ContentCounts, ContentDocument, ContentIndex, Progress, Stamp, body_terms,
    snippet,
};
pub use dates::{DateOrigin, EmbeddedDate, FallbackDate, MediaDate};
pub use document::{Document, Id};
pub use handle::{Index, IndexChange};
pub use marks::marks;
pub use paths::{CatalogPage, CatalogSnapshot};
pub use search::{Hit, Page, SearchResults};
pub use timeline::{TimelineCounts, TimelineEntry, TimelineFilter, TimelinePage, TimelinePosition};
pub use visible::Visible;
pub use words::Words;

/// Runs an index operation and turns a panic into an error. The index is derived data, so a panic
/// in tantivy should not stop the peer.
///
/// # Errors
/// The error of `what`, or [`Kind::Internal`] if it panics.
pub fn guarded<T>(what: impl FnOnce() -> Result<T, Fault>) -> Result<T, Fault> {
    catch_unwind(AssertUnwindSafe(what)).unwrap_or_else(|_| {
        let detail = "cannot read the search index; it is rebuilt automatically if it is corrupt";
        Err(Fault::new(Kind::Internal, detail))
    })
}

#[cfg(test)]
mod directory_test;
#[cfg(test)]
mod index_test;
#[cfg(test)]
mod integrity_test;
#[cfg(test)]
mod paged_test;
#[cfg(test)]
mod parts_test;
#[cfg(test)]
mod paths_test;
#[cfg(test)]
mod timeline_test;

//! The text that is extracted from documents for search.
//!
//! A text depends only on a file's bytes, so it is cached by root CID. The cache is outside Raft,
//! and any peer can fill it again.

mod candidate;
mod extraction;
mod snippet;

pub use candidate::Candidate;
pub use extraction::{
    EXTRACTOR_VERSION, Extraction, PAGE_BREAK, SkipReason, Text, TextState, Tools,
};
pub use snippet::Snippet;

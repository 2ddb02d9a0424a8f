//! The text that is extracted from documents for search.
//!
//! A text depends only on a file's bytes, so it is cached by root CID. The cache is outside Raft,
//! and any peer can fill it again.

mod candidate;
mod extraction;
mod message;
mod revision;
mod snippet;
mod stored;
mod window;

pub use candidate::Candidate;
pub(crate) use candidate::TYPESCRIPT_BYTES_MAX;
pub use extraction::{
    EXTRACTOR_VERSION, Extraction, PAGE_BREAK, SkipReason, Text, TextState, Tools,
};
pub use message::{REQUEST_ROOTS_MAX, TextCall, TextReply, TextRequest};
pub use revision::tools_to_reread;
pub use snippet::Snippet;
pub use stored::{StoredText, TextHeader};
pub use window::{TextLane, TextWindow};

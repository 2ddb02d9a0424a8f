//! HTTP API types for search inside documents: snippets, extracted text and indexing progress.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Present on a response to `GET text/{bucket}/{key}` if the document has more text than was kept.
pub const TRUNCATED_HEADER: &str = "x-shoal-truncated";

/// Names the encoding from which the `text` parameter has decoded a file.
pub const ENCODING_HEADER: &str = "x-shoal-encoding";

/// An excerpt of a document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Snippet {
    /// One line of plain text. It must be escaped before it is inserted into HTML.
    pub text: String,
    /// The matches to highlight, in order and not overlapping.
    pub marks: Vec<SnippetMark>,
    /// The page of the first match, counted from 1; null unless the document has pages.
    pub page: Option<u32>,
}

/// A span of a snippet that matches the query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SnippetMark {
    /// Start offset in Unicode code points.
    pub start: usize,
    /// Exclusive end offset in Unicode code points.
    pub end: usize,
}

/// Which contents a search covered. The counts include only what the caller may read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ContentCoverage {
    /// Objects whose text is not indexed yet.
    pub pending: u64,
    /// Buckets that have `index_contents`.
    pub indexed_buckets: u64,
    /// Buckets in which only names and tags were searched.
    pub unindexed_buckets: u64,
    /// Whether the peer is still looking for objects to index, so that `pending` may be too low.
    pub building: bool,
    /// Other clusters whose contents were not searched.
    pub unasked_clusters: u64,
    /// Objects that gave no text. They are counted only if the search found nothing.
    pub skipped: u64,
    /// Objects of whose text only a part is indexed. They are counted only if no hit has every word.
    pub truncated: u64,
}

/// Whether an object's text is searchable. Response to `GET text-status/{bucket}/{key}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TextInfo {
    /// `off`, `pending`, `indexed` or `skipped`.
    pub state: String,
    /// Machine-readable reason why the file was skipped, such as `password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Human-readable reason why the file was skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Whether the document has more text than was indexed.
    #[serde(default)]
    pub truncated: bool,
}

/// One peer's progress over the objects that the caller may read. Response to `GET indexing`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Indexing {
    /// Objects whose text is searchable.
    pub indexed: u64,
    /// Objects whose text is not indexed yet.
    pub pending: u64,
    /// Objects that have no readable text.
    pub skipped: u64,
    /// Whether the peer is still looking for objects to index, so that the counts may be too low.
    pub building: bool,
}

/// A file whose text could not be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UnreadableFile {
    /// The file's bucket.
    pub bucket: String,
    /// The file's key.
    pub key: String,
    /// Machine-readable reason, such as `password`.
    pub reason: String,
    /// Human-readable reason.
    pub message: String,
    /// Whether another attempt could succeed.
    pub can_retry: bool,
}

/// Response to `GET text-failures`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UnreadablePage {
    /// Sorted by bucket and key. It can be empty although more pages follow.
    pub files: Vec<UnreadableFile>,
    /// The value of `after` for the next page; null on the last one.
    pub next: Option<String>,
    /// Whether the peer is still looking for objects to index, so that files may be missing.
    pub building: bool,
}

/// Response to `POST text-failures/retry`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RetriedPage {
    /// The number of files that will be read again.
    pub retried: u64,
    /// The value of `after` for the next page; null on the last one.
    pub next: Option<String>,
}

//! HTTP API types for search results.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ContentCoverage, Snippet};

/// A page of search results. Response to `GET search`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SearchPage {
    /// Hits, best first.
    pub hits: Vec<Hit>,
    /// Up to 100 searched clusters. Those that had hits or were queried remotely take priority.
    pub clusters: Vec<Searched>,
    /// Number of clusters in scope.
    #[serde(default)]
    pub clusters_total: u64,
    /// Number of hits on all pages.
    pub total: u64,
    /// Whether there may be more hits than `total`. Omitted if the total is exact.
    #[serde(default, skip_serializing_if = "is_default")]
    pub total_is_lower_bound: bool,
    /// Value of `after` for the next page; null on the last page and after 10,000 hits.
    pub next: Option<String>,
    /// Search duration in milliseconds.
    pub took_ms: u64,
    /// Which contents the search covered. Omitted with `contents=false`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contents: Option<ContentCoverage>,
    /// With `mode=best`, why a term that looks like a filter was searched as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notice: Option<String>,
    /// The number of other users' homes and private buckets that `homes=all` would add. Omitted if 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub other_homes: u64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A search result.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = SearchHit)]
pub struct Hit {
    /// The name by which commands read the hit: `BUCKET/KEY`, or `NAME:BUCKET/KEY` in another cluster.
    #[serde(default)]
    pub path: String,
    /// The name that the cluster gave itself.
    pub cluster: String,
    /// Cluster id.
    pub cluster_id: String,
    /// Bucket.
    pub bucket: String,
    /// Key.
    pub key: String,
    /// Root CID.
    pub cid: String,
    /// Content size in bytes.
    pub size: u64,
    /// Media type.
    pub content_type: String,
    /// User who wrote the object; empty for remote clusters.
    pub owner: String,
    /// Tags.
    pub tags: BTreeMap<String, String>,
    /// Modification time (RFC 3339).
    pub modified: String,
    /// Relevance, comparable only within one response.
    pub score: f64,
    /// Maximum age of this entry in milliseconds; null if unknown.
    pub age_ms: Option<u64>,
    /// When the remote cluster last announced its catalog (RFC 3339). Omitted for this cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_heard: Option<String>,
    /// Up to 64 matches to highlight, in order and not overlapping.
    #[serde(default)]
    pub marks: Vec<Mark>,
    /// The best match in the document's text. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snippet: Option<Snippet>,
    /// With `fold=true`, the places that have this content, starting with this hit's own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holders: Vec<Holder>,
    /// With `mode=best`, how the hit matches.
    #[serde(rename = "match", default, skip_serializing_if = "Option::is_none")]
    pub matched: Option<Match>,
    /// The words of the query that a partial match lacks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
    /// With `mode=best`, true for a folder. Its key ends with `/`, and its CID may be empty.
    #[serde(default, skip_serializing_if = "is_default")]
    pub folder: bool,
    /// With `mode=best`, a local file's own date if its upload recorded one, or else `modified`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file_time: Option<String>,
}

/// How a hit matches the query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = SearchMatch)]
pub enum Match {
    /// The query is the name of the file or folder.
    Name,
    /// Every word occurs as typed, in the name, tags or text.
    Text,
    /// Every word occurs, some in another form or grouping.
    Forms,
    /// Every word occurs, some with a typo.
    Typo,
    /// Only some of the words occur.
    Partial,
    /// Only the media type matches.
    Type,
}

/// A place that has the content of a search result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Holder {
    /// The name that the cluster gave itself.
    pub cluster: String,
    /// Cluster id.
    pub cluster_id: String,
    /// The cluster's local name; null unless it is a friend.
    pub friend: Option<String>,
    /// Whether it is this cluster.
    pub local: bool,
    /// Bucket.
    pub bucket: String,
    /// Key.
    pub key: String,
}

/// A span of a hit that matches the query, exactly or approximately.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Mark {
    /// Field that contains the span.
    pub part: Marked,
    /// Tag name, if the field is part of a tag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag: Option<String>,
    /// Start offset in Unicode code points.
    pub start: usize,
    /// Exclusive end offset in Unicode code points.
    pub end: usize,
}

/// The field that contains a match.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Marked {
    /// The bucket.
    Bucket,
    /// The key.
    Key,
    /// The name of a tag.
    TagName,
    /// The value of a tag.
    TagValue,
    /// The content type.
    ContentType,
}

/// A cluster covered by a search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Searched {
    /// Cluster id.
    pub id: String,
    /// The name that the cluster gave itself.
    pub name: String,
    /// The `NAME` in the paths of another cluster: a friend's name, or else its id. Omitted for this
    /// cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local_name: Option<String>,
    /// Milliseconds since the local copy of its catalog was last complete; null if it never was.
    pub age_ms: Option<u64>,
    /// How the search covered this cluster.
    pub state: SearchState,
}

/// How a search covered a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SearchState {
    /// The local copy of its catalog was searched.
    Searched,
    /// The index is still catching up, so results may be incomplete.
    Building,
    /// None of its peers responds. The last known catalog was searched.
    Unreachable,
    /// Not searched: its catalog exceeds the local quota, and it may not receive the query or has no
    /// summary yet.
    TooLarge,
    /// Temporarily blocked for sending invalid data. The last valid catalog was searched.
    CutOff,
    /// Its catalog exceeds the local quota, so it was queried remotely.
    Asked,
    /// The remote query timed out, so its hits are missing.
    Unanswered,
    /// Not queried, because catalog summaries predict better hits elsewhere.
    PassedOver,
}

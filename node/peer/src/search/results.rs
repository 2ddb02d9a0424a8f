//! The results of a search.

use std::time::Duration;

use node_services::index::Document;
use protocol_api::Mark;
use protocol_base::{ClusterId, WallTime};
use protocol_federation::catalog::{ClusterStatus, Reachability};
use protocol_federation::search::Tier;
use protocol_federation::text::Snippet;

use super::QueryOutcome;

/// A search hit.
#[derive(Clone, Debug, PartialEq)]
pub struct FoundHit {
    /// The indexed metadata.
    pub document: Document,
    /// Relevance, comparable only within one search.
    pub score: f64,
    /// Index of its cluster in [`Searched::clusters`].
    pub part: usize,
    /// The parts that match the query.
    pub marks: Vec<Mark>,
}

/// A cluster whose objects were searched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The cluster's ID.
    pub cluster: ClusterId,
    /// Its display name.
    pub name: String,
    /// Time since the local data was last known to be complete, or `None` if it never was.
    pub age: Option<Duration>,
    /// Its reachability, or `None` for the local cluster.
    pub reach: Option<Reachability>,
    /// The outcome of the remote query. `None` if its entries are stored locally or it has no
    /// summary.
    pub asked: Option<QueryOutcome>,
}

impl Part {
    /// Describes a remote cluster.
    #[must_use]
    pub fn of(known: ClusterStatus, now: WallTime) -> Self {
        Self {
            cluster: known.cluster,
            name: known.name.to_string(),
            age: known.current_at.map(|at| now.since(at)),
            reach: Some(known.reach),
            asked: None,
        }
    }
}

/// One page of search results.
#[derive(Clone, Debug)]
pub struct Searched {
    /// The hits, best first.
    pub hits: Vec<FoundHit>,
    /// Hits across all pages.
    pub total: u64,
    /// Whether the search stopped counting, so that there may be more hits than `total`.
    pub is_lower_bound: bool,
    /// The clusters searched, starting with the local one.
    pub clusters: Vec<Part>,
}

/// One page of the results of a search in names and contents.
#[derive(Clone, Debug)]
pub struct ContentResults {
    pub searched: Searched,
    /// One entry for each hit.
    pub snippets: Vec<Option<Snippet>>,
    /// For each hit of a folded search, the other objects with its content. Otherwise empty.
    pub copies: Vec<Vec<FoundHit>>,
    /// `None` if only names were asked for.
    pub coverage: Option<Coverage>,
    /// One entry for each hit of a ranked list. Otherwise empty.
    pub matches: Vec<HitMatch>,
}

/// What a ranked list adds to a hit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HitMatch {
    pub tier: Tier,
    /// The words that a partial match lacks.
    pub missing: Vec<String>,
    /// Whether the document's text matches.
    pub in_body: bool,
    /// The date that the file view shows. Only local files have one.
    pub file_time: Option<WallTime>,
}

/// What a search of contents may have missed. It counts only what the caller may read, and honours
/// the query's bucket filters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// Objects whose current contents are not searchable yet.
    pub pending: u64,
    pub indexed_buckets: u64,
    pub unindexed_buckets: u64,
    /// Whether objects may be missing that `pending` does not count.
    pub building: bool,
    /// Other clusters in scope whose contents were not searched.
    pub unasked_clusters: u64,
    /// Objects that gave no text. They are counted only if the search found nothing.
    pub skipped: u64,
    /// Objects of whose text only a part is indexed. They are counted only if no hit has every word.
    pub truncated: u64,
}

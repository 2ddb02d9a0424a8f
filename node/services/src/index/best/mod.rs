//! Ranks names and text in one list.
//!
//! The indexes hold words as they were written. A [`Matcher`] finds their other forms in the term
//! dictionaries when a search runs.
//!
//! Hidden and deleted documents affect no result, because of three rules:
//!
//! 1. Postings are filtered as they are read, and every statistic is counted from the rest.
//! 2. No limit counts the terms of a local dictionary.
//! 3. Sums across documents or terms are integers, and a score adds its words in the order of the
//!    query. The layout of segments therefore cannot change the rounding.

mod characters;
mod filters;
mod highlight;
mod language;
mod matcher;
mod postings;
mod ranking;
mod run;
mod scoring;
mod segment;
mod split;
mod vocabulary;
mod word;

use std::cmp::{Ordering, Reverse};

use protocol_base::ClusterId;
use protocol_federation::search::Tier;

use super::{ContentIndex, Document, Index, Visible};
pub use matcher::Matcher;
pub use scoring::score_range;
pub use split::with_unspaced_parts;
pub(super) use vocabulary::Vocabularies;

/// The indexes and documents that a search covers.
#[derive(Clone, Copy, Debug, Default)]
pub struct BestSearch<'a> {
    pub names: Option<&'a Index>,
    /// This index has no dates, so the caller applies `taken:` to the hits that are `in_body`.
    pub contents: Option<&'a ContentIndex>,
    /// The index of catalogs and the clusters to search in it, or `None` for all.
    pub catalogs: Option<(&'a Index, Option<&'a [ClusterId]>)>,
    /// `None` stands for all local objects.
    pub visible: Option<&'a Visible>,
    /// Whether to read only the words of public objects, on behalf of a non-member.
    pub is_public: bool,
    /// The buckets whose text must not be searched.
    pub excluded_buckets: &'a [String],
    /// Whether to list only one file per folder and segment. Cost: a scan of all paths.
    pub one_per_folder: bool,
    pub limit: usize,
}

/// An entry of the ranked list.
#[derive(Clone, Debug, PartialEq)]
pub struct BestHit {
    pub document: Document,
    pub tier: Tier,
    /// Within the [`score_range`] of the tier, or above it if the hit ranks by its name. It does not
    /// grow with the number of documents, so the hits of several clusters can be merged.
    pub score: f64,
    /// The first words that a partial hit lacks.
    pub missing: Vec<String>,
    /// Whether a word occurs in the document's text.
    pub in_body: bool,
}

impl BestHit {
    /// Sorts the better hit first, and then the newer one.
    #[must_use]
    pub fn order(&self, other: &Self) -> Ordering {
        let age = |hit: &Self| Reverse((hit.document.modified_ms, hit.document.version));
        let rank = other.score.total_cmp(&self.score).then(age(self).cmp(&age(other)));
        rank.then_with(|| self.document.id().cmp(&other.document.id()))
    }
}

/// The start of the ranked list.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BestResults {
    pub hits: Vec<BestHit>,
    /// The length of the whole list.
    pub total: u64,
}

#[cfg(test)]
mod best_test;

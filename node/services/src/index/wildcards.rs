//! A query for the files whose names match wildcards.

use protocol_federation::search::NamePattern;
use tantivy::query::{ConstScorer, EnableScoring, Explanation, Query, Scorer, Weight};
use tantivy::schema::Field;
use tantivy::{DocId, Score, SegmentReader};

use super::document::SEPARATOR;
use super::visible::SortedDocuments;

/// Cost: a scan of all paths, including private ones. Non-members must therefore never run it.
#[derive(Clone, Debug)]
pub(super) struct WildcardQuery {
    pub(super) pattern: NamePattern,
    /// The field with the paths of local objects.
    pub(super) id: Field,
    /// The field with the paths of catalog entries. No index has both kinds.
    pub(super) cluster: Field,
}

impl Query for WildcardQuery {
    fn weight(&self, _: EnableScoring<'_>) -> tantivy::Result<Box<dyn Weight>> {
        Ok(Box::new(self.clone()))
    }
}

impl Weight for WildcardQuery {
    fn scorer(&self, segment: &SegmentReader, _: Score) -> tantivy::Result<Box<dyn Scorer>> {
        let mut index = segment.inverted_index(self.cluster)?;
        if index.terms().num_terms() == 0 {
            index = segment.inverted_index(self.id)?;
        }
        let separators = ['/', SEPARATOR];
        // A catalog entry also has its cluster's bare id as a term.
        let is_match =
            |path: &str| path.contains(separators) && self.pattern.matches(path.rsplit(separators));
        let mut found = SortedDocuments::default();
        let mut paths = index.terms().stream()?;
        while let Some((path, info)) = paths.next() {
            if str::from_utf8(path).is_ok_and(is_match) {
                found.add(&index, info)?;
            }
        }
        Ok(Box::new(ConstScorer::new(found.sorted(), 0.0)))
    }

    fn explain(&self, _: &SegmentReader, _: DocId) -> tantivy::Result<Explanation> {
        Ok(Explanation::new("the name matches the wildcards", 0.0))
    }
}

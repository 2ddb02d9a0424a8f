//! A phrase query whose last word is a prefix, such as `img-0*`.
//!
//! It first collects the positions that follow the leading words, then scans each term with the
//! prefix once. The cost is linear in the number of occurrences. It is not documents times terms,
//! which would be large for numbered names. All matches get the same score.

use tantivy::postings::{Postings, SegmentPostings};
use tantivy::query::{
    BitSetDocSet, ConstScorer, EmptyScorer, EnableScoring, Explanation, Query, Scorer, Weight,
};
use tantivy::schema::{Field, IndexRecordOption};
use tantivy::{BitSet, DocId, DocSet, Score, SegmentReader, TERMINATED, TantivyError, Term};

/// Matches `words` followed by a term that starts with `prefix`.
#[derive(Clone, Debug)]
pub(super) struct PhrasePrefixQuery {
    pub(super) field: Field,
    /// The leading words, which must match exactly.
    pub(super) words: Vec<Term>,
    /// The prefix of the last word.
    pub(super) prefix: String,
    /// Limit on the terms that the prefix expands to. It is set for other clusters' untrusted
    /// names, and also enables the position limits.
    pub(super) expansions_max: Option<u32>,
}

/// Positions of a term examined in one untrusted name. Real names rarely repeat a word.
const POSITIONS_PER_DOC_MAX: usize = 8;

/// Positions examined per segment: twice the maximum number of names. Each costs eight bytes and
/// about 100 ns.
const POSITIONS_MAX: usize = 4 << 20;

/// The remaining budget of positions to examine.
struct PositionBudget {
    per_doc: usize,
    left: usize,
}

/// Packs a document and a position into one sortable key.
fn position_key(doc: DocId, position: u32) -> u64 {
    u64::from(doc) << 32 | u64::from(position)
}

impl PositionBudget {
    /// Calls `found` with each position of a term, in order, until the budget runs out.
    fn for_each_position(
        &mut self,
        mut postings: SegmentPostings,
        mut found: impl FnMut(DocId, u32),
    ) {
        let mut positions = Vec::new();
        let mut doc = postings.doc();
        while doc != TERMINATED && self.left > 0 {
            postings.positions(&mut positions);
            positions.truncate(self.per_doc.min(self.left));
            self.left -= positions.len();
            positions.iter().for_each(|position| found(doc, *position));
            doc = postings.advance();
        }
    }
}

impl PhrasePrefixQuery {
    fn budget(&self) -> PositionBudget {
        match self.expansions_max {
            Some(_) => PositionBudget { per_doc: POSITIONS_PER_DOC_MAX, left: POSITIONS_MAX },
            None => PositionBudget { per_doc: usize::MAX, left: usize::MAX },
        }
    }

    /// Returns the sorted positions that follow the leading words. Uses eight bytes per occurrence
    /// of the first word.
    fn next_positions(&self, reader: &SegmentReader) -> tantivy::Result<Vec<u64>> {
        let index = reader.inverted_index(self.field)?;
        let mut behind: Option<Vec<u64>> = None;
        for word in &self.words {
            let mut next = Vec::new();
            if let Some(postings) =
                index.read_postings(word, IndexRecordOption::WithFreqsAndPositions)?
            {
                // Each word gets its own budget, so that a very common one cannot starve the next.
                self.budget().for_each_position(postings, |doc, position| {
                    let at = position_key(doc, position);
                    if behind.as_ref().is_none_or(|behind| behind.binary_search(&at).is_ok()) {
                        next.push(at + 1);
                    }
                });
            }
            behind = Some(next);
        }
        Ok(behind.unwrap_or_default())
    }
}

impl Query for PhrasePrefixQuery {
    fn weight(&self, _: EnableScoring<'_>) -> tantivy::Result<Box<dyn Weight>> {
        Ok(Box::new(self.clone()))
    }
}

impl Weight for PhrasePrefixQuery {
    fn scorer(&self, reader: &SegmentReader, boost: Score) -> tantivy::Result<Box<dyn Scorer>> {
        let next_positions = self.next_positions(reader)?;
        if next_positions.is_empty() {
            return Ok(Box::new(EmptyScorer));
        }
        let index = reader.inverted_index(self.field)?;
        let mut found = BitSet::with_max_value(reader.max_doc());
        let mut words = index.terms().range().ge(&self.prefix).into_stream()?;
        let mut left = self.expansions_max.unwrap_or(u32::MAX);
        let mut budget = self.budget();
        while left > 0 && words.advance() && words.key().starts_with(self.prefix.as_bytes()) {
            left -= 1;
            let option = IndexRecordOption::WithFreqsAndPositions;
            let postings = index.read_postings_from_terminfo(words.value(), option)?;
            budget.for_each_position(postings, |doc, position| {
                if next_positions.binary_search(&position_key(doc, position)).is_ok() {
                    found.insert(doc);
                }
            });
        }
        Ok(Box::new(ConstScorer::new(BitSetDocSet::from(found), boost)))
    }

    fn explain(&self, reader: &SegmentReader, doc: DocId) -> tantivy::Result<Explanation> {
        if self.scorer(reader, 1.0)?.seek(doc) == doc {
            Ok(Explanation::new("phrase prefix", 1.0))
        } else {
            Err(TantivyError::InvalidArgument(format!("document {doc} does not match")))
        }
    }
}

#[cfg(test)]
mod tests {
    use tantivy::schema::{Schema, TEXT};
    use tantivy::{Index, TantivyDocument, Term};

    use super::{POSITIONS_PER_DOC_MAX, PhrasePrefixQuery};

    #[test]
    fn limits_positions_in_untrusted_names() {
        let mut schema = Schema::builder();
        let field = schema.add_text_field("name", TEXT);
        let index = Index::create_in_ram(schema.build());
        let mut writer = index.writer_with_num_threads::<TantivyDocument>(1, 15 << 20).unwrap();
        let mut document = TantivyDocument::new();
        document.add_text(field, "img 0 ".repeat(100));
        writer.add_document(document).unwrap();
        writer.commit().unwrap();
        let searcher = index.reader().unwrap().searcher();
        let next_positions = |expansions_max| {
            let words = vec![Term::from_field_text(field, "img")];
            let phrase = PhrasePrefixQuery { field, words, prefix: "0".to_owned(), expansions_max };
            assert_eq!(searcher.search(&phrase, &tantivy::collector::Count).unwrap(), 1);
            phrase.next_positions(searcher.segment_reader(0)).unwrap().len()
        };
        assert_eq!((next_positions(Some(10)), next_positions(None)), (POSITIONS_PER_DOC_MAX, 100));
    }
}

//! Matches queries against names and bodies together, and ranks the hits.
//!
//! A hit's score and rank depend only on the query, the time and its own document, so they reveal
//! nothing about hidden documents. That rules out tantivy's scoring even with fixed statistics: it
//! adds the clauses' scores in order of rarity, which shows in the rounding.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use protocol_base::{Fault, WallTime};
use protocol_federation::search::{Condition, Query};
use tantivy::fieldnorm::FieldNormReader;
use tantivy::query::{EnableScoring, Weight};
use tantivy::schema::Field;
use tantivy::{BitSet, DocAddress, DocId, Score, Searcher, SegmentReader};

use super::handle::ContentIndex;
use super::occurrences::count_occurrences;
use super::schema::TIE_BREAK;
use super::tokenizer::BodyPattern;
use crate::index::document::{Fields, MODIFIED, SearchFields};
use crate::index::handle::failed;
use crate::index::query::{BoxedQuery, of_condition};
use crate::index::search::{Hit, Page, SearchResults, boost_fresh};
use crate::index::visible::Visible;

/// The usual BM25 parameters: how fast repetitions stop counting, and how much length matters.
const BM25_K1: Score = 1.2;
const BM25_B: Score = 0.75;
/// The terms in a typical body. It replaces the average that BM25 takes from the corpus.
const TYPICAL_TERMS: Score = 2_000.0;
/// The score of a clause that matches the name fields. A match in the body adds between 0 and 1.
const NAME_SCORE: Score = 0.5;

/// The part of the index that one search may read.
struct SearchView<'a> {
    /// `None` stands for all documents.
    documents: Option<BoxedQuery>,
    names: &'a SearchFields,
    /// A document's body is in at most one of these fields.
    bodies: &'a [Field],
}

/// A compiled clause.
struct SearchStep {
    excludes: bool,
    names: Box<dyn Weight>,
    /// `None` for a filter.
    pattern: Option<BodyPattern>,
}

/// A document that has passed every step so far.
struct PartialMatch {
    doc: DocId,
    score: Score,
    /// Whether a clause matched only the body, so that the name index misses the document.
    needs_body: bool,
}

/// The sort key of a hit. Greater is better.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct HitRank {
    /// The bits of a positive `f64`, which sort like its value.
    score: u64,
    modified_ms: u64,
    tie_break: u64,
    address: DocAddress,
}

#[derive(Default)]
struct Ranking {
    best: BinaryHeap<Reverse<HitRank>>,
    total: u64,
}

impl ContentIndex {
    /// Finds the `visible` documents whose name fields and body together match a query, but whose
    /// name fields alone do not. A query without a required word finds nothing.
    ///
    /// Cost: a pass over the document numbers, plus the postings of the query's terms.
    pub fn search(
        &self,
        visible: Option<&Visible>,
        query: &Query,
        page: Page,
        now: WallTime,
    ) -> Result<SearchResults, Fault> {
        let bodies = self.bodies(false);
        let documents = visible.map(|visible| visible.query(self.names()));
        let view = SearchView { documents, names: &self.names().all, bodies: &bodies };
        self.search_in(&view, query, page, now)
    }

    /// Like [`Self::search`], for non-members. It reads only the words of public objects.
    pub fn search_public(
        &self,
        query: &Query,
        page: Page,
        now: WallTime,
    ) -> Result<SearchResults, Fault> {
        let bodies = self.bodies(true);
        let documents = Some(self.published());
        let view = SearchView { documents, names: &self.names().published, bodies: &bodies };
        self.search_in(&view, query, page, now)
    }

    fn search_in(
        &self,
        view: &SearchView<'_>,
        query: &Query,
        page: Page,
        now: WallTime,
    ) -> Result<SearchResults, Fault> {
        let depth = page.after.saturating_add(page.limit.max(1));
        self.index.checked(|| {
            let searcher = self.index.searcher();
            let ranking =
                self.rank(&searcher, view, query, depth, now).map_err(|error| failed(&error))?;
            let mut hits = Vec::new();
            for Reverse(rank) in ranking.best.into_sorted_vec().into_iter().skip(page.after) {
                let stored = searcher.doc(rank.address).map_err(|error| failed(&error))?;
                let document = Fields::stored_document(&stored)?;
                hits.push(Hit { document, score: f64::from_bits(rank.score) });
            }
            Ok(SearchResults { hits, total: ranking.total })
        })
    }

    /// Counts the hits, and keeps the best `depth`.
    fn rank(
        &self,
        searcher: &Searcher,
        view: &SearchView<'_>,
        query: &Query,
        depth: usize,
        now: WallTime,
    ) -> tantivy::Result<Ranking> {
        let mut ranking = Ranking::default();
        let mut required = query.clauses.iter().filter(|clause| !clause.excludes);
        if searcher.num_docs() == 0
            || required.all(|clause| BodyPattern::of(&clause.wanted).is_none())
        {
            return Ok(ranking);
        }
        let steps = self.compile(searcher, view, query)?;
        self.for_each_segment(searcher, |ordinal, segment| {
            let matches = find_matches(segment, &steps, view.bodies)?;
            if matches.is_empty() {
                return Ok(());
            }
            ranking.total += matches.len() as u64;
            let modified = segment.fast_fields().u64(MODIFIED)?;
            let tie_breaks = segment.fast_fields().u64(TIE_BREAK)?;
            for PartialMatch { doc, score, .. } in matches {
                let modified_ms = modified.first(doc).unwrap_or(0);
                let age_ms = now.as_unix_millis().saturating_sub(modified_ms);
                let rank = HitRank {
                    score: boost_fresh(score, age_ms).to_bits(),
                    modified_ms,
                    tie_break: tie_breaks.first(doc).unwrap_or(0),
                    address: DocAddress::new(ordinal, doc),
                };
                if ranking.best.len() < depth {
                    ranking.best.push(Reverse(rank));
                } else if let Some(mut worst) = ranking.best.peek_mut()
                    && worst.0 < rank
                {
                    *worst = Reverse(rank);
                }
            }
            Ok(())
        })?;
        Ok(ranking)
    }

    /// Returns the steps of a search, cheapest first: filters, then words, then phrases.
    fn compile(
        &self,
        searcher: &Searcher,
        view: &SearchView<'_>,
        query: &Query,
    ) -> tantivy::Result<Vec<SearchStep>> {
        let unscored = EnableScoring::disabled_from_searcher(searcher);
        let mut steps: Vec<SearchStep> = Vec::new();
        if let Some(documents) = &view.documents {
            steps.push(SearchStep {
                excludes: false,
                names: documents.weight(unscored)?,
                pattern: None,
            });
        }
        for clause in &query.clauses {
            // The caller has already applied cluster filters.
            if !matches!(clause.wanted, Condition::Cluster(_)) {
                steps.push(SearchStep {
                    excludes: clause.excludes,
                    names: of_condition(clause, self.names(), view.names, false)
                        .weight(unscored)?,
                    pattern: BodyPattern::of(&clause.wanted),
                });
            }
        }
        steps.sort_by_key(|step| step.pattern.as_ref().map(|pattern| pattern.leading.len()));
        Ok(steps)
    }
}

fn find_matches(
    segment: &SegmentReader,
    steps: &[SearchStep],
    bodies: &[Field],
) -> tantivy::Result<Vec<PartialMatch>> {
    let mut lengths: Vec<FieldNormReader> = Vec::new();
    for body in bodies {
        lengths.extend(segment.fieldnorms_readers().get_field(*body)?);
    }
    let unchecked = |doc| PartialMatch { doc, score: 0.0, needs_body: false };
    let mut matches: Vec<PartialMatch> = (0..segment.max_doc()).map(unchecked).collect();
    matches.retain(|found| !segment.is_deleted(found.doc));
    for step in steps {
        if matches.is_empty() {
            break;
        }
        let mut named = BitSet::with_max_value(segment.max_doc());
        step.names.for_each_no_score(segment, &mut |docs| {
            for doc in docs {
                named.insert(*doc);
            }
        })?;
        let Some(pattern) = &step.pattern else {
            matches.retain(|found| named.contains(found.doc) != step.excludes);
            continue;
        };
        let mut counts = vec![0_u32; segment.max_doc() as usize];
        for body in bodies {
            let index = segment.inverted_index(*body)?;
            count_occurrences(&index, pattern, matches.iter().map(|found| found.doc), &mut counts)?;
        }
        matches.retain(|found| {
            (named.contains(found.doc) || counts[found.doc as usize] > 0) != step.excludes
        });
        if step.excludes {
            continue;
        }
        for found in &mut matches {
            let terms = lengths.iter().map(|lengths| lengths.fieldnorm(found.doc)).sum();
            found.score += body_score(counts[found.doc as usize], terms);
            if named.contains(found.doc) {
                found.score += NAME_SCORE;
            } else {
                found.needs_body = true;
            }
        }
    }
    matches.retain(|found| found.needs_body);
    Ok(matches)
}

/// Returns BM25's term frequency factor for a body of `terms` terms.
fn body_score(occurrences: u32, terms: u32) -> Score {
    let occurrences = occurrences as Score;
    occurrences / (occurrences + BM25_K1 * (1.0 - BM25_B + BM25_B * terms as Score / TYPICAL_TERMS))
}

//! The reference ranking for search: the scores that one global index would give, ignoring object
//! age.
//!
//! It scores every name by brute force, and shares only the relevance parameters with the summaries
//! that it is compared to.
//!
//! Source: Robertson and Zaragoza, "The probabilistic relevance framework: BM25 and beyond", 2009.

use levenshtein_automata::{Distance, LevenshteinAutomatonBuilder};
use protocol_base::limits::ROUTE_TOP_HITS;
use protocol_federation::search::relevance::{
    ALIKE_SCORE, NAME_BOOST, PREFIX_SCORE, errors_forgiven,
};

use super::names::{Name, Vocabulary};
use super::queries::{Term, TestQuery};

/// A score in thousandths. Smaller differences count as ties.
pub(super) type Score = u32;

/// How a vocabulary word matches a query term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum MatchKind {
    Exact,
    Fuzzy,
    Prefix,
}

/// A query term that a vocabulary word matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TermMatch {
    query_index: usize,
    term: usize,
    kind: MatchKind,
}

/// Corpus statistics for BM25.
#[derive(Clone, Debug, Default)]
struct CorpusStats {
    names: u64,
    /// Total words in each field: the name, and the tags and content type.
    lengths: [u64; 2],
    /// For each vocabulary word, its document frequency in each field.
    document_counts: Vec<[u32; 2]>,
}

/// One cluster's best hits for one query.
#[derive(Clone, Debug, Default)]
pub(super) struct TopHits {
    /// Scores, best first.
    pub(super) scores: Vec<Score>,
    /// For each query term, the number of names that match it.
    pub(super) document_counts: Vec<u32>,
}

/// Scores names against a fixed set of queries.
pub(super) struct Reference<'a> {
    queries: &'a [TestQuery],
    /// The query terms that each vocabulary word matches.
    term_matches: Vec<Vec<TermMatch>>,
    counts: CorpusStats,
}

impl<'a> Reference<'a> {
    pub(super) fn new(vocabulary: &Vocabulary, queries: &'a [TestQuery]) -> Self {
        let builders = [1, 2].map(|errors| LevenshteinAutomatonBuilder::new(errors, true));
        let mut term_matches = vec![Vec::new(); vocabulary.texts.len()];
        for (query_index, query) in queries.iter().enumerate() {
            for (term, typed) in query.terms.iter().enumerate() {
                let text = typed.text();
                let fuzzy = match (typed, errors_forgiven(text)) {
                    (Term::Prefix(_), _) | (_, 0) => None,
                    (_, errors) => Some(builders[usize::from(errors) - 1].build_dfa(text)),
                };
                for (word, candidate) in term_matches.iter_mut().zip(&vocabulary.texts) {
                    let mut add_match = |kind| word.push(TermMatch { query_index, term, kind });
                    if matches!(typed, Term::Prefix(_)) {
                        if candidate.starts_with(text) {
                            add_match(MatchKind::Prefix);
                        }
                        continue;
                    }
                    if candidate == text {
                        add_match(MatchKind::Exact);
                    }
                    let is_fuzzy = |dfa: &levenshtein_automata::DFA| {
                        matches!(dfa.eval(candidate), Distance::Exact(_))
                    };
                    if fuzzy.as_ref().is_some_and(is_fuzzy) {
                        add_match(MatchKind::Fuzzy);
                    }
                }
            }
        }
        let document_counts = vec![[0; 2]; vocabulary.texts.len()];
        Self {
            queries,
            term_matches,
            counts: CorpusStats { document_counts, ..CorpusStats::default() },
        }
    }

    /// Adds a cluster's names to the corpus statistics. Call it for every cluster before scoring.
    pub(super) fn count(&mut self, names: &[Name]) {
        for name in names {
            self.counts.names += 1;
            for (at, words) in [&name.name, &name.rest].into_iter().enumerate() {
                self.counts.lengths[at] += words.len() as u64;
                for (position, word) in words.iter().enumerate() {
                    // Count a word once per name.
                    self.counts.document_counts[*word as usize][at] +=
                        u32::from(!words[..position].contains(word));
                }
            }
        }
    }

    /// Returns a cluster's best hits for each query.
    pub(super) fn top_hits(&self, names: &[Name]) -> Vec<TopHits> {
        let empty = |query: &TestQuery| TopHits {
            scores: Vec::new(),
            document_counts: vec![0; query.terms.len()],
        };
        let mut all: Vec<TopHits> = self.queries.iter().map(empty).collect();
        let mut found: Vec<(TermMatch, usize, u32)> = Vec::new();
        for name in names {
            found.clear();
            for (at, words) in [&name.name, &name.rest].into_iter().enumerate() {
                for word in words {
                    found.extend(
                        self.term_matches[*word as usize].iter().map(|one| (*one, at, *word)),
                    );
                }
            }
            found.sort_unstable();
            for matches in found.chunk_by(|(a, ..), (b, ..)| a.query_index == b.query_index) {
                self.score_name(name, matches, &mut all[matches[0].0.query_index]);
            }
        }
        for best in &mut all {
            best.scores.sort_unstable();
            best.scores.reverse();
            best.scores.truncate(ROUTE_TOP_HITS);
        }
        all
    }

    /// Scores a name for one query. `matches` holds the name's matching words, sorted.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "scores are positive and small"
    )]
    fn score_name(&self, name: &Name, matches: &[(TermMatch, usize, u32)], best: &mut TopHits) {
        let mut terms = 0;
        for group in matches.chunk_by(|(a, ..), (b, ..)| a.term == b.term) {
            best.document_counts[group[0].0.term] += 1;
            terms += 1;
        }
        if terms < best.document_counts.len() {
            return;
        }
        let mut score = 0.0;
        let same =
            |a: &(TermMatch, usize, u32), b: &(TermMatch, usize, u32)| (a.0, a.1) == (b.0, b.1);
        for same_field in matches.chunk_by(same) {
            let (TermMatch { kind, .. }, at, word) = same_field[0];
            let boost = if at == 0 { NAME_BOOST } else { 1.0 };
            score += boost
                * match kind {
                    MatchKind::Prefix => PREFIX_SCORE,
                    MatchKind::Fuzzy => ALIKE_SCORE,
                    MatchKind::Exact => {
                        let length = [&name.name, &name.rest][at].len();
                        self.bm25(word, at, same_field.len() as f32, length as f32)
                    }
                };
        }
        best.scores.push((score * 1_000.0).round() as Score);
    }

    /// BM25 with the constants of the daemon's index.
    fn bm25(&self, word: u32, at: usize, frequency: f32, length: f32) -> f32 {
        let CorpusStats { names, lengths, document_counts } = &self.counts;
        let (names, document_counts) = (*names as f32, document_counts[word as usize][at] as f32);
        let idf = (1.0 + (names - document_counts + 0.5) / (document_counts + 0.5)).ln();
        let length_norm = 0.25 + 0.75 * length * names / lengths[at] as f32;
        idf * frequency * 2.2 / (frequency + 1.2 * length_norm)
    }
}

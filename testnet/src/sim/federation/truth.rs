//! The reference ranking for search: the scores that one global index would give, ignoring object
//! age.
//!
//! It scores every name by brute force, and shares only the relevance parameters with the summaries
//! that it is compared to.
//!
//! Source: Robertson and Zaragoza, "The probabilistic relevance framework: BM25 and beyond", 2009.

use levenshtein_automata::{Distance, LevenshteinAutomatonBuilder};
use protocol::limits::ROUTE_PLACES;
use protocol::search::relevance::{ALIKE_SCORE, NAME_BOOST, PREFIX_SCORE, errors_forgiven};

use super::names::{Language, Name};
use super::questions::{Part, Question};

/// A score in thousandths. Smaller differences count as ties.
pub(super) type Score = u32;

/// How a vocabulary word matches a query term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    Exact,
    Alike,
    Begins,
}

/// A query term that a vocabulary word matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Wanted {
    question: usize,
    part: usize,
    fit: Fit,
}

/// Corpus statistics for BM25.
#[derive(Clone, Debug, Default)]
struct Counts {
    names: u64,
    /// Total words in each field: the name, and the tags and content type.
    lengths: [u64; 2],
    /// For each vocabulary word, its document frequency in each field.
    having: Vec<[u32; 2]>,
}

/// One cluster's best hits for one query.
#[derive(Clone, Debug, Default)]
pub(super) struct Best {
    /// Scores, best first.
    pub(super) scores: Vec<Score>,
    /// For each query term, the number of names that match it.
    pub(super) having: Vec<u32>,
}

/// Scores names against a fixed set of queries.
pub(super) struct Truth<'a> {
    questions: &'a [Question],
    /// The query terms that each vocabulary word matches.
    wanted: Vec<Vec<Wanted>>,
    counts: Counts,
}

impl<'a> Truth<'a> {
    pub(super) fn new(language: &Language, questions: &'a [Question]) -> Self {
        let builders = [1, 2].map(|errors| LevenshteinAutomatonBuilder::new(errors, true));
        let mut wanted = vec![Vec::new(); language.texts.len()];
        for (question, asked) in questions.iter().enumerate() {
            for (part, typed) in asked.parts.iter().enumerate() {
                let text = typed.text();
                let alike = match (typed, errors_forgiven(text)) {
                    (Part::Beginning(_), _) | (_, 0) => None,
                    (_, errors) => Some(builders[usize::from(errors) - 1].build_dfa(text)),
                };
                for (word, there) in wanted.iter_mut().zip(&language.texts) {
                    let mut note = |fit| word.push(Wanted { question, part, fit });
                    if matches!(typed, Part::Beginning(_)) {
                        if there.starts_with(text) {
                            note(Fit::Begins);
                        }
                        continue;
                    }
                    if there == text {
                        note(Fit::Exact);
                    }
                    let is_alike = |dfa: &levenshtein_automata::DFA| {
                        matches!(dfa.eval(there), Distance::Exact(_))
                    };
                    if alike.as_ref().is_some_and(is_alike) {
                        note(Fit::Alike);
                    }
                }
            }
        }
        let having = vec![[0; 2]; language.texts.len()];
        Self { questions, wanted, counts: Counts { having, ..Counts::default() } }
    }

    /// Adds a cluster's names to the corpus statistics. Call it for every cluster before scoring.
    pub(super) fn count(&mut self, names: &[Name]) {
        for name in names {
            self.counts.names += 1;
            for (at, words) in [&name.name, &name.rest].into_iter().enumerate() {
                self.counts.lengths[at] += words.len() as u64;
                for (place, word) in words.iter().enumerate() {
                    // Count a word once per name.
                    self.counts.having[*word as usize][at] +=
                        u32::from(!words[..place].contains(word));
                }
            }
        }
    }

    /// Returns a cluster's best hits for each query.
    pub(super) fn best_of(&self, names: &[Name]) -> Vec<Best> {
        let empty = |question: &Question| Best {
            scores: Vec::new(),
            having: vec![0; question.parts.len()],
        };
        let mut all: Vec<Best> = self.questions.iter().map(empty).collect();
        let mut found: Vec<(Wanted, usize, u32)> = Vec::new();
        for name in names {
            found.clear();
            for (at, words) in [&name.name, &name.rest].into_iter().enumerate() {
                for word in words {
                    found.extend(self.wanted[*word as usize].iter().map(|one| (*one, at, *word)));
                }
            }
            found.sort_unstable();
            for fitting in found.chunk_by(|(a, ..), (b, ..)| a.question == b.question) {
                self.judge(name, fitting, &mut all[fitting[0].0.question]);
            }
        }
        for best in &mut all {
            best.scores.sort_unstable();
            best.scores.reverse();
            best.scores.truncate(ROUTE_PLACES);
        }
        all
    }

    /// Scores a name for one query. `fitting` holds the name's matching words, sorted.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "scores are positive and small"
    )]
    fn judge(&self, name: &Name, fitting: &[(Wanted, usize, u32)], best: &mut Best) {
        let mut parts = 0;
        for of_part in fitting.chunk_by(|(a, ..), (b, ..)| a.part == b.part) {
            best.having[of_part[0].0.part] += 1;
            parts += 1;
        }
        if parts < best.having.len() {
            return;
        }
        let mut score = 0.0;
        let same = |a: &(Wanted, usize, u32), b: &(Wanted, usize, u32)| (a.0, a.1) == (b.0, b.1);
        for together in fitting.chunk_by(same) {
            let (Wanted { fit, .. }, at, word) = together[0];
            let boost = if at == 0 { NAME_BOOST } else { 1.0 };
            score += boost
                * match fit {
                    Fit::Begins => PREFIX_SCORE,
                    Fit::Alike => ALIKE_SCORE,
                    Fit::Exact => {
                        let length = [&name.name, &name.rest][at].len();
                        self.relevance(word, at, together.len() as f32, length as f32)
                    }
                };
        }
        best.scores.push((score * 1_000.0).round() as Score);
    }

    /// BM25 with the constants of the daemon's index.
    fn relevance(&self, word: u32, at: usize, times: f32, length: f32) -> f32 {
        let Counts { names, lengths, having } = &self.counts;
        let (names, having) = (*names as f32, having[word as usize][at] as f32);
        let rarity = (1.0 + (names - having + 0.5) / (having + 0.5)).ln();
        let long = 0.25 + 0.75 * length * names / lengths[at] as f32;
        rarity * times * 2.2 / (times + 1.2 * long)
    }
}

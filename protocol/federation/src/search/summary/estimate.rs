//! Estimates a query's hits from a summary, using the index's scores without their recency factor.
//!
//! Source: Robertson and Zaragoza, "The probabilistic relevance framework: BM25 and beyond", 2009.

use core::iter::zip;

use fst::automaton::Str;
use protocol_base::limits::ROUTE_TOP_HITS;

use super::super::relevance::{ALIKE_SCORE, NAME_BOOST, PART_SCORE, PREFIX_SCORE};
use super::super::summary_query::{FieldScope, MatchMode, QueryTerm, Subword, SummaryQuery};
use super::Summary;
use super::field::{Field, kept};

/// BM25's term frequency saturation, as in the index.
const K1: f32 = 1.2;
/// BM25's length normalisation, as in the index.
const B: f32 = 0.75;

/// Corpus statistics over all searched summaries, which make their scores comparable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    names: u64,
    /// Total words in each of the two fields.
    lengths: [u64; 2],
    /// For each query term, the number of names that contain it in each field.
    counts: Vec<[u64; 2]>,
}

/// The predicted result of a query on one cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Estimate {
    /// Number of matching names.
    pub found: u32,
    /// Up to [`ROUTE_TOP_HITS`] top scores, best first.
    pub best: Vec<f32>,
}

/// The score of a name that does not match. Adding other scores does not change it.
const NO_MATCH: f32 = f32::NEG_INFINITY;

impl Estimate {
    /// Halves the scores `times` times, for a cluster that has returned less than predicted.
    #[must_use]
    pub fn doubted(mut self, times: u32) -> Self {
        let share = 0.5_f32.powi(i32::try_from(times.min(100)).unwrap_or(100));
        self.best.iter_mut().for_each(|score| *score *= share);
        self
    }
}

impl Statistics {
    /// Adds a summary to the statistics.
    pub fn add(&mut self, summary: &Summary, summary_query: &SummaryQuery) {
        self.names += u64::from(summary.names);
        self.counts.resize(summary_query.parts.len(), [0; 2]);
        for (at, field) in summary.fields.iter().enumerate() {
            self.lengths[at] += field.length;
            for (part, counts) in summary_query.parts.iter().zip(&mut self.counts) {
                counts[at] += u64::from(field.count(&summary.bytes, &part.word));
            }
        }
    }

    /// Returns a term's inverse document frequency, scaled by `1 + K1`.
    #[expect(clippy::cast_precision_loss, reason = "scores are approximate")]
    fn idf(&self, part: usize, field: usize) -> f32 {
        let count = self.counts.get(part).map_or(0, |counts| counts[field]).min(self.names);
        let others = (self.names - count) as f32 + 0.5;
        (1.0 + others / (count as f32 + 0.5)).ln() * (1.0 + K1)
    }

    /// Returns the average number of words in a field.
    #[expect(clippy::cast_precision_loss, reason = "scores are approximate")]
    fn length(&self, field: usize) -> f32 {
        (self.lengths[field] as f32 / self.names.max(1) as f32).max(f32::MIN_POSITIVE)
    }
}

impl Summary {
    /// Estimates the query's hits. `statistics` must cover all summaries being compared, including
    /// this one. Cost: O(names), and eight bytes of memory per name.
    #[must_use]
    pub fn estimate(&self, summary_query: &SummaryQuery, statistics: &Statistics) -> Estimate {
        if summary_query.matches_nothing {
            return Estimate::default();
        }
        let mut fits = vec![0.0; self.names as usize];
        for (number, part) in summary_query.parts.iter().enumerate() {
            let scores = self.scores(number, part, statistics);
            for (fit, score) in fits.iter_mut().zip(scores) {
                *fit = match part.excludes {
                    false => *fit + score,
                    true if score > NO_MATCH => NO_MATCH,
                    true => *fit,
                };
            }
        }
        fits.retain(|score| *score > NO_MATCH);
        let found = u32::try_from(fits.len()).unwrap_or(u32::MAX);
        if fits.len() > ROUTE_TOP_HITS {
            fits.select_nth_unstable_by(ROUTE_TOP_HITS, |a, b| b.total_cmp(a));
            fits.truncate(ROUTE_TOP_HITS);
        }
        fits.sort_unstable_by(|a, b| b.total_cmp(a));
        Estimate { found, best: fits }
    }

    /// Returns one term's score in each name.
    fn scores(&self, number: usize, part: &QueryTerm, statistics: &Statistics) -> Vec<f32> {
        let mut scores = vec![NO_MATCH; self.names as usize];
        for (at, field) in self.fields.iter().enumerate() {
            let boost = match (part.place, at) {
                (FieldScope::Name, 1) | (FieldScope::Rest, 0) => continue,
                _ if !part.ranks => 0.0,
                (_, 0) => NAME_BOOST,
                (_, _) => 1.0,
            };
            let (close, score) = match &part.mode {
                MatchMode::Exact => (Vec::new(), 0.0),
                MatchMode::Prefix => {
                    (field.names_with_prefix(&self.bytes, &part.word), PREFIX_SCORE)
                }
                MatchMode::Fuzzy(fuzzy) => (field.names_matching(&self.bytes, fuzzy), ALIKE_SCORE),
            };
            for (found, _) in scores.iter_mut().zip(close).filter(|(_, is_close)| *is_close) {
                *found = found.max(0.0) + score * boost;
            }
            if !matches!(part.mode, MatchMode::Prefix) {
                let idf = statistics.idf(number, at) * boost;
                let length = statistics.length(at);
                field.names_of(&self.bytes, &part.word, |name, is_repeated| {
                    if let Some(found) = scores.get_mut(name as usize) {
                        *found = found.max(0.0) + idf * weight(field, name, length, is_repeated);
                    }
                });
            }
        }
        for (field, boost) in self.fields.iter().zip([NAME_BOOST, 1.0]) {
            let matches = self.names_with_all(field, &part.subwords);
            for (score, _) in scores.iter_mut().zip(matches).filter(|(_, is_match)| *is_match) {
                *score = score.max(PART_SCORE * boost);
            }
        }
        scores
    }

    /// Returns for each name whether it contains every subword. Empty if there are no subwords.
    fn names_with_all(&self, field: &Field, subwords: &[Subword]) -> Vec<bool> {
        let lookup = |(term, mode): &(String, MatchMode)| match mode {
            MatchMode::Exact => field.names_matching(&self.bytes, Str::new(kept(term))),
            MatchMode::Prefix => field.names_with_prefix(&self.bytes, term),
            MatchMode::Fuzzy(fuzzy) => field.names_matching(&self.bytes, fuzzy),
        };
        let either = |a: Vec<bool>, b: Vec<bool>| zip(a, b).map(|(a, b)| a | b).collect();
        let both = |a: Vec<bool>, b: Vec<bool>| zip(a, b).map(|(a, b)| a & b).collect();
        let each = subwords.iter().filter_map(|terms| terms.iter().map(lookup).reduce(either));
        each.reduce(both).unwrap_or_default()
    }
}

/// Returns BM25's term frequency factor, which rises for a repeated word and falls for a long name.
fn weight(field: &Field, name: u32, length: f32, is_repeated: bool) -> f32 {
    let times = if is_repeated { 2.0 } else { 1.0 };
    let relative = f32::from(field.length_of(name)) / length;
    times / (times + K1 * (1.0 - B + B * relative))
}

//! How well the names of a summary fit a query: the scores that an index of them would give, without the age of what is named.
//!
//! Source: Robertson and Zaragoza, "The probabilistic relevance framework: BM25 and beyond", 2009, with the constants of the index.

use core::iter::zip;

use fst::automaton::Str;

use super::super::relevance::{ALIKE_SCORE, NAME_BOOST, PART_SCORE, PREFIX_SCORE};
use super::super::wish::{How, Part, Place, Subword, Wish};
use super::Summary;
use super::field::{Field, kept};
use crate::limits::ROUTE_PLACES;

/// What a word counts more that stands there again, at most; and how much long names count less.
const K1: f32 = 1.2;
/// See [`K1`].
const B: f32 = 0.75;

/// What is counted over all names that are searched, so that scores of different clusters are of one measure.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    names: u64,
    /// Words of all names, and of what else they are found by.
    lengths: [u64; 2],
    /// Names that have each word of the query, in either.
    counts: Vec<[u64; 2]>,
}

/// How well the names of a cluster fit.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Estimate {
    /// Names that fit.
    pub found: u32,
    /// Scores of the best, best first: [`ROUTE_PLACES`] at most.
    pub best: Vec<f32>,
}

/// The score of a name that does not fit: nothing makes up for it.
const UNFIT: f32 = f32::NEG_INFINITY;

impl Estimate {
    /// Returns it as it counts of somebody who had less than he promised so many times more often than not: half for each.
    #[must_use]
    pub fn doubted(mut self, times: u32) -> Self {
        let share = 0.5_f32.powi(i32::try_from(times.min(100)).unwrap_or(100));
        self.best.iter_mut().for_each(|score| *score *= share);
        self
    }
}

impl Statistics {
    /// Counts the names of a summary.
    pub fn add(&mut self, summary: &Summary, wish: &Wish) {
        self.names += u64::from(summary.names);
        self.counts.resize(wish.parts.len(), [0; 2]);
        for (at, field) in summary.fields.iter().enumerate() {
            self.lengths[at] += field.length;
            for (part, counts) in wish.parts.iter().zip(&mut self.counts) {
                counts[at] += u64::from(field.count(&summary.bytes, &part.word));
            }
        }
    }

    /// Returns what the rarity of a word counts.
    #[expect(clippy::cast_precision_loss, reason = "a measure of rarity")]
    fn rarity(&self, part: usize, field: usize) -> f32 {
        let count = self.counts.get(part).map_or(0, |counts| counts[field]).min(self.names);
        let others = (self.names - count) as f32 + 0.5;
        (1.0 + others / (count as f32 + 0.5)).ln() * (1.0 + K1)
    }

    /// Returns the words of a name on average.
    #[expect(clippy::cast_precision_loss, reason = "an average")]
    fn length(&self, field: usize) -> f32 {
        (self.lengths[field] as f32 / self.names.max(1) as f32).max(f32::MIN_POSITIVE)
    }
}

impl Summary {
    /// Returns how well its names fit. `statistics`: of all summaries that are compared, this one among them. Cost: O(names), and
    /// eight bytes of memory for each of them.
    #[must_use]
    pub fn estimate(&self, wish: &Wish, statistics: &Statistics) -> Estimate {
        if wish.is_vain {
            return Estimate::default();
        }
        let mut fits = vec![0.0; self.names as usize];
        for (number, part) in wish.parts.iter().enumerate() {
            let scores = self.scores(number, part, statistics);
            for (fit, score) in fits.iter_mut().zip(scores) {
                *fit = match part.excludes {
                    false => *fit + score,
                    true if score > UNFIT => UNFIT,
                    true => *fit,
                };
            }
        }
        fits.retain(|score| *score > UNFIT);
        let found = u32::try_from(fits.len()).unwrap_or(u32::MAX);
        if fits.len() > ROUTE_PLACES {
            fits.select_nth_unstable_by(ROUTE_PLACES, |a, b| b.total_cmp(a));
            fits.truncate(ROUTE_PLACES);
        }
        fits.sort_unstable_by(|a, b| b.total_cmp(a));
        Estimate { found, best: fits }
    }

    /// Returns what a word counts in each name.
    fn scores(&self, number: usize, part: &Part, statistics: &Statistics) -> Vec<f32> {
        let mut scores = vec![UNFIT; self.names as usize];
        for (at, field) in self.fields.iter().enumerate() {
            let boost = match (part.place, at) {
                (Place::Name, 1) | (Place::Rest, 0) => continue,
                _ if !part.ranks => 0.0,
                (_, 0) => NAME_BOOST,
                (_, _) => 1.0,
            };
            let (close, score) = match &part.how {
                How::Exactly => (Vec::new(), 0.0),
                How::Begins => (field.names_beginning(&self.bytes, &part.word), PREFIX_SCORE),
                How::Alike(alike) => (field.names_like(&self.bytes, alike), ALIKE_SCORE),
            };
            for (found, _) in scores.iter_mut().zip(close).filter(|(_, is_close)| *is_close) {
                *found = found.max(0.0) + score * boost;
            }
            if !matches!(part.how, How::Begins) {
                let rarity = statistics.rarity(number, at) * boost;
                let length = statistics.length(at);
                field.names_of(&self.bytes, &part.word, |name, is_again| {
                    if let Some(found) = scores.get_mut(name as usize) {
                        *found = found.max(0.0) + rarity * weight(field, name, length, is_again);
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
        let lookup = |(term, how): &(String, How)| match how {
            How::Exactly => field.names_like(&self.bytes, Str::new(kept(term))),
            How::Begins => field.names_beginning(&self.bytes, term),
            How::Alike(alike) => field.names_like(&self.bytes, alike),
        };
        let either = |a: Vec<bool>, b: Vec<bool>| zip(a, b).map(|(a, b)| a | b).collect();
        let both = |a: Vec<bool>, b: Vec<bool>| zip(a, b).map(|(a, b)| a & b).collect();
        let each = subwords.iter().filter_map(|terms| terms.iter().map(lookup).reduce(either));
        each.reduce(both).unwrap_or_default()
    }
}

/// Returns what a word counts in a name: more when it stands there again, and less in a long one.
fn weight(field: &Field, name: u32, length: f32, is_again: bool) -> f32 {
    let times = if is_again { 2.0 } else { 1.0 };
    let relative = f32::from(field.length_of(name)) / length;
    times / (times + K1 * (1.0 - B + B * relative))
}

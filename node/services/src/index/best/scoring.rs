//! The ranking formula. A score is the number of its band, plus a relevance below 1.
//!
//! Relevance is BM25, divided by the total weight of the query's words. The best texts also gain for
//! words that come early or close together. The constants were tuned on public test collections.

use std::ops::Range;

use protocol_federation::search::Tier;

use super::segment::Posting;
use super::word::{Quality, Word};

/// How fast repetitions stop counting, and how much length matters.
const BM25_K1: f32 = 1.6;
const BM25_B: f32 = 0.65;
/// The worth of a form in a text that lacks the word as typed.
const FORM_WEIGHT: f32 = 0.7;
/// The worth of a related term or a typo, relative to the word itself.
const DISTANT_WEIGHT: f32 = 0.2;
/// The worth of a match in a tag or a long path. A short path adds up to as much again.
const NAME_WEIGHT: f32 = 0.5;
/// The length of a path that gets half of that addition.
const SHORT_PATH_TERMS: f32 = 4.0;
/// The worth of a match in the media type, which only breaks ties.
const MEDIA_TYPE_WEIGHT: f32 = 0.01;
/// Texts repeat the words that they are about, so a word weighs more by this power of its mean count.
const REPETITION_EXPONENT: f32 = 0.8;
/// The most that one text adds to that mean.
const REPETITIONS_MAX: u16 = 10;
/// The gain for a word at the start of a text, where the title is. It halves after `LEAD_TERMS`.
const LEAD_WEIGHT: f32 = 0.35;
const LEAD_TERMS: f32 = 12.0;
/// The gain for neighbours in the query that are at most `NEAR_TERMS` apart in a text.
const NEAR_WEIGHT: f32 = 0.3;
const NEAR_TERMS: u32 = 5;
/// Exceeds the sum of all that a word can gain.
const GAIN_MAX: f32 = 3.0;
/// Within [`Band::Named`], the relevance at which close matches start. Distant ones stay below it.
pub(super) const CLOSE_NAME: f32 = 0.5;

/// A subdivision of a [`Tier`]. A greater band always ranks first.
///
/// Clusters exchange scores as positions in a [`score_range`], so the bands of a tier must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Band {
    Type,
    Partial,
    Typo,
    Related,
    Forms,
    Words,
    Phrase,
    /// The path has every word, and the file's own name has one. The hit keeps its tier.
    Named,
    Name,
}

impl Band {
    /// Returns the band of a document whose worst word has this quality.
    pub(super) fn of(worst: Quality) -> Self {
        match worst {
            Quality::Absent => Self::Partial,
            Quality::Typo => Self::Typo,
            Quality::Related => Self::Related,
            Quality::Form => Self::Forms,
            Quality::Exact => Self::Words,
        }
    }

    pub(super) fn tier(self) -> Tier {
        match self {
            Self::Type => Tier::Type,
            Self::Partial => Tier::Partial,
            Self::Typo => Tier::Typo,
            Self::Related | Self::Forms => Tier::Forms,
            Self::Words | Self::Phrase | Self::Named => Tier::Text,
            Self::Name => Tier::Name,
        }
    }

    pub(super) fn score(self, relevance: f32) -> f64 {
        f64::from(self as u8) + f64::from(relevance)
    }
}

/// Returns the relevance in [`Band::Named`] of a name of which the words make up `share`.
pub(super) fn name_relevance(worst: Quality, share: f32) -> f32 {
    let form = if worst == Quality::Exact { 1.0 } else { FORM_WEIGHT };
    let least = if worst >= Quality::Form { CLOSE_NAME } else { 0.0 };
    least + CLOSE_NAME * form * share / (1.0 + share)
}

/// Returns the scores of a tier's hits. Those that rank by their name score just below [`Tier::Name`].
#[must_use]
pub fn score_range(tier: Tier) -> Range<f64> {
    let (least, greatest) = match tier {
        Tier::Name => (Band::Name, Band::Name),
        Tier::Text => (Band::Words, Band::Phrase),
        Tier::Forms => (Band::Related, Band::Forms),
        Tier::Typo => (Band::Typo, Band::Typo),
        Tier::Partial => (Band::Partial, Band::Partial),
        Tier::Type => (Band::Type, Band::Type),
    };
    least.score(0.0)..greatest.score(1.0)
}

/// How many visible names and bodies have a word, by [`Quality`].
#[derive(Clone, Default)]
pub(super) struct Frequency {
    names: [u64; 5],
    bodies: [u64; 5],
    repetitions: u64,
}

impl Frequency {
    pub(super) fn add(&mut self, postings: &[Posting], has_bodies: bool) {
        for posting in postings {
            if has_bodies {
                self.bodies[posting.body as usize] += 1;
                self.repetitions += u64::from(posting.close.min(REPETITIONS_MAX));
            } else {
                self.names[posting.quality() as usize] += 1;
            }
        }
    }

    /// Returns the number of names and of bodies that match at least this well.
    pub(super) fn at_least(&self, quality: Quality) -> [u64; 2] {
        [self.names, self.bodies].map(|counts| counts[quality as usize..].iter().sum())
    }
}

/// The statistics of the visible documents.
#[derive(Default)]
pub(super) struct Statistics {
    pub(super) names: u64,
    pub(super) bodies: u64,
    pub(super) body_terms: u64,
    pub(super) words: Vec<Frequency>,
}

pub(super) struct Scorer {
    /// The weight of each word's close matches, and of its distant ones.
    weights: Vec<[f32; 2]>,
    mean_length: f32,
}

impl Scorer {
    pub(super) fn new(words: &[Word], statistics: &Statistics) -> Self {
        let weigh = |(word, frequency): (&Word, &Frequency)| {
            let [_, bodies] = frequency.at_least(Quality::Form);
            let repetition = (frequency.repetitions + 1) as f32 / (bodies + 1) as f32;
            let weight = word.repeats as f32 * repetition.powf(REPETITION_EXPONENT);
            [Quality::Form, Quality::Typo].map(|quality| {
                // A word is common if it is common in either names or bodies.
                let totals = [statistics.names, statistics.bodies].into_iter();
                let counts = totals.zip(frequency.at_least(quality)).filter(|(all, _)| *all > 0);
                let odds =
                    counts.map(|(all, some)| ((all - some) as f32 + 0.5) / (some as f32 + 0.5));
                weight * odds.reduce(f32::min).unwrap_or(1.0).ln_1p()
            })
        };
        let mut weights: Vec<[f32; 2]> = words.iter().zip(&statistics.words).map(weigh).collect();
        let total = GAIN_MAX * weights.iter().map(|[close, _]| close).sum::<f32>();
        weights.iter_mut().flatten().for_each(|weight| *weight /= total);
        let mean_length = statistics.body_terms.max(1) as f32 / statistics.bodies.max(1) as f32;
        Self { weights, mean_length }
    }

    #[inline]
    fn saturate(&self, count: f32, length: u32) -> f32 {
        count / (count + BM25_K1 * (1.0 - BM25_B + BM25_B * length as f32 / self.mean_length))
    }

    /// Returns what a word adds to a document whose path and body have these numbers of terms.
    #[inline]
    pub(super) fn word(&self, number: usize, posting: &Posting, path: u32, body: u32) -> f32 {
        let worth = |quality| match quality {
            Quality::Absent => 0.0,
            Quality::Typo | Quality::Related => DISTANT_WEIGHT * NAME_WEIGHT,
            Quality::Form | Quality::Exact => NAME_WEIGHT,
        };
        let brevity = 1.0 + SHORT_PATH_TERMS / (SHORT_PATH_TERMS + path as f32);
        let name = (worth(posting.name) * brevity).max(worth(posting.tags));
        let form = if posting.body == Quality::Exact { 1.0 } else { FORM_WEIGHT };
        let count = form * f32::from(posting.close) + DISTANT_WEIGHT * f32::from(posting.distant);
        let media_type = MEDIA_TYPE_WEIGHT * f32::from(posting.in_media_type);
        let [close, distant] = self.weights[number];
        let weight = if posting.quality() >= Quality::Form { close } else { distant };
        weight * (name + self.saturate(count, body) + media_type)
    }

    /// Returns the gain for the ascending positions of a word, given those of the `previous` word.
    pub(super) fn placement(&self, number: usize, at: &[u32], previous: &[u32], body: u32) -> f32 {
        let Some(first) = at.first() else { return 0.0 };
        let is_near = |at: &&u32| {
            let next = previous.partition_point(|other| other + NEAR_TERMS < **at);
            previous.get(next).is_some_and(|other| *other <= **at + NEAR_TERMS)
        };
        let near = self.saturate(at.iter().filter(is_near).count() as f32, body);
        let lead = LEAD_TERMS / (LEAD_TERMS + *first as f32);
        let [weight, _] = self.weights[number];
        let [previous_weight, _] = self.weights[number.saturating_sub(1)];
        weight * LEAD_WEIGHT * lead + weight.min(previous_weight) * NEAR_WEIGHT * near
    }
}

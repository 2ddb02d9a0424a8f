//! Narrows each partition's choice to the members with the best initial scores, to speed up weight
//! tuning.
//!
//! Scoring thousands of members for every partition in every tuning step would take minutes, and
//! about two dozen candidates almost always give the same result. Each selection is checked, and
//! the few that could be wrong are repeated over all members.

use super::contest::{Choice, Contest, Entrant};
use super::score::{draw, partition_key, waiting};
use super::table::put;
use crate::limits::PARTITIONS;

/// Average candidates per partition. With 24, one selection in thousands needs all members.
const CANDIDATES_MEAN: usize = 24;

/// Finds the members whose score for a partition is within a bound.
#[derive(Debug)]
pub(super) struct Sieve {
    /// For each member: its seed, the largest draw that makes it a candidate, and its zone.
    limits: Vec<(u64, u64, u16)>,
    /// The worst score that a candidate can have.
    bound: i32,
}

impl Sieve {
    pub(super) fn new(contest: &Contest) -> Self {
        let everybody = contest.members.len() <= CANDIDATES_MEAN;
        let bound = if everybody { i32::MAX } else { bound_for(contest, CANDIDATES_MEAN) };
        let limit = |weight| if everybody { u64::MAX } else { largest_draw(bound, weight) };
        Self {
            limits: contest.members.iter().map(|m| (m.seed, limit(m.weight), m.zone)).collect(),
            bound,
        }
    }

    /// Appends a partition's candidates to `found`, with unweighted scores.
    pub(super) fn pass(&self, partition: u32, found: &mut Vec<Entrant>) {
        let key = partition_key(partition);
        for (member, (seed, limit, zone)) in (0u16..).zip(&self.limits) {
            let draw = draw(*seed, key);
            if draw <= *limit {
                found.push(Entrant { score: waiting(draw), member, zone: *zone });
            }
        }
    }

    /// Returns the worst score that a candidate can have.
    pub(super) fn bound(&self) -> i32 {
        self.bound
    }
}

/// The cached candidates of the first partitions, and the weights under which they were found.
#[derive(Debug)]
pub(super) struct Candidates {
    /// The candidates of all partitions, with unweighted scores.
    entrants: Vec<Entrant>,
    /// The end offset of each partition's candidates.
    ends: Vec<u32>,
    sieve: Sieve,
    weights: Vec<i32>,
}

impl Candidates {
    /// Finds the candidates of the first `count` partitions. Cost: O(members · count), 2 ns each.
    pub(super) fn new(contest: &Contest, count: u32) -> Self {
        let sieve = Sieve::new(contest);
        let weights = contest.members.iter().map(|member| member.weight).collect();
        let each = contest.members.len().min(CANDIDATES_MEAN);
        let mut entrants = Vec::with_capacity(each * count as usize);
        let ends = (0..count)
            .map(|partition| {
                sieve.pass(partition, &mut entrants);
                u32::try_from(entrants.len()).unwrap_or(u32::MAX)
            })
            .collect();
        Self { entrants, ends, sieve, weights }
    }

    /// Returns the score up to which no non-candidate can compete under the current weights.
    pub(super) fn bound(&self, contest: &Contest) -> i32 {
        let raised = contest.members.iter().zip(&self.weights).map(|(m, weight)| m.weight - weight);
        self.sieve.bound().saturating_sub(raised.max().unwrap_or(0))
    }

    /// Fills `entrants` with a partition's candidates, scored under the current weights.
    pub(super) fn enter(&self, contest: &Contest, partition: u32, entrants: &mut Vec<Entrant>) {
        let at = partition as usize;
        let end = |at: usize| self.ends.get(at).map_or(0, |end| *end as usize);
        let start = at.checked_sub(1).map_or(0, end);
        let mine = self.entrants.get(start..end(at)).unwrap_or_default();
        entrants.clear();
        entrants.extend(mine.iter().map(|entrant| Entrant {
            score: entrant.score
                - contest.members.get(usize::from(entrant.member)).map_or(0, |m| m.weight),
            ..*entrant
        }));
    }
}

/// The members to consider for a partition.
#[derive(Clone, Copy, Debug)]
pub(super) enum Source<'a> {
    /// Score every member each time.
    All,
    /// Use cached candidates.
    Found(&'a Candidates),
}

impl Source<'_> {
    /// Returns the score up to which a selection is exact under the current weights. Cost:
    /// O(members).
    pub(super) fn bound(self, contest: &Contest) -> i32 {
        match self {
            Self::All => i32::MAX,
            Self::Found(candidates) => candidates.bound(contest),
        }
    }

    /// Selects a partition's replicas, without `excluded`. `bound` comes from [`Self::bound`].
    pub(super) fn choose(
        self,
        contest: &Contest,
        partition: u32,
        bound: i32,
        entrants: &mut Vec<Entrant>,
        excluded: Option<u16>,
    ) -> Choice {
        if let Self::Found(candidates) = self {
            candidates.enter(contest, partition, entrants);
            let choice = contest.choose(entrants, excluded);
            if contest.is_final(&choice, bound) {
                return choice;
            }
        }
        contest.enter_all(partition, entrants);
        contest.choose(entrants, excluded)
    }

    /// Returns the placement table under the current weights.
    pub(super) fn table(self, contest: &Contest) -> Vec<u16> {
        let mut table = vec![0; contest.copies * PARTITIONS as usize];
        let mut entrants = Vec::new();
        let bound = self.bound(contest);
        for partition in 0..PARTITIONS {
            let choice = self.choose(contest, partition, bound, &mut entrants, None);
            put(&mut table, partition, contest.copies, &choice);
        }
        table
    }
}

/// Returns the score that `wanted` members are expected to beat in a partition.
fn bound_for(contest: &Contest, wanted: usize) -> i32 {
    let expected = |bound: i32| {
        let draws = contest.members.iter().map(|m| u128::from(largest_draw(bound, m.weight)));
        usize::try_from(draws.sum::<u128>() >> 64).unwrap_or(usize::MAX)
    };
    // A score is a logarithm between -64 and 6, minus a weight.
    let weights = || contest.members.iter().map(|m| m.weight);
    let mut low = -(64 << 20) - weights().max().unwrap_or(0);
    let mut high = (6 << 20) - weights().min().unwrap_or(0);
    // Stop at a precision of about 1%, since the count need not be exact.
    while high - low > 1 << 13 {
        let middle = low + (high - low) / 2;
        if expected(middle) >= wanted { high = middle } else { low = middle }
    }
    high
}

/// Returns the largest draw that gives a member of this weight a score of at most `bound`.
fn largest_draw(bound: i32, weight: i32) -> u64 {
    let target = bound.saturating_add(weight);
    let (mut low, mut high) = (0u64, u64::MAX);
    while low < high {
        let middle = low + (high - low).div_ceil(2);
        if waiting(middle) <= target { low = middle } else { high = middle - 1 }
    }
    low
}

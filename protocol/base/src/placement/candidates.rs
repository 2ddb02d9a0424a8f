//! Narrows each partition's choice to the members with the best initial scores, to speed up weight
//! tuning.
//!
//! Scoring thousands of members for every partition in every tuning step would take minutes, and
//! about two dozen candidates almost always give the same result. Each selection is checked, and
//! the few that could be wrong are repeated over all members.

use super::rendezvous::{Rendezvous, ScoredMember, Selection};
use super::score::{draw, log_wait_time, partition_key};
use super::table::put;
use crate::invariant;
use crate::invariant::Invariant;
use crate::limits::PARTITIONS;

/// Average candidates per partition. With 24, one selection in thousands needs all members.
const CANDIDATES_MEAN: usize = 24;

const CACHED: &str = "a sampled partition has cached candidates";

/// Finds the members whose score for a partition is within a bound.
#[derive(Debug)]
pub(super) struct CandidateFilter {
    /// For each member: its seed, the largest draw that makes it a candidate, and its zone.
    limits: Vec<(u64, u64, u16)>,
    /// The worst score that a candidate can have.
    bound: i32,
}

impl CandidateFilter {
    pub(super) fn new(rendezvous: &Rendezvous) -> Self {
        let includes_all = rendezvous.members.len() <= CANDIDATES_MEAN;
        let bound = if includes_all { i32::MAX } else { bound_for(rendezvous, CANDIDATES_MEAN) };
        let limit = |weight| if includes_all { u64::MAX } else { largest_draw(bound, weight) };
        Self {
            limits: rendezvous.members.iter().map(|m| (m.seed, limit(m.weight), m.zone)).collect(),
            bound,
        }
    }

    /// Appends a partition's candidates to `found`, with unweighted scores.
    pub(super) fn collect_candidates(&self, partition: u32, found: &mut Vec<ScoredMember>) {
        let key = partition_key(partition);
        for (member, (seed, limit, zone)) in (0u16..).zip(&self.limits) {
            let draw = draw(*seed, key);
            if draw <= *limit {
                found.push(ScoredMember { score: log_wait_time(draw), member, zone: *zone });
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
    scored: Vec<ScoredMember>,
    /// The end offset of each partition's candidates.
    ends: Vec<u32>,
    filter: CandidateFilter,
    weights: Vec<i32>,
}

impl Candidates {
    /// Finds the candidates of the first `count` partitions. Cost: O(members · count), 2 ns each.
    pub(super) fn new(rendezvous: &Rendezvous, count: u32) -> Self {
        let filter = CandidateFilter::new(rendezvous);
        let weights = rendezvous.members.iter().map(|member| member.weight).collect();
        let each = rendezvous.members.len().min(CANDIDATES_MEAN);
        let mut scored = Vec::with_capacity(each * count as usize);
        let ends = (0..count)
            .map(|partition| {
                filter.collect_candidates(partition, &mut scored);
                u32::try_from(scored.len()).unwrap_or(u32::MAX)
            })
            .collect();
        Self { scored, ends, filter, weights }
    }

    /// Returns the score up to which no non-candidate can compete under the current weights.
    pub(super) fn bound(&self, rendezvous: &Rendezvous) -> i32 {
        let raised =
            rendezvous.members.iter().zip(&self.weights).map(|(m, weight)| m.weight - weight);
        self.filter.bound().saturating_sub(raised.max().unwrap_or(0))
    }

    /// Fills `scored` with a partition's candidates, scored under the current weights.
    pub(super) fn score_candidates(
        &self,
        rendezvous: &Rendezvous,
        partition: u32,
        scored: &mut Vec<ScoredMember>,
    ) {
        let at = partition as usize;
        let end = |at: usize| self.ends.get(at).invariant(CACHED).map_or(0, |end| *end as usize);
        let start = at.checked_sub(1).map_or(0, end);
        let mine = self.scored.get(start..end(at)).invariant(CACHED).unwrap_or_default();
        scored.clear();
        scored.extend(mine.iter().map(|entrant| ScoredMember {
            score: entrant.score - rendezvous.member(entrant.member).map_or(0, |m| m.weight),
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
    pub(super) fn bound(self, rendezvous: &Rendezvous) -> i32 {
        match self {
            Self::All => i32::MAX,
            Self::Found(candidates) => candidates.bound(rendezvous),
        }
    }

    /// Selects a partition's replicas, without `excluded`. `bound` comes from [`Self::bound`].
    pub(super) fn choose(
        self,
        rendezvous: &Rendezvous,
        partition: u32,
        bound: i32,
        scored: &mut Vec<ScoredMember>,
        excluded: Option<u16>,
    ) -> Selection {
        if let Self::Found(candidates) = self {
            candidates.score_candidates(rendezvous, partition, scored);
            let choice = rendezvous.choose(scored, excluded);
            if rendezvous.is_final(&choice, bound) {
                return choice;
            }
        }
        rendezvous.score_all(partition, scored);
        let choice = rendezvous.choose(scored, excluded);
        let is_complete = choice.as_slice().len() == rendezvous.copies;
        invariant!(is_complete || excluded.is_some(), "a replica set is complete");
        choice
    }

    /// Returns the placement table under the current weights.
    pub(super) fn table(self, rendezvous: &Rendezvous) -> Vec<u16> {
        let mut table = vec![0; rendezvous.copies * PARTITIONS as usize];
        let mut scored = Vec::new();
        let bound = self.bound(rendezvous);
        for partition in 0..PARTITIONS {
            let choice = self.choose(rendezvous, partition, bound, &mut scored, None);
            put(&mut table, partition, rendezvous.copies, &choice);
        }
        table
    }
}

/// Returns the score that `wanted` members are expected to beat in a partition.
fn bound_for(rendezvous: &Rendezvous, wanted: usize) -> i32 {
    let expected = |bound: i32| {
        let draws = rendezvous.members.iter().map(|m| u128::from(largest_draw(bound, m.weight)));
        usize::try_from(draws.sum::<u128>() >> 64).unwrap_or(usize::MAX)
    };
    // A score is a logarithm between -64 and 6, minus a weight.
    let weights = || rendezvous.members.iter().map(|m| m.weight);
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
    let mut low = 0u64;
    let mut high = u64::MAX;
    while low < high {
        let middle = low + (high - low).div_ceil(2);
        if log_wait_time(middle) <= target { low = middle } else { high = middle - 1 }
    }
    low
}

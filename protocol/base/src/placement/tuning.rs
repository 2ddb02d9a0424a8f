//! Tunes the weights until every peer holds its fair share.
//!
//! Using capacities as weights is not enough. Large peers get too little, because no peer is
//! selected twice for a partition. With few replicas per peer, chance alone overloads some by a
//! quarter. Two corrections fix this:
//!
//! - *Balancing* adjusts every weight by the ratio of its target to its actual share.
//! - *Shedding* lowers the weight of each peer above its cap just enough to lose the excess. Those
//!   replicas go to the next best peers, and nothing else moves.

use super::candidates::{Candidates, Source};
use super::rendezvous::{MEMBER_EXISTS, Rendezvous, ScoredMember, ZONE_EXISTS};
use super::score::{ONE, log2};
use super::share::{SHARE_BITS, SHARE_MAX, zone_bounds};
use super::table::{ROW_EXISTS, held, put, table_of};
use crate::invariant::Invariant;
use crate::limits::PARTITIONS;

/// The log-odds of a peer or zone that must be in every replica set.
const CERTAIN_LOG_ODDS: i32 = 32 * ONE;

/// Replicas per peer in the sample of partitions used for balancing. The sampling error of 1.5% is
/// a small cluster's imbalance before shedding.
const SAMPLE_COPIES: usize = 4096;

/// Partitions in the first, coarse sample.
const COARSE_PARTITIONS: usize = 4096;

/// Maximum balancing steps on the coarse sample, the larger sample and all partitions.
const COARSE_STEPS: usize = 5;
const SAMPLE_STEPS: usize = 6;
const FINE_STEPS: usize = 8;

/// Above this many members, weights are solved for directly. With only about a thousand replicas
/// each, a ratio would amplify the random error.
const BALANCED_MEMBERS_MAX: usize = 400;

/// Steps of direct solving. Each leaves a third to a half of the error, and six leave 1 replica in
/// 400.
const SOLVE_STEPS: usize = 6;

/// Maximum shedding rounds. Measured runs need 5 to 40.
const SHED_ROUNDS_MAX: usize = 64;

/// Tunes the weights from scratch and returns the resulting table.
pub(super) fn tune_from_scratch(rendezvous: &mut Rendezvous) -> Vec<u16> {
    let shares = rendezvous.shares();
    let targets = Targets::new(rendezvous, shares);
    targets.initialise(rendezvous);
    if rendezvous.copies == rendezvous.members.len() {
        return table_of(rendezvous);
    }
    let wanted = SAMPLE_COPIES * rendezvous.members.len() / rendezvous.copies;
    let sample = wanted.clamp(COARSE_PARTITIONS, PARTITIONS as usize);
    let candidates = Candidates::new(rendezvous, u32::try_from(sample).unwrap_or(PARTITIONS));
    let is_whole = sample == PARTITIONS as usize;
    if rendezvous.members.len() > BALANCED_MEMBERS_MAX {
        targets.solve(rendezvous, &candidates);
    } else {
        targets.balance(rendezvous, &candidates, COARSE_PARTITIONS, COARSE_STEPS);
        let steps = if is_whole { FINE_STEPS } else { SAMPLE_STEPS };
        targets.balance(rendezvous, &candidates, sample, steps);
    }
    let source = if is_whole { Source::Found(&candidates) } else { Source::All };
    let mut table = if is_whole { source.table(rendezvous) } else { table_of(rendezvous) };
    let caps = initial_caps(&targets.shares);
    let before = table.clone();
    shed(rendezvous, &mut table, source, &caps, &before, u64::MAX);
    table
}

/// Returns the most replicas that a peer with this share may hold: 105% of it, or the share rounded
/// up if it is below ten.
pub(super) fn hard_cap(share: u64) -> u32 {
    let floor = |share: u64| u32::try_from(share >> SHARE_BITS).unwrap_or(u32::MAX);
    let cap = floor(share + share / 20);
    // Rounding down by more than a tenth would leave too little room for all replicas.
    if (u64::from(cap) << SHARE_BITS) < share - share / 10 { cap + 1 } else { cap }
}

/// Returns the caps for a new placement. They are below the hard caps, so that peers can leave
/// later without pushing others over those.
fn initial_caps(shares: &[u64]) -> Vec<u32> {
    let soft = |share: u64| {
        let near = u32::try_from((share + share / 32) >> SHARE_BITS).unwrap_or(u32::MAX);
        let up = u32::try_from(share.div_ceil(1 << SHARE_BITS)).unwrap_or(u32::MAX);
        near.max(up).min(hard_cap(share).saturating_sub(1).max(1))
    };
    let wanted = shares.iter().sum::<u64>() >> SHARE_BITS;
    let caps: Vec<u32> = shares.iter().map(|share| soft(*share)).collect();
    let hard: Vec<u32> = shares.iter().map(|share| hard_cap(*share)).collect();
    let room = |caps: &[u32]| caps.iter().map(|cap| u64::from(*cap)).sum::<u64>();
    let enough = wanted + wanted / 400;
    if room(&caps) >= enough {
        return caps;
    }
    if room(&hard) >= enough {
        return hard;
    }
    hard.into_iter().map(|cap| cap + 1).collect()
}

/// The target shares of peers and zones.
struct Targets {
    shares: Vec<u64>,
    zones: Vec<ZoneTarget>,
    /// Whether each zone holds at most one replica of a partition, so that only its best peer
    /// competes.
    is_distinct: bool,
}

#[derive(Clone, Copy)]
struct ZoneTarget {
    share: u64,
    most: u64,
}

impl Targets {
    fn new(rendezvous: &Rendezvous, shares: Vec<u64>) -> Self {
        let bounds = zone_bounds(&rendezvous.zone_sizes, rendezvous.copies);
        let sums = rendezvous.zone_sums(&shares);
        let zones =
            sums.iter().zip(bounds).map(|(share, b)| ZoneTarget { share: *share, most: b.most });
        let count = rendezvous.zone_sizes.len();
        Self {
            zones: zones.collect(),
            is_distinct: count > 1 && count >= rendezvous.copies,
            shares,
        }
    }

    /// Sets initial weights, assuming that selections are independent.
    fn initialise(&self, rendezvous: &mut Rendezvous) {
        for (member, share) in rendezvous.members.iter_mut().zip(&self.shares) {
            let zone = self.zones.get(usize::from(member.zone)).invariant(ZONE_EXISTS);
            let Some(zone) = zone else { continue };
            member.weight = self.independent_weight(*share, zone.share, zone.most);
        }
    }

    /// Returns the weight that would win `share` in a zone with `zone_share`, if selections were
    /// independent.
    fn independent_weight(&self, share: u64, zone_share: u64, zone_most: u64) -> i32 {
        if !self.is_distinct {
            return odds(share, SHARE_MAX);
        }
        // The zone competes as a whole, and then its members compete within it.
        odds(zone_share, zone_most) + log2(share.max(1)) - log2(zone_share.max(1))
    }

    /// Adjusts the weights up to `steps` times, from the shares in the first `sample` partitions.
    fn balance(
        &self,
        rendezvous: &mut Rendezvous,
        candidates: &Candidates,
        sample: usize,
        steps: usize,
    ) {
        let mut scored = Vec::new();
        for _ in 0..steps {
            let mut counts = vec![0u64; rendezvous.members.len()];
            let bound = candidates.bound(rendezvous);
            for partition in (0..PARTITIONS).take(sample) {
                let source = Source::Found(candidates);
                let choice = source.choose(rendezvous, partition, bound, &mut scored, None);
                for entrant in choice.as_slice() {
                    let index = usize::from(entrant.member);
                    if let Some(count) = counts.get_mut(index).invariant(MEMBER_EXISTS) {
                        *count += 1;
                    }
                }
            }
            let scale = SHARE_MAX / sample as u64;
            counts.iter_mut().for_each(|count| *count *= scale);
            if self.are_met(&counts, scale) {
                return;
            }
            let sums = rendezvous.zone_sums(&counts);
            for (index, member) in rendezvous.members.iter_mut().enumerate() {
                let zone = usize::from(member.zone);
                let of_member = self.shares.get(index).zip(counts.get(index));
                let Some((share, holds)) = of_member.invariant(MEMBER_EXISTS) else { continue };
                let of_zone = self.zones.get(zone).zip(sums.get(zone));
                let Some((target, sum)) = of_zone.invariant(ZONE_EXISTS) else { continue };
                // Count zero as half a replica, because zero has no logarithm.
                let wanted = self.independent_weight(*share, target.share, target.most);
                let got = self.independent_weight((*holds).max(scale / 2), *sum, target.most);
                member.weight += (wanted - got).clamp(-2 * ONE, 2 * ONE);
            }
        }
    }

    /// Repeatedly gives each member the weight that would win its share if the others kept theirs.
    ///
    /// Unlike a ratio, this is exact even with few replicas per member.
    fn solve(&self, rendezvous: &mut Rendezvous, candidates: &Candidates) {
        let mut needs: Vec<Vec<i32>> = vec![Vec::new(); rendezvous.members.len()];
        for _ in 0..SOLVE_STEPS {
            let counts = find_required_weights(rendezvous, candidates, &mut needs);
            let members = rendezvous.members.iter_mut().zip(&mut needs);
            for ((member, needs), (share, count)) in members.zip(self.shares.iter().zip(counts)) {
                let target = u32::try_from(share >> SHARE_BITS).unwrap_or(u32::MAX).max(1);
                let last = (target as usize).min(needs.len()).checked_sub(1);
                if let Some(last) = last.filter(|_| count != target && count != target + 1) {
                    let need = *needs.select_nth_unstable(last).1;
                    if need > i32::MIN {
                        member.weight = need;
                    }
                }
                needs.clear();
            }
        }
    }

    /// Returns whether every share is met to within one sampled replica or 1%.
    fn are_met(&self, holds: &[u64], copy: u64) -> bool {
        let mut pairs = self.shares.iter().zip(holds);
        pairs.all(|(share, holds)| share.abs_diff(*holds) <= copy.max(share / 100))
    }
}

/// Collects the weight that each member needs to win each partition for which it is a candidate, if
/// the others keep theirs. Returns how many partitions each holds.
fn find_required_weights(
    rendezvous: &Rendezvous,
    candidates: &Candidates,
    needs: &mut [Vec<i32>],
) -> Vec<u32> {
    let source = Source::Found(candidates);
    let bound = source.bound(rendezvous);
    let mut counts = vec![0; rendezvous.members.len()];
    let mut scored = Vec::new();
    for partition in 0..PARTITIONS {
        let choice = source.choose(rendezvous, partition, bound, &mut scored, None);
        for entrant in &scored {
            let index = usize::from(entrant.member);
            let Some(member) = rendezvous.member(entrant.member) else { continue };
            let rival = if choice.as_slice().contains(entrant) {
                if let Some(count) = counts.get_mut(index).invariant(MEMBER_EXISTS) {
                    *count += 1;
                }
                let others = rendezvous.choose(&scored, Some(entrant.member));
                let mut next = others.as_slice().iter().filter(|e| !choice.as_slice().contains(e));
                next.next().copied()
            } else {
                rendezvous.displaced(&choice, member.zone)
            };
            let need = rival.map_or(i32::MIN, |rival| {
                let tie = i32::from(entrant.member > rival.member);
                entrant.score.saturating_add(member.weight) - rival.score + tie
            });
            if let Some(needs) = needs.get_mut(index).invariant(MEMBER_EXISTS) {
                needs.push(need);
            }
        }
    }
    counts
}

/// Lowers the weights of members above their caps until none is, or until `budget` replicas differ
/// from the table `before`.
pub(super) fn shed(
    rendezvous: &mut Rendezvous,
    table: &mut [u16],
    source: Source<'_>,
    caps: &[u32],
    before: &[u16],
    budget: u64,
) {
    let rows = table.chunks_exact(rendezvous.copies).zip(before.chunks_exact(rendezvous.copies));
    let mut moved = rows.map(|(row, old)| copies_moved(row, old)).sum::<u64>();
    let mut margins: Vec<Vec<i32>> = vec![Vec::new(); rendezvous.members.len()];
    for _ in 0..SHED_ROUNDS_MAX {
        let counts = held(table, rendezvous.members.len());
        let excess: Vec<u32> =
            counts.iter().zip(caps).map(|(count, cap)| excess_of(*count, *cap)).collect();
        let all = excess.iter().map(|excess| u64::from(*excess)).sum::<u64>();
        // The last 1% of the budget is not worth more rounds.
        if all == 0 || moved >= budget - budget / 128 {
            break;
        }
        let affected = find_margins(rendezvous, table, source, &excess, &mut margins);
        let allowed = (budget - moved).min(all);
        for ((member, excess), margins) in
            rendezvous.members.iter_mut().zip(&excess).zip(&mut margins)
        {
            // Rounding up lets several members spend the budget's last replica.
            let count = (u64::from(*excess) * allowed).div_ceil(all);
            lower(&mut member.weight, margins, usize::try_from(count).unwrap_or(usize::MAX));
            margins.clear();
        }
        moved = reselect(rendezvous, table, before, source, &affected, moved);
    }
}

/// Returns how many replicas to shed. It is slightly more than the excess, so that members passing
/// replicas to each other converge.
fn excess_of(count: u32, cap: u32) -> u32 {
    if count <= cap { 0 } else { count - (cap - cap / 256) }
}

/// Lowers a weight enough to lose the `count` replicas with the smallest margins, and further to
/// just short of the next. Otherwise two peers at their caps could pass one replica back and forth
/// in tiny steps.
///
/// Source: the bid in Bertsekas' auction algorithm, 1988.
fn lower(weight: &mut i32, margins: &mut [i32], count: usize) {
    if count == 0 {
        return;
    }
    margins.sort_unstable();
    // An infinite margin means that no other member can take the replica.
    let finite = margins.partition_point(|margin| *margin < i32::MAX);
    let finite = margins.get(..finite).unwrap_or_default();
    let last = finite.get(count - 1).or(finite.last()).copied().unwrap_or(0);
    let next = finite.get(count).map_or(last, |next| next - 1);
    *weight -= next.max(last);
}

/// For each member with an excess, collects how far its weight must fall to lose each of its
/// partitions. Returns those partitions.
fn find_margins(
    rendezvous: &Rendezvous,
    table: &[u16],
    source: Source<'_>,
    excess: &[u32],
    margins: &mut [Vec<i32>],
) -> Vec<u32> {
    let mut affected = Vec::new();
    let mut scored: Vec<ScoredMember> = Vec::new();
    let bound = source.bound(rendezvous);
    for (partition, row) in (0..PARTITIONS).zip(table.chunks_exact(rendezvous.copies)) {
        let mut is_affected = false;
        for member in row {
            let index = usize::from(*member);
            if excess.get(index).invariant(MEMBER_EXISTS).is_none_or(|excess| *excess == 0) {
                continue;
            }
            is_affected = true;
            let others = source.choose(rendezvous, partition, bound, &mut scored, Some(*member));
            let mut next = others.as_slice().iter().filter(|e| !row.contains(&e.member));
            let margin = next.next().map_or(i32::MAX, |next| {
                // Add one if the holder would win a tie.
                let tie = i32::from(*member < next.member);
                next.score.saturating_sub(rendezvous.score(*member, partition)).saturating_add(tie)
            });
            if let Some(mine) = margins.get_mut(index).invariant(MEMBER_EXISTS) {
                mine.push(margin);
            }
        }
        if is_affected {
            affected.push(partition);
        }
    }
    affected
}

/// Selects again for some partitions. `moved` counts the replicas that differ from `before`, and
/// its updated value is returned.
fn reselect(
    rendezvous: &Rendezvous,
    table: &mut [u16],
    before: &[u16],
    source: Source<'_>,
    partitions: &[u32],
    mut moved: u64,
) -> u64 {
    let mut scored = Vec::new();
    let bound = source.bound(rendezvous);
    for partition in partitions {
        let start = *partition as usize * rendezvous.copies;
        let at = start..start + rendezvous.copies;
        let old = before.get(at.clone()).invariant(ROW_EXISTS).unwrap_or_default();
        let differ = |table: &[u16]| copies_moved(table.get(at.clone()).unwrap_or_default(), old);
        moved -= differ(table);
        let choice = source.choose(rendezvous, *partition, bound, &mut scored, None);
        put(table, *partition, rendezvous.copies, &choice);
        moved += differ(table);
    }
    moved
}

/// Counts the members of `row` that are not in `old`.
fn copies_moved(row: &[u16], old: &[u16]) -> u64 {
    row.iter().filter(|member| !old.contains(member)).count() as u64
}

/// Returns the log-odds `part / (whole - part)`, clamped to [`CERTAIN_LOG_ODDS`].
fn odds(part: u64, whole: u64) -> i32 {
    let part = part.min(whole);
    (log2(part.max(1)) - log2((whole - part).max(1))).clamp(-CERTAIN_LOG_ODDS, CERTAIN_LOG_ODDS)
}

//! Zone-aware rendezvous hashing: scores the members for a partition and selects its replicas.
//!
//! Selection proceeds in turns. In each turn, every zone with a member left offers its best one,
//! and the best scores win. Replicas therefore go to distinct zones while possible, and are spread
//! evenly after that. Lower scores are better, and ties go to the lower peer id.

use std::collections::BTreeMap;

use super::part_time::Width;
use super::score::{draw, log_wait_time, partition_key, peer_seed};
use super::share::{fair_shares, zone_bounds};
use crate::PeerId;
use crate::invariant::Invariant;
use crate::limits::REPLICAS_MAX;
use crate::topology::{Topology, Weight, Zone};

const SELECTION_FITS: &str = "a selection has at most REPLICAS_MAX members";
pub(super) const MEMBER_EXISTS: &str = "a member index names a member of the topology";
pub(super) const ZONE_EXISTS: &str = "a zone index names a zone of the topology";

/// A peer with storage capacity.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) id: PeerId,
    pub(super) capacity_bytes: u64,
    pub(super) seed: u64,
    pub(super) zone: u16,
    /// Earlier versions committed `i32::MIN` for the first peer of a new zone. Its scores must wrap as
    /// they do there, so that all peers compute one table.
    pub(super) weight: i32,
    pub(super) is_part_time: bool,
}

/// A member's score for one partition, ordered by score and then by member.
///
/// It includes the zone to save a lookup in the selection loop, which dominates the cost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ScoredMember {
    pub(super) score: i32,
    pub(super) member: u16,
    pub(super) zone: u16,
}

/// The members selected for one partition, best first.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Selection {
    chosen: [ScoredMember; REPLICAS_MAX as usize],
    len: usize,
}

impl Selection {
    pub(super) fn as_slice(&self) -> &[ScoredMember] {
        self.chosen.get(..self.len).invariant(SELECTION_FITS).unwrap_or_default()
    }

    fn push(&mut self, entrant: ScoredMember) {
        self.set(self.len, entrant);
        self.len = (self.len + 1).min(self.chosen.len());
    }

    fn set(&mut self, at: usize, entrant: ScoredMember) {
        if let Some(slot) = self.chosen.get_mut(at).invariant(SELECTION_FITS) {
            *slot = entrant;
        }
    }

    /// Inserts `entrant` in score order, evicting the worse one at `at` unless `at` is the end.
    fn put(&mut self, entrant: ScoredMember, at: usize) {
        let mut at = at;
        self.len = self.len.max(at + 1).min(self.chosen.len());
        while let Some(better) = at.checked_sub(1).and_then(|before| self.chosen.get(before)) {
            if *better < entrant {
                break;
            }
            self.set(at, *better);
            at -= 1;
        }
        self.set(at, entrant);
    }
}

/// The members of a topology, with their zones and weights.
#[derive(Clone, Debug)]
pub(super) struct Rendezvous {
    /// The peers with storage capacity, sorted by id.
    pub(super) members: Vec<Member>,
    /// Number of members in each zone.
    pub(super) zone_sizes: Vec<usize>,
    /// Replicas per partition: the replica count, or the number of members if that is lower.
    pub(super) copies: usize,
    pub(super) width: Width,
}

impl Rendezvous {
    /// Collects the members of a topology. Missing weights are 0.
    pub(super) fn new(topology: &Topology) -> Self {
        let mut zones: BTreeMap<&Zone, u16> = BTreeMap::new();
        let mut members = Vec::new();
        let mut zone_sizes: Vec<usize> = Vec::new();
        for (index, peer) in topology.peers().iter().enumerate() {
            // The table's indexes are 16 bits, which is far above `CLUSTER_PEERS_MAX`.
            if peer.capacity_bytes == 0 || members.len() >= usize::from(u16::MAX) {
                continue;
            }
            let next = u16::try_from(zones.len()).unwrap_or(u16::MAX);
            let zone = *zones.entry(&peer.zone).or_insert(next);
            match zone_sizes.get_mut(usize::from(zone)) {
                Some(size) => *size += 1,
                None => zone_sizes.push(1),
            }
            let weight = topology.weights().get(index).copied().unwrap_or(Weight(0)).0;
            members.push(Member {
                id: peer.id,
                capacity_bytes: peer.capacity_bytes,
                seed: peer_seed(peer.id),
                zone,
                weight,
                is_part_time: topology.part_time().contains(&peer.id),
            });
        }
        let copies = topology.replicas().get().min(members.len());
        let width = topology.coding().map_or(Width::of_replicas(copies), Width::of_coding);
        Self { members, zone_sizes, copies, width }
    }

    /// Returns the fair share of each member.
    pub(super) fn shares(&self) -> Vec<u64> {
        let peers: Vec<(u64, usize)> =
            self.members.iter().map(|m| (m.capacity_bytes, usize::from(m.zone))).collect();
        fair_shares(&peers, &zone_bounds(&self.zone_sizes, self.copies), self.copies)
    }

    /// Sums one value per member by zone.
    pub(super) fn zone_sums(&self, values: &[u64]) -> Vec<u64> {
        let mut sums = vec![0; self.zone_sizes.len()];
        for (member, value) in self.members.iter().zip(values) {
            if let Some(sum) = sums.get_mut(usize::from(member.zone)).invariant(ZONE_EXISTS) {
                *sum += value;
            }
        }
        sums
    }

    /// Returns the index of the member with this id.
    pub(super) fn find(&self, id: PeerId) -> Option<u16> {
        let index = self.members.binary_search_by_key(&id, |member| member.id).ok()?;
        u16::try_from(index).ok()
    }

    /// Returns the member at an index that a table or a selection holds.
    pub(super) fn member(&self, index: u16) -> Option<&Member> {
        self.members.get(usize::from(index)).invariant(MEMBER_EXISTS)
    }

    pub(super) fn zone(&self, member: u16) -> u16 {
        self.member(member).map_or(0, |m| m.zone)
    }

    /// Returns a member's score for a partition. Cost: 5 ns.
    pub(super) fn score(&self, member: u16, partition: u32) -> i32 {
        self.member(member).map_or(i32::MAX, |m| {
            log_wait_time(draw(m.seed, partition_key(partition))).wrapping_sub(m.weight)
        })
    }

    /// Fills `scored` with every member's score for a partition. Cost: O(members).
    pub(super) fn score_all(&self, partition: u32, scored: &mut Vec<ScoredMember>) {
        let key = partition_key(partition);
        scored.clear();
        scored.extend((0..).zip(&self.members).map(|(member, m)| ScoredMember {
            score: log_wait_time(draw(m.seed, key)).wrapping_sub(m.weight),
            member,
            zone: m.zone,
        }));
    }

    /// Rebuilds the selection that a table row represents. Cost: O(replicas).
    pub(super) fn choice_of(&self, row: &[u16], partition: u32) -> Selection {
        let mut scored = [ScoredMember::default(); REPLICAS_MAX as usize];
        for (entrant, member) in scored.iter_mut().zip(row) {
            let score = self.score(*member, partition);
            let zone = self.zone(*member);
            *entrant = ScoredMember { score, member: *member, zone };
        }
        self.choose(scored.get(..row.len()).invariant(SELECTION_FITS).unwrap_or_default(), None)
    }

    /// Selects the best `copies` of `scored`, without `excluded`. Cost: O(candidates).
    pub(super) fn choose(&self, scored: &[ScoredMember], excluded: Option<u16>) -> Selection {
        let zones = self.zone_sizes.len();
        if zones > 1 && zones < self.copies {
            let mut others: Vec<ScoredMember> =
                scored.iter().copied().filter(|e| Some(e.member) != excluded).collect();
            self.sort_by_zone_round(&mut others);
            let mut choice = Selection::default();
            others.into_iter().take(self.copies).for_each(|entrant| choice.push(entrant));
            return choice;
        }
        // With one zone, turns follow score order. With enough zones, there is only one turn.
        let is_distinct = zones > 1;
        let mut choice = Selection::default();
        let mut worst = ScoredMember { score: i32::MAX, member: u16::MAX, zone: u16::MAX };
        for entrant in scored {
            if *entrant >= worst || Some(entrant.member) == excluded {
                continue;
            }
            let chosen = choice.as_slice();
            let rival = chosen.iter().position(|e| is_distinct && e.zone == entrant.zone);
            let at = match rival {
                Some(at) if chosen.get(at).is_some_and(|rival| rival < entrant) => continue,
                Some(at) => at,
                None => chosen.len().min(self.copies - 1),
            };
            choice.put(*entrant, at);
            if choice.len == self.copies {
                worst = choice.as_slice().last().copied().unwrap_or(worst);
            }
        }
        choice
    }

    /// Sorts `scored` into rank order: by turn, then by score.
    pub(super) fn sort_by_zone_round(&self, scored: &mut Vec<ScoredMember>) {
        scored.sort_unstable();
        let mut turns = vec![0u32; self.zone_sizes.len()];
        let mut order: Vec<(u32, ScoredMember)> = scored
            .iter()
            .map(|entrant| {
                let mut turn = 0;
                if let Some(next) = turns.get_mut(usize::from(entrant.zone)).invariant(ZONE_EXISTS)
                {
                    turn = *next;
                    *next += 1;
                }
                (turn, *entrant)
            })
            .collect();
        order.sort_unstable();
        scored.clear();
        scored.extend(order.into_iter().map(|(_, entrant)| entrant));
    }

    /// Returns whether a selection among the members scoring up to `bound` equals the selection
    /// among all.
    pub(super) fn is_final(&self, choice: &Selection, bound: i32) -> bool {
        let chosen = choice.as_slice();
        if chosen.len() < self.copies || chosen.iter().any(|entrant| entrant.score > bound) {
            return false;
        }
        let zones = self.zone_sizes.len();
        if zones == 1 || zones >= self.copies {
            return true;
        }
        let held =
            |zone: usize| chosen.iter().filter(|entrant| usize::from(entrant.zone) == zone).count();
        let last_turn = (0..zones).map(held).max().unwrap_or(0).saturating_sub(1);
        // A zone that skipped a turn before the last may have a member beyond the bound.
        let mut sizes = self.zone_sizes.iter().enumerate();
        sizes.all(|(zone, size)| held(zone) >= last_turn.min(*size))
    }

    /// Returns the selected member that a top-scoring new member of `zone` would displace. Returns
    /// `None` if the zone had run out of members, so that the new one is selected whatever its
    /// score.
    pub(super) fn displaced(&self, choice: &Selection, zone: u16) -> Option<ScoredMember> {
        let chosen = choice.as_slice();
        let held = |zone| chosen.iter().filter(|e| e.zone == zone).count();
        let last_turn = chosen.iter().map(|e| held(e.zone)).max()?.saturating_sub(1);
        // A zone's selected members are in score order, so its nth belongs to turn n.
        let of_turn =
            |zone: u16, turn: usize| chosen.iter().filter(|e| e.zone == zone).nth(turn).copied();
        let in_zone = held(zone);
        if in_zone > last_turn {
            return of_turn(zone, last_turn);
        }
        if in_zone < last_turn {
            return None;
        }
        // The zone's worst member moves into the last turn and competes with that turn's winners.
        let pushed = in_zone.checked_sub(1).and_then(|turn| of_turn(zone, turn));
        let winners = chosen.iter().filter_map(|e| of_turn(e.zone, last_turn));
        winners.chain(pushed).max()
    }
}

//! Updates a placement when one peer joins or leaves, moving little more data than necessary.
//!
//! The other peers keep their weights. A new peer gets the weight that wins its fair share, so the
//! others only lose partitions to it. When a peer leaves, the others only gain. Peers that end up
//! above their cap then shed some replicas, within a movement budget.

use std::cmp::Ordering;

use super::candidates::Source;
use super::rendezvous::{MEMBER_EXISTS, Rendezvous, ScoredMember};
use super::score::log2;
use super::share::SHARE_BITS;
use super::table::{Placement, ROW_EXISTS, held, put};
use super::tuning::{hard_cap, shed};
use crate::PeerId;
use crate::invariant::Invariant;
use crate::limits::PARTITIONS;
use crate::topology::{Epoch, Topology, TopologyPeer};

/// Enforcing the caps may move one extra replica for every this many that the change moves. Any
/// remaining excess waits for the next change.
const SHED_BUDGET_DIVISOR: u64 = 11;

/// Marks the table slots of a member that has left.
const VACANT: u16 = u16::MAX;

impl Placement {
    /// Returns the placement with a peer added, or with a known peer's zone or capacity changed.
    ///
    /// Commit its [`Self::topology`], which carries the weights, and every peer computes the same
    /// table. It moves the new peer's fair share and at most an eleventh more.
    ///
    /// Cost: O(partitions); 10 ms, or up to 200 ms if peers must shed replicas.
    #[must_use]
    pub fn with_peer(&self, epoch: Epoch, peer: TopologyPeer) -> Self {
        if self.topology.peer(peer.id).is_some() {
            return self.without_peer(epoch, peer.id).with_peer(epoch, peer);
        }
        let tuned = self.tuned_topology();
        let at = tuned.peers().partition_point(|other| other.id < peer.id);
        let mut peers = tuned.peers().to_vec();
        let mut weights = tuned.weights().to_vec();
        let id = peer.id;
        let has_capacity = peer.capacity_bytes > 0;
        peers.insert(at, peer);
        weights.insert(at, crate::topology::Weight(0));
        let topology =
            Topology::new(epoch, tuned.replicas(), peers).with_part_time(tuned.part_time());
        let before = self.rendezvous.members.len();
        if self.has_wrapping_weight() || (has_capacity && before <= tuned.replicas().get()) {
            // If every member holds every partition, there are no weights worth keeping.
            return Self::new(&topology);
        }
        let mut rendezvous = Rendezvous::new(&topology.clone().with_weights(weights));
        let mut table = self.table().to_vec();
        if let Some(newcomer) = rendezvous.find(id) {
            table.iter_mut().filter(|m| **m >= newcomer).for_each(|m| *m += 1);
            let before = table.clone();
            let moved = admit(&mut rendezvous, &mut table, newcomer);
            enforce_caps(&mut rendezvous, &mut table, &before, moved);
        }
        Self::of(topology, rendezvous, Some(table)).tuned()
    }

    /// Returns the placement without a peer. If the peer is unknown, only the epoch changes.
    ///
    /// Commit its [`Self::topology`], which carries the weights, and every peer computes the same
    /// table. It moves what the peer held and at most an eleventh more.
    ///
    /// Cost: O(partitions); 10 ms, or up to 200 ms if peers must shed replicas.
    #[must_use]
    pub fn without_peer(&self, epoch: Epoch, id: PeerId) -> Self {
        let tuned = self.tuned_topology();
        let kept = || tuned.peers().iter().zip(tuned.weights()).filter(|(peer, _)| peer.id != id);
        let peers = kept().map(|(peer, _)| peer.clone()).collect();
        let weights = kept().map(|(_, weight)| *weight).collect();
        let topology =
            Topology::new(epoch, tuned.replicas(), peers).with_part_time(tuned.part_time());
        let mut rendezvous = Rendezvous::new(&topology.clone().with_weights(weights));
        if self.has_wrapping_weight() || rendezvous.copies < self.rendezvous.copies {
            return Self::new(&topology);
        }
        let mut table = self.table().to_vec();
        if let Some(leaver) = self.rendezvous.find(id) {
            for member in &mut table {
                match (*member).cmp(&leaver) {
                    Ordering::Less => {}
                    Ordering::Equal => *member = VACANT,
                    Ordering::Greater => *member -= 1,
                }
            }
            let before = table.clone();
            let moved = fill_vacancies(&rendezvous, &mut table);
            enforce_caps(&mut rendezvous, &mut table, &before, moved);
        }
        Self::of(topology, rendezvous, Some(table)).tuned()
    }

    /// Whether an earlier version committed a weight that overflows scores. No change can build on it.
    fn has_wrapping_weight(&self) -> bool {
        self.rendezvous.members.iter().any(|m| m.weight.unsigned_abs() > 1 << 30)
    }
}

/// Gives a new member the weight that wins its fair share, and adds it to the table. Returns the
/// number of replicas that it won.
fn admit(rendezvous: &mut Rendezvous, table: &mut [u16], newcomer: u16) -> u64 {
    let index = usize::from(newcomer);
    let Some(zone) = rendezvous.member(newcomer).map(|m| m.zone) else { return 0 };
    let share = rendezvous.shares().get(index).invariant(MEMBER_EXISTS).copied().unwrap_or(0);
    let wanted = usize::try_from(share >> SHARE_BITS).unwrap_or(usize::MAX);
    // For each partition, the weight needed to win it and the member that would be displaced.
    let mut needs: Vec<(i32, Option<u16>)> = Vec::with_capacity(PARTITIONS as usize);
    for (partition, row) in (0..PARTITIONS).zip(table.chunks_exact(rendezvous.copies)) {
        let choice = rendezvous.choice_of(row, partition);
        let loser = rendezvous.displaced(&choice, zone);
        needs.push(match loser {
            Some(loser) => {
                let tie = i32::from(newcomer > loser.member);
                (rendezvous.score(newcomer, partition) - loser.score + tie, Some(loser.member))
            }
            None => (i32::MIN, choice.as_slice().last().map(|last| last.member)),
        });
    }
    let mut order: Vec<i32> = needs.iter().map(|(need, _)| *need).collect();
    let nth = wanted.clamp(1, order.len()) - 1;
    let weight = match *order.select_nth_unstable(nth).1 {
        // The zone alone wins the member its share. The weight matters once more peers or zones join.
        i32::MIN => proportional_weight(rendezvous, index).min(
            order
                .into_iter()
                .filter(|need| *need > i32::MIN)
                .min()
                .map_or(i32::MAX, |need| need - 1),
        ),
        needed => needed,
    };
    if let Some(member) = rendezvous.members.get_mut(index).invariant(MEMBER_EXISTS) {
        member.weight = weight;
    }
    let mut won = 0;
    for (partition, (need, loser)) in (0..PARTITIONS).zip(needs) {
        if need > weight {
            continue;
        }
        won += 1;
        let start = partition as usize * rendezvous.copies;
        let slots = start..start + rendezvous.copies;
        let row = table.get_mut(slots).invariant(ROW_EXISTS).unwrap_or_default();
        row.iter_mut().filter(|m| Some(**m) == loser).for_each(|m| *m = newcomer);
        let choice = rendezvous.choice_of(row, partition);
        put(table, partition, rendezvous.copies, &choice);
    }
    won
}

/// Returns the weight that the other members would have at this member's capacity, as their median.
fn proportional_weight(rendezvous: &Rendezvous, index: usize) -> i32 {
    let mut others = rendezvous.members.clone();
    let own = log2(others.swap_remove(index).capacity_bytes);
    let mut weights: Vec<i32> =
        others.iter().map(|m| m.weight + own - log2(m.capacity_bytes)).collect();
    weights.sort_unstable();
    weights.get(weights.len() / 2).copied().unwrap_or(0)
}

/// Selects again in every row that a member has left. Returns the number of such rows.
fn fill_vacancies(rendezvous: &Rendezvous, table: &mut [u16]) -> u64 {
    let mut scored: Vec<ScoredMember> = Vec::new();
    let mut lost = 0;
    for (partition, start) in (0..PARTITIONS).zip((0..).step_by(rendezvous.copies)) {
        let row =
            table.get(start..start + rendezvous.copies).invariant(ROW_EXISTS).unwrap_or_default();
        if row.contains(&VACANT) {
            lost += 1;
            let choice = Source::All.choose(rendezvous, partition, i32::MAX, &mut scored, None);
            put(table, partition, rendezvous.copies, &choice);
        }
    }
    lost
}

/// Sheds replicas from members above their cap. The budget follows from `moved`, the number of
/// replicas that the change moved relative to the table `before`.
fn enforce_caps(rendezvous: &mut Rendezvous, table: &mut [u16], before: &[u16], moved: u64) {
    let caps: Vec<u32> = rendezvous.shares().iter().map(|share| hard_cap(*share)).collect();
    let counts = held(table, rendezvous.members.len());
    if counts.iter().zip(&caps).any(|(count, cap)| count > cap) {
        shed(rendezvous, table, Source::All, &caps, before, moved + moved / SHED_BUDGET_DIVISOR);
    }
}

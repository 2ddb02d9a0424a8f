//! The placement table, which gives the replica set of every partition in one topology.

use std::sync::OnceLock;

use super::candidates::{CandidateFilter, Source};
use super::lazy_rows::LazyRows;
use super::part_time::Width;
use super::partition::Partition;
use super::rendezvous::{MEMBER_EXISTS, Rendezvous, ScoredMember, Selection};
use super::tuning;
use crate::erasure::Coding;
use crate::invariant::Invariant;
use crate::limits::PARTITIONS;
use crate::topology::{ReplicaCount, Topology, Weight};
use crate::{PeerId, invariant};

pub(super) const ROW_EXISTS: &str = "the placement table has a row for every partition";

/// The replica set of every partition at one epoch.
///
/// It uses up to 4 bytes per partition replica, so share it in an `Arc`.
#[derive(Clone, Debug)]
pub struct Placement {
    pub(super) topology: Topology,
    pub(super) rendezvous: Rendezvous,
    /// One row of `rendezvous.copies` member indexes per partition, best first, before the limit on
    /// part-time members. Only tuning and changes need the whole table.
    table: OnceLock<Vec<u16>>,
    /// The rows in force.
    rows: LazyRows,
}

impl Placement {
    /// Computes the placement of a topology.
    ///
    /// If the topology has no weights, they are tuned first. Tuning is deterministic, and depends
    /// only on ids, zones, capacities and the replica count.
    ///
    /// Tuning takes 60 ms for 20 peers, 2 s for 1,000 and about 20 s for 10,000.
    #[must_use]
    pub fn new(topology: &Topology) -> Self {
        let mut rendezvous = Rendezvous::new(topology);
        let table =
            topology.weights().is_empty().then(|| tuning::tune_from_scratch(&mut rendezvous));
        Self::of(topology.clone(), rendezvous, table)
    }

    pub(super) fn of(topology: Topology, rendezvous: Rendezvous, table: Option<Vec<u16>>) -> Self {
        let table = table.map_or_else(OnceLock::new, OnceLock::from);
        Self { topology, rows: LazyRows::new(rendezvous.copies), rendezvous, table }
    }

    /// Returns this placement with its weights in its topology.
    pub(super) fn tuned(self) -> Self {
        Self { topology: self.tuned_topology(), ..self }
    }

    /// Returns the whole table. Computing it is several times faster than computing each row.
    pub(super) fn table(&self) -> &[u16] {
        self.table.get_or_init(|| table_of(&self.rendezvous))
    }

    #[must_use]
    pub const fn topology(&self) -> &Topology {
        &self.topology
    }

    /// Returns the topology with its tuned weights. This is the value to commit, because it
    /// reproduces this placement.
    #[must_use]
    pub fn tuned_topology(&self) -> Topology {
        let weight = |id| {
            let member = self.rendezvous.find(id);
            member.and_then(|index| self.rendezvous.member(index)).map_or(0, |m| m.weight)
        };
        let weights = self.topology.peers().iter().map(|peer| Weight(weight(peer.id))).collect();
        self.topology.clone().with_weights(weights)
    }

    /// Returns the topology whose replica sets are the first `count` peers in this one's rank
    /// order. It places the fragments of a coded class.
    #[must_use]
    pub fn widened_topology(&self, count: ReplicaCount) -> Topology {
        let tuned = self.tuned_topology();
        Topology::new(tuned.epoch(), count, tuned.peers().to_vec())
            .with_weights(tuned.weights().to_vec())
            .with_part_time(tuned.part_time())
    }

    /// Returns the peers assigned a partition, best first and in distinct zones where possible.
    ///
    /// There are as many as the replica count, unless fewer peers have capacity. Cost: O(peers)
    /// on a partition's first use, and then O(1).
    pub fn replica_set(
        &self,
        partition: Partition,
    ) -> impl ExactSizeIterator<Item = PeerId> + Clone + '_ {
        self.row(partition).map(|member| self.id(member))
    }

    /// Returns whether `peer` is assigned a partition, at the cost of [`Self::replica_set`].
    #[must_use]
    pub fn is_replica(&self, partition: Partition, peer: PeerId) -> bool {
        self.replica_set(partition).any(|id| id == peer)
    }

    /// Returns the first `count` peers in a partition's rank order: the replica set, then the
    /// fallbacks, in distinct zones where possible.
    ///
    /// Only peers with capacity are included. Cost: O(peers · log peers).
    #[must_use]
    pub fn ranked(&self, partition: Partition, count: usize) -> Vec<PeerId> {
        if count <= self.rendezvous.copies {
            return self.replica_set(partition).take(count).collect();
        }
        let order = self.rendezvous.rank_order(partition_number(partition), self.rendezvous.width);
        order.into_iter().take(count).map(|member| self.id(member)).collect()
    }

    /// Like [`Self::widened_topology`], with the class's own limit on part-time members.
    #[must_use]
    pub fn coded_topology(&self, coding: Coding) -> Topology {
        self.widened_topology(coding.into()).with_coding(coding)
    }

    /// Returns a partition's replica set in [`Self::coded_topology`], without computing its table.
    /// These are the first peers in rank order, unless some members are part-time.
    #[must_use]
    pub fn fragment_holders(&self, partition: Partition, coding: Coding) -> Vec<PeerId> {
        if self.topology.part_time().is_empty() {
            return self.ranked(partition, coding.holders());
        }
        let order =
            self.rendezvous.rank_order(partition_number(partition), Width::of_coding(coding));
        order.into_iter().take(coding.holders()).map(|member| self.id(member)).collect()
    }

    /// Returns the partitions assigned to `peer`, in order. Cost: O(partitions).
    pub fn partitions_of(&self, peer: PeerId) -> impl Iterator<Item = Partition> + '_ {
        let member = self.rendezvous.find(peer);
        let rows = self.all_rows();
        rows.filter_map(move |(partition, mut row)| {
            row.any(|holder| Some(holder) == member).then_some(partition)
        })
    }

    /// Returns the actual and fair share of each peer with capacity. Cost: O(peers + partitions).
    #[must_use]
    pub fn loads(&self) -> Vec<Load> {
        let table = Vec::from_iter(self.all_rows().flat_map(|(_, row)| row));
        let held = held(&table, self.rendezvous.members.len());
        let members = self.rendezvous.members.iter().zip(held).zip(self.rendezvous.shares());
        members
            .map(|((member, copies), share)| Load {
                peer: member.id,
                copies,
                fair_copies_q16: share,
            })
            .collect()
    }

    fn all_rows(&self) -> impl Iterator<Item = (Partition, impl Iterator<Item = u16>)> {
        self.table();
        Partition::all().map(|partition| (partition, self.row(partition)))
    }

    fn row(&self, partition: Partition) -> impl ExactSizeIterator<Item = u16> + Clone {
        self.rows.row(partition, || self.compute_row(partition))
    }

    fn compute_row(&self, partition: Partition) -> Vec<u16> {
        let (number, copies) = (partition_number(partition), self.rendezvous.copies);
        let row = if let Some(table) = self.table.get() {
            let start = partition.index() * copies;
            table.get(start..start + copies).invariant(ROW_EXISTS).unwrap_or_default().to_vec()
        } else {
            let mut scored = Vec::new();
            let choice = Source::All.choose(&self.rendezvous, number, i32::MAX, &mut scored, None);
            choice.as_slice().iter().map(|entrant| entrant.member).collect()
        };
        self.rendezvous.limited_row(number, row)
    }

    pub(super) fn id(&self, member: u16) -> PeerId {
        self.rendezvous.member(member).map_or(PeerId::from_public_key([0; 32]), |m| m.id)
    }
}

/// A peer's share of the partition replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Load {
    pub peer: PeerId,
    /// Partitions assigned to the peer.
    pub copies: u32,
    /// The peer's fair share, times 2^16: proportional to capacity, within the zone constraints.
    pub fair_copies_q16: u64,
}

/// Returns a partition's index as a `u32`.
pub(super) fn partition_number(partition: Partition) -> u32 {
    u32::try_from(partition.index()).unwrap_or(PARTITIONS - 1)
}

/// Counts each member's partitions in a table.
pub(super) fn held(table: &[u16], members: usize) -> Vec<u32> {
    let mut held = vec![0; members];
    for member in table {
        if let Some(count) = held.get_mut(usize::from(*member)).invariant(MEMBER_EXISTS) {
            *count += 1;
        }
    }
    held
}

/// Writes a selection to a partition's row.
pub(super) fn put(table: &mut [u16], partition: u32, copies: usize, choice: &Selection) {
    invariant!(choice.as_slice().len() <= copies, "a selection fits its row");
    let start = partition as usize * copies;
    let row = table.get_mut(start..start + copies).invariant(ROW_EXISTS).unwrap_or_default();
    row.iter_mut().zip(choice.as_slice()).for_each(|(slot, entrant)| *slot = entrant.member);
}

/// Computes the table for the current weights. Cost: O(members · partitions), 2 ns each.
pub(super) fn table_of(rendezvous: &Rendezvous) -> Vec<u16> {
    let filter = CandidateFilter::new(rendezvous);
    let mut table = vec![0; rendezvous.copies * PARTITIONS as usize];
    let mut scored: Vec<ScoredMember> = Vec::new();
    for partition in 0..PARTITIONS {
        scored.clear();
        filter.collect_candidates(partition, &mut scored);
        for entrant in &mut scored {
            let member = rendezvous.member(entrant.member);
            entrant.score = entrant.score.wrapping_sub(member.map_or(0, |m| m.weight));
        }
        let mut choice = rendezvous.choose(&scored, None);
        if !rendezvous.is_final(&choice, filter.bound()) {
            choice = Source::All.choose(rendezvous, partition, i32::MAX, &mut scored, None);
        }
        put(&mut table, partition, rendezvous.copies, &choice);
    }
    table
}

#[cfg(test)]
mod invariants_test;
#[cfg(test)]
mod tests;

//! Computes the peers that should hold each partition: its replica set, with substitutes for
//! members that have been offline too long.
//!
//! Peers judge liveness by their own clocks and may disagree. A requester therefore sends its view,
//! a [`Scope`], and both sides compute from that. At worst, disagreement copies a block twice,
//! because [`super::may_drop`] relies only on the committed placement.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol_base::PeerId;
use protocol_base::placement::{LazyRows, Partition, Placement};
use protocol_base::topology::{Epoch, Zone};

/// Padding in the table of substitutes.
const NO_PEER: u16 = u16::MAX;

/// The state of an offline peer. `Replaced` sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Absence {
    /// Offline beyond the grace period, so a substitute takes its place.
    Replaced,
    /// Within the grace period, so no data moves.
    Brief,
}

/// The topology epoch and offline peers that a comparison assumes, as the requester sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Scope {
    pub epoch: Epoch,
    /// The offline peers; at most [`protocol_base::limits::REPAIR_ABSENT_MAX`].
    pub absent: BTreeMap<PeerId, Absence>,
}

impl Scope {
    fn is_replaced(&self, peer: PeerId) -> bool {
        self.absent.get(&peer) == Some(&Absence::Replaced)
    }
}

/// The peers that should hold each partition under one [`Scope`]. Reuse it until the scope changes.
///
/// A partition's substitutes are computed on first use. Peers that disagree about who is offline
/// each send their own scope, so the cost of a scope must follow the partitions that a peer stores.
///
/// Memory: 256 KiB per replaced peer, and never more than the placement uses.
#[derive(Clone, Debug)]
pub struct ReplicaAssignment {
    placement: Arc<Placement>,
    scope: Scope,
    /// The topology indexes of each partition's substitutes, best first, padded with [`NO_PEER`].
    substitutes: LazyRows,
}

impl ReplicaAssignment {
    /// Creates the assignment. Cost: O(peers) if no peer is replaced, and otherwise O(partitions).
    #[must_use]
    pub fn new(placement: Arc<Placement>, scope: Scope) -> Self {
        let topology = placement.topology();
        let members = topology.peers();
        let copies = topology.copies().get();
        let replaced = members.iter().filter(|member| scope.is_replaced(member.id)).count();
        let width = replaced.min(copies).min(members.len().saturating_sub(copies));
        Self { placement, scope, substitutes: LazyRows::new(width) }
    }

    #[must_use]
    pub fn placement(&self) -> &Placement {
        &self.placement
    }

    #[must_use]
    pub const fn scope(&self) -> &Scope {
        &self.scope
    }

    #[must_use]
    pub const fn epoch(&self) -> Epoch {
        self.scope.epoch
    }

    /// Returns the peers that should hold a partition, in rank order with substitutes last.
    pub fn peers(&self, partition: Partition) -> impl Iterator<Item = PeerId> + '_ {
        let members = self.placement.topology().peers();
        let index = |peer: PeerId| {
            u16::try_from(members.binary_search_by_key(&peer, |member| member.id).ok()?).ok()
        };
        let row = self.substitutes.row(partition, || {
            let found = substitutes_of(&self.placement, partition, &self.scope);
            found.into_iter().filter_map(index).chain(core::iter::repeat(NO_PEER))
        });
        let substitutes = row.filter_map(|index| Some(members.get(usize::from(index))?.id));
        let placed = self.placement.replica_set(partition);
        placed.filter(|peer| !self.scope.is_replaced(*peer)).chain(substitutes)
    }

    /// Returns whether the scope considers `peer` online.
    #[must_use]
    pub fn is_live(&self, peer: PeerId) -> bool {
        !self.scope.absent.contains_key(&peer)
    }

    /// Returns the online peers among [`Self::peers`].
    pub fn live(&self, partition: Partition) -> impl Iterator<Item = PeerId> + '_ {
        self.peers(partition).filter(|peer| self.is_live(*peer))
    }

    /// Estimates how many replicas remain on former holders, which keep a partition until all new
    /// holders have it. `before` is the previous placement.
    ///
    /// Returns 0 if a peer in `lacking` already held the partition then, because that indicates
    /// loss instead of a move. This is only a hint: a new holder may also have lost data since.
    #[must_use]
    pub fn former(&self, partition: Partition, before: &Placement, lacking: &[PeerId]) -> usize {
        let held = || before.replica_set(partition);
        if held().any(|peer| lacking.contains(&peer)) {
            return 0;
        }
        held().filter(|peer| self.is_live(*peer) && !self.should_hold(partition, *peer)).count()
    }

    /// Returns whether `peer` should hold a partition, as a replica or a substitute.
    #[must_use]
    pub fn should_hold(&self, partition: Partition, peer: PeerId) -> bool {
        self.peers(partition).any(|holder| holder == peer)
    }

    /// Returns the partition's repair coordinator: its first online holder. Having only one avoids
    /// duplicate copies.
    #[must_use]
    pub fn steward(&self, partition: Partition) -> Option<PeerId> {
        self.live(partition).next()
    }

    /// Returns whether `own` can leave its planned repairs of a partition to the current
    /// coordinator. It cannot while a holder is replaced, because a coordinator that has just
    /// started would wait out that holder's grace period again.
    #[must_use]
    pub fn is_up_to_another(&self, partition: Partition, own: PeerId) -> bool {
        self.should_hold(partition, own)
            && self.steward(partition) != Some(own)
            && self.peers(partition).eq(self.placement.replica_set(partition))
    }

    /// Returns whether a comparison covers a partition: `asker` coordinates it and `asked` should
    /// hold it.
    #[must_use]
    pub fn is_compared(&self, partition: Partition, asker: PeerId, asked: PeerId) -> bool {
        self.steward(partition) == Some(asker) && self.should_hold(partition, asked)
    }
}

/// Returns a substitute for each replaced replica. They are the next peers in rank order,
/// preferring zones that have no replica yet.
///
/// A part-time peer that is off cannot substitute. If a zone's server dies at night, a server in another
/// zone therefore takes its copies, and the zone's desktop takes them in the morning.
fn substitutes_of(placement: &Placement, partition: Partition, scope: &Scope) -> Vec<PeerId> {
    let is_replaced = |peer: &PeerId| scope.is_replaced(*peer);
    if !placement.replica_set(partition).any(|peer| is_replaced(&peer)) {
        return Vec::new();
    }
    let topology = placement.topology();
    let zone = |peer: PeerId| topology.peer(peer).map(|found| &found.zone);
    let mut peers: Vec<PeerId> =
        placement.replica_set(partition).filter(|peer| !is_replaced(peer)).collect();
    let stayed = peers.len();
    let count = placement.replica_set(partition).len();
    let ranked = placement.ranked(partition, topology.peers().len());
    let is_resting =
        |peer: &PeerId| scope.absent.contains_key(peer) && topology.part_time().contains(peer);
    let mut spares: Vec<PeerId> = ranked.into_iter().skip(count).collect();
    spares.retain(|peer| !is_replaced(peer) && !is_resting(peer));
    while peers.len() < count && !spares.is_empty() {
        let zones: Vec<Option<&Zone>> = peers.iter().map(|peer| zone(*peer)).collect();
        let fresh = spares.iter().position(|peer| !zones.contains(&zone(*peer)));
        peers.push(spares.remove(fresh.unwrap_or(0)));
    }
    peers.split_off(stayed)
}

#[cfg(test)]
mod tests {
    use protocol_base::placement::Partition;

    use crate::repair::Absence;
    use crate::repair::testing::{desired, placement};

    #[test]
    fn substitutes_follow_rank_order_within_one_zone() {
        let placement = placement(5, 3);
        for replaced in 0..=5 {
            let absent: Vec<_> = (1..=replaced).map(|number| (number, Absence::Replaced)).collect();
            let desired = desired(&placement, &absent);
            for partition in Partition::all() {
                let ranked = placement.ranked(partition, 5).into_iter();
                let left = ranked.filter(|peer| desired.is_live(*peer)).take(3);
                assert!(desired.peers(partition).eq(left), "{replaced} replaced, {partition:?}");
            }
        }
    }
}

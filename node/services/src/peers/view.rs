//! An immutable snapshot of the peer table and placements, which selects the peers for reading or
//! writing a block.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol_base::limits::CANDIDATES_MAX;
use protocol_base::membership::{Liveness, PeerInfo};
use protocol_base::placement::{Partition, Placement};
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_base::{Cid, PeerId};
use protocol_blocks::transfer::{Candidate, ZoneIndex};

/// The cluster's peers and block placement at one moment.
#[derive(Clone, Debug)]
pub struct View {
    own: PeerId,
    placement: Arc<Placement>,
    // Newest first.
    earlier: Vec<Arc<Placement>>,
    peers: BTreeMap<PeerId, PeerInfo>,
    // Peers whose connection is down, even if the failure detector has not noticed yet.
    disconnected: BTreeSet<PeerId>,
    // The part-time peers that may be off now.
    excused: Arc<BTreeSet<PeerId>>,
    // Transfers identify zones only by these indexes.
    zones: BTreeMap<Zone, ZoneIndex>,
}

impl View {
    pub(super) fn new(
        own: PeerId,
        placement: Arc<Placement>,
        earlier: Vec<Arc<Placement>>,
        peers: BTreeMap<PeerId, PeerInfo>,
        disconnected: BTreeSet<PeerId>,
    ) -> Self {
        let names: BTreeSet<&Zone> = peers.values().map(|info| &info.zone).collect();
        let zones = names.into_iter().cloned().zip((0..=u16::MAX).map(ZoneIndex)).collect();
        Self { own, placement, earlier, peers, disconnected, excused: Arc::default(), zones }
    }

    pub(super) fn with_excused(self, excused: Arc<BTreeSet<PeerId>>) -> Self {
        Self { excused, ..self }
    }

    /// Returns whether a peer is part-time, and has not been off for too long.
    #[must_use]
    pub fn is_excused(&self, peer: PeerId) -> bool {
        self.excused.contains(&peer)
    }

    /// Returns whether a peer is excused and off.
    #[must_use]
    pub fn is_resting(&self, peer: PeerId) -> bool {
        self.is_excused(peer) && !self.is_online(peer)
    }

    /// Returns whether placement treats a peer as regularly off.
    #[must_use]
    pub fn is_part_time(&self, peer: PeerId) -> bool {
        self.placement.topology().part_time().contains(&peer)
    }

    /// Returns this peer's id.
    #[must_use]
    pub fn own(&self) -> PeerId {
        self.own
    }

    /// Returns all known peers, including this one.
    #[must_use]
    pub fn peers(&self) -> &BTreeMap<PeerId, PeerInfo> {
        &self.peers
    }

    /// Returns the current placement.
    #[must_use]
    pub fn placement(&self) -> &Arc<Placement> {
        &self.placement
    }

    /// Returns earlier placements that may still hold blocks, newest first.
    #[must_use]
    pub fn earlier(&self) -> &[Arc<Placement>] {
        &self.earlier
    }

    pub(super) fn placements(&self) -> (Arc<Placement>, Vec<Arc<Placement>>) {
        (Arc::clone(&self.placement), self.earlier.clone())
    }

    /// Returns the peers that are assigned a block's replicas or, for a fragment key, its fragments.
    /// A cluster that is too small has fewer than the class needs.
    #[must_use]
    pub fn assigned(&self, cid: &Cid) -> Vec<PeerId> {
        assigned(&self.placement, cid)
    }

    /// Returns whether the current placement and all earlier ones assign a block to `peer`.
    #[must_use]
    pub fn was_always_assigned(&self, cid: &Cid, peer: PeerId) -> bool {
        self.earlier.iter().chain([&self.placement]).all(|it| assigned(it, cid).contains(&peer))
    }

    /// Like [`Self::assigned`], with an online substitute for each offline peer, as far as there are any.
    ///
    /// Substitutes that are always on come first, so that the block stays readable at night.
    #[must_use]
    pub fn assigned_online(&self, cid: &Cid) -> Vec<PeerId> {
        let assigned = self.assigned(cid);
        let mut holders = Vec::from_iter(assigned.iter().copied().filter(|it| self.is_online(*it)));
        while holders.len() < assigned.len() {
            let spares = self.candidates(cid).into_iter().filter(|it| it.usable).map(|it| it.peer);
            let spare = spares.filter(|it| !holders.contains(it)).min_by_key(|spare| {
                let in_zone = holders.iter().filter(|it| self.is_same_zone(**it, *spare));
                (self.is_part_time(*spare), in_zone.count())
            });
            let Some(spare) = spare else { break };
            holders.push(spare);
        }
        holders
    }

    /// Returns how many peers should hold a block or a fragment key. Unlike the number of replicas,
    /// the number of fragments does not shrink with the cluster.
    #[must_use]
    pub fn holders_wanted(&self, cid: &Cid) -> usize {
        cid.class().coding().map_or(self.placement.topology().copies(), ReplicaCount::from).get()
    }

    /// Returns the write targets for a block in rank order: its replica set, then the substitutes.
    /// Draining peers are skipped. Returns at most `CANDIDATES_MAX`, at a cost of O(peers).
    #[must_use]
    pub fn candidates(&self, cid: &Cid) -> Vec<Candidate> {
        let draining = self.peers.values().filter(|info| info.draining).count();
        let ranked = self.placement.ranked(Partition::of(cid), CANDIDATES_MAX + draining);
        let accepts_writes = |peer: &PeerId| self.peers.get(peer).is_none_or(|info| !info.draining);
        let ranked = ranked.into_iter().filter(accepts_writes).take(CANDIDATES_MAX);
        ranked.map(|peer| self.candidate(peer, true)).collect()
    }

    /// Returns up to `CANDIDATES_MAX + 1` peers that may hold a block or its fragments, in the order to try them.
    ///
    /// This peer comes first, because a local lookup is cheap. Then come the current replica set,
    /// the earlier replica sets, the next peers in rank, and peers that take no new blocks but
    /// still hold data.
    #[must_use]
    pub fn holders(&self, cid: &Cid) -> Vec<Candidate> {
        let partition = Partition::of(cid);
        let set = |placement: &Arc<Placement>| assigned(placement, cid);
        let now = set(&self.placement);
        let before = self.earlier.iter().flat_map(set);
        let rest = self.placement.ranked(partition, CANDIDATES_MAX);
        let is_draining =
            |info: &&PeerInfo| info.draining || (info.capacity_bytes == 0 && info.used_bytes > 0);
        let draining = self.peers.values().filter(is_draining).map(|info| info.id);
        let rest = rest.into_iter().chain(draining.filter(|peer| self.is_online(*peer)));
        let mut ranked = vec![self.own];
        for peer in now.iter().copied().chain(before).chain(rest) {
            if ranked.len() > CANDIDATES_MAX {
                break;
            }
            // Earlier topologies may name peers that have since been removed.
            if self.peers.contains_key(&peer) && !ranked.contains(&peer) {
                ranked.push(peer);
            }
        }
        ranked.into_iter().map(|peer| self.candidate(peer, now.contains(&peer))).collect()
    }

    /// Returns how many other peers that are assigned a block are online.
    #[must_use]
    pub fn other_online_replicas(&self, cid: &Cid) -> usize {
        let set = self.assigned(cid).into_iter();
        set.filter(|peer| *peer != self.own && self.is_online(*peer)).count()
    }

    /// Returns the online peers that are not in `tried`, fullest first, because those are the most
    /// likely to hold a replica that has not moved yet. Cost: O(peers · log peers).
    #[must_use]
    pub fn remaining_peers(&self, tried: &[PeerId]) -> Vec<Candidate> {
        let is_remaining = |info: &&PeerInfo| !tried.contains(&info.id) && self.is_online(info.id);
        let mut remaining: Vec<&PeerInfo> = self.peers.values().filter(is_remaining).collect();
        remaining.sort_by_key(|info| Reverse(info.used_bytes));
        remaining.into_iter().map(|info| self.candidate(info.id, false)).collect()
    }

    /// Returns a peer's liveness. A disconnected peer is suspect at once, because the failure
    /// detector takes seconds, during which requests to it would fail.
    #[must_use]
    pub fn liveness(&self, info: &PeerInfo) -> Liveness {
        let is_lost = info.liveness == Liveness::Alive && self.disconnected.contains(&info.id);
        if is_lost { Liveness::Suspect } else { info.liveness }
    }

    /// Returns whether a peer is believed to be online.
    #[must_use]
    pub fn is_online(&self, peer: PeerId) -> bool {
        let info = self.peers.get(&peer);
        peer == self.own || info.is_some_and(|info| self.liveness(info) == Liveness::Alive)
    }

    /// Returns the two storage peers, if the topology has exactly two and both hold every block.
    #[must_use]
    pub fn storage_pair(&self) -> Option<[PeerId; 2]> {
        let topology = self.placement.topology();
        let mut storage = topology.peers().iter().filter(|peer| peer.capacity_bytes > 0);
        let pair = [storage.next()?.id, storage.next()?.id];
        (storage.next().is_none() && topology.replicas().get() > 1).then_some(pair)
    }

    /// Returns a number that changes with the topology and whenever a peer restarts, or `None` while
    /// a peer is offline. Peers with the same view compute the same number.
    #[must_use]
    pub fn stamp(&self) -> Option<u64> {
        let topology = self.placement.topology();
        topology.peers().iter().try_fold(topology.epoch().0, |sum, peer| {
            let info = self.peers.get(&peer.id).filter(|_| self.is_online(peer.id))?;
            Some(sum.wrapping_add(info.incarnation))
        })
    }

    /// Returns whether two peers are in the same zone.
    #[must_use]
    pub fn is_same_zone(&self, one: PeerId, other: PeerId) -> bool {
        let zone = |peer: PeerId| self.peers.get(&peer).map(|info| &info.zone);
        zone(one) == zone(other)
    }

    /// Describes a peer for a transfer. `belongs` means that the block is expected there.
    #[must_use]
    pub fn candidate(&self, peer: PeerId, belongs: bool) -> Candidate {
        let info = self.peers.get(&peer);
        let usable = self.is_online(peer);
        let zone = info.and_then(|info| self.zones.get(&info.zone)).copied().unwrap_or_default();
        Candidate { peer, zone, usable, belongs }
    }
}

fn assigned(placement: &Placement, cid: &Cid) -> Vec<PeerId> {
    match cid.class().coding() {
        Some(coding) => placement.fragment_holders(Partition::of(cid), coding),
        None => placement.replica_set(Partition::of(cid)).collect(),
    }
}

#[cfg(test)]
mod tests;

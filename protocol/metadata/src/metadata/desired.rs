//! Computes the topology that matches the current members. The leader proposes it with
//! [`super::Op::SetTopology`].
//!
//! Weights carry over from the current placement, one changed peer at a time, so that little more
//! data moves than necessary.

use std::collections::BTreeMap;

use protocol_base::PeerId;
use protocol_base::limits::TOPOLOGY_CHANGES_MAX;
use protocol_base::placement::Placement;
use protocol_base::topology::{Epoch, ReplicaCount, Topology, TopologyPeer};

use super::value::{Member, MemberState};

/// Returns the next topology, or `None` if the current one is up to date.
///
/// Draining members stay in it with zero capacity, so they store nothing but can still read. At
/// most [`TOPOLOGY_CHANGES_MAX`] peers change in one call; call again with the new placement.
///
/// Cost: 10 ms for each changed peer, or up to 200 ms in an unbalanced cluster. The first topology
/// and a new replica count cost as much as [`Placement::new`].
#[must_use]
pub fn desired_topology(
    members: &[Member],
    replicas: ReplicaCount,
    current: Option<&Placement>,
) -> Option<Topology> {
    let wanted: BTreeMap<PeerId, TopologyPeer> =
        members.iter().map(|member| (member.peer, topology_peer(member))).collect();
    let Some(current) = current else {
        let topology = Topology::new(Epoch(1), replicas, wanted.into_values().collect());
        return Some(Placement::new(&topology).tuned_topology());
    };
    let topology = current.topology();
    let epoch = Epoch(topology.epoch().0 + 1);
    if topology.replicas() != replicas {
        // Every replica set changes anyway.
        let topology = Topology::new(epoch, replicas, wanted.into_values().collect());
        return Some(Placement::new(&topology).tuned_topology());
    }
    // Add peers first, so that the blocks of removed peers spread over all that remain.
    let added = wanted.values().filter(|peer| topology.peer(peer.id) != Some(*peer));
    let removed = topology.peers().iter().filter(|peer| !wanted.contains_key(&peer.id));
    let changes = added.map(PeerChange::Set).chain(removed.map(|peer| PeerChange::Drop(peer.id)));
    let mut placement: Option<Placement> = None;
    for change in changes.take(TOPOLOGY_CHANGES_MAX) {
        let before = placement.as_ref().unwrap_or(current);
        placement = Some(match change {
            PeerChange::Set(peer) => before.with_peer(epoch, peer.clone()),
            PeerChange::Drop(id) => before.without_peer(epoch, id),
        });
    }
    placement.map(|placement| placement.tuned_topology())
}

enum PeerChange<'a> {
    Set(&'a TopologyPeer),
    Drop(PeerId),
}

fn topology_peer(member: &Member) -> TopologyPeer {
    let capacity_bytes = match member.state {
        MemberState::Active => member.capacity_bytes,
        MemberState::Draining | MemberState::Drained => 0,
    };
    TopologyPeer { id: member.peer, zone: member.zone.clone(), capacity_bytes }
}

//! Decides which connections to accept. Members are exempt from the total and memory limits.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::task::{Context, Poll};

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::{ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, ToSwarm, dummy};
use libp2p::{Multiaddr, PeerId};

use super::addresses::is_relayed;
use super::members::{MemberSet, Role};
use super::nat::{CIRCUITS_PER_PEER_MAX, NON_MEMBER_CIRCUITS_MAX};

/// Connections to one member or friend: two in use, and room for dead, relayed and dial-back connections.
const PER_MEMBER_MAX: usize = 10;

/// Connections to one stranger.
const PER_STRANGER_MAX: usize = 4;

/// Handshakes in progress: incoming ones, and separately outgoing ones to non-members.
const PENDING_MAX: usize = 64;

/// Friends and strangers each keep one in this many connections, so that peers can still join a large cluster.
const NON_MEMBER_SHARE: usize = 8;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Refusal {
    #[error("too many handshakes are in progress")]
    Pending,
    #[error("too many connections to this peer")]
    PerPeer,
    #[error("too many relayed connections")]
    Circuits,
    #[error("too many connections to non-members")]
    Total,
    #[error("memory use is too high to connect to non-members")]
    Memory,
}

#[derive(Debug)]
pub(super) struct ConnectionLimits {
    members: MemberSet,
    connections_max: usize,
    memory_bytes_max: usize,
    incoming: BTreeSet<ConnectionId>,
    outgoing: BTreeSet<ConnectionId>,
    /// The peer of each connection, and whether the connection is relayed.
    established: BTreeMap<ConnectionId, (PeerId, bool)>,
}

impl ConnectionLimits {
    pub(super) fn new(members: MemberSet, connections_max: usize, memory_bytes_max: usize) -> Self {
        Self {
            members,
            connections_max,
            memory_bytes_max,
            incoming: BTreeSet::new(),
            outgoing: BTreeSet::new(),
            established: BTreeMap::new(),
        }
    }

    fn check(&self, peer: PeerId, relayed: bool) -> Result<(), Refusal> {
        let open = || self.established.values();
        let role = self.members.role(&peer);
        let is_member = role == Role::Member;
        let (per_peer_max, circuits_max) = match role {
            Role::Member => (PER_MEMBER_MAX, CIRCUITS_PER_PEER_MAX),
            Role::Friend => (PER_MEMBER_MAX, NON_MEMBER_CIRCUITS_MAX),
            Role::Stranger => (PER_STRANGER_MAX, NON_MEMBER_CIRCUITS_MAX / 2),
        };
        if open().filter(|(other, _)| *other == peer).count() >= per_peer_max {
            return Err(Refusal::PerPeer);
        }
        // A relay counts circuits only against the peer that opens them.
        let circuits =
            open().filter(|(other, relayed)| *relayed && self.members.contains(other) == is_member);
        if relayed && circuits.count() >= circuits_max {
            return Err(Refusal::Circuits);
        }
        if is_member {
            return Ok(());
        }
        let of_role = open().filter(|(other, _)| self.members.role(other) == role).count();
        if self.established.len() >= self.connections_max
            && of_role >= self.connections_max / NON_MEMBER_SHARE
        {
            return Err(Refusal::Total);
        }
        if anonymous_memory_bytes().is_some_and(|bytes| bytes > self.memory_bytes_max) {
            return Err(Refusal::Memory);
        }
        Ok(())
    }

    fn end_handshake(&mut self, id: ConnectionId) {
        self.incoming.remove(&id);
        self.outgoing.remove(&id);
    }
}

fn begin_handshake(
    pending: &mut BTreeSet<ConnectionId>,
    id: ConnectionId,
) -> Result<(), ConnectionDenied> {
    if pending.len() >= PENDING_MAX {
        return Err(ConnectionDenied::new(Refusal::Pending));
    }
    pending.insert(id);
    Ok(())
}

/// Returns the process's anonymous memory. That excludes mapped files, such as the search index, which the kernel
/// can evict.
fn anonymous_memory_bytes() -> Option<usize> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let field = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    field.split_whitespace().next()?.parse::<usize>().ok()?.checked_mul(1024)
}

impl NetworkBehaviour for ConnectionLimits {
    type ConnectionHandler = dummy::ConnectionHandler;
    type ToSwarm = Infallible;

    fn handle_pending_inbound_connection(
        &mut self,
        id: ConnectionId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        begin_handshake(&mut self.incoming, id)
    }

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<dummy::ConnectionHandler, ConnectionDenied> {
        self.check(peer, is_relayed(local)).map_err(ConnectionDenied::new)?;
        Ok(dummy::ConnectionHandler)
    }

    fn handle_pending_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: Option<PeerId>,
        _: &[Multiaddr],
        _: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        if !peer.is_some_and(|peer| self.members.contains(&peer)) {
            begin_handshake(&mut self.outgoing, id)?;
        }
        Ok(Vec::new())
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<dummy::ConnectionHandler, ConnectionDenied> {
        self.check(peer, is_relayed(address)).map_err(ConnectionDenied::new)?;
        Ok(dummy::ConnectionHandler)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        if let FromSwarm::ConnectionEstablished(made) = event {
            self.end_handshake(made.connection_id);
            self.established.insert(made.connection_id, (made.peer_id, made.endpoint.is_relayed()));
        } else if let FromSwarm::ConnectionClosed(closed) = event {
            self.established.remove(&closed.connection_id);
        } else if let FromSwarm::DialFailure(failure) = event {
            self.end_handshake(failure.connection_id);
        } else if let FromSwarm::ListenFailure(failure) = event {
            self.end_handshake(failure.connection_id);
        }
    }

    fn on_connection_handler_event(&mut self, _: PeerId, _: ConnectionId, never: Infallible) {
        match never {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Infallible, Infallible>> {
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use libp2p::PeerId;
    use libp2p::swarm::ConnectionId;

    use super::{ConnectionLimits, MemberSet, PER_MEMBER_MAX, Refusal};

    fn limits(members: &[PeerId], memory_bytes_max: usize) -> ConnectionLimits {
        let set = MemberSet::default();
        set.replace(members.iter().copied().collect());
        ConnectionLimits::new(set, 16, memory_bytes_max)
    }

    fn connect(limits: &mut ConnectionLimits, peer: PeerId) -> Result<(), Refusal> {
        limits.check(peer, false)?;
        let id = ConnectionId::new_unchecked(limits.established.len());
        limits.established.insert(id, (peer, false));
        Ok(())
    }

    #[test]
    fn non_members_cannot_lock_out_a_member() {
        let member = PeerId::random();
        let mut limits = limits(&[member], usize::MAX);
        for _ in 0..16 {
            connect(&mut limits, PeerId::random()).unwrap();
        }
        assert_eq!(connect(&mut limits, PeerId::random()), Err(Refusal::Total));
        for _ in 0..PER_MEMBER_MAX {
            connect(&mut limits, member).unwrap();
        }
        assert_eq!(connect(&mut limits, member), Err(Refusal::PerPeer));
    }

    #[test]
    fn members_leave_room_for_a_joining_peer() {
        let members: Vec<PeerId> = (0..40).map(|_| PeerId::random()).collect();
        let mut limits = limits(&members, usize::MAX);
        for peer in members.into_iter().chain([PeerId::random(), PeerId::random()]) {
            connect(&mut limits, peer).unwrap();
        }
        assert_eq!(connect(&mut limits, PeerId::random()), Err(Refusal::Total));
    }

    #[test]
    fn strangers_leave_circuits_for_friends_and_members() {
        let [member, friend] = [PeerId::random(), PeerId::random()];
        let mut limits = limits(&[member], usize::MAX);
        limits.members.replace_friends([friend].into());
        for id in (0..16).map(ConnectionId::new_unchecked) {
            assert_eq!(limits.check(PeerId::random(), true), Ok(()));
            limits.established.insert(id, (PeerId::random(), true));
        }
        let results = [PeerId::random(), friend, member].map(|peer| limits.check(peer, true));
        assert_eq!(results, [Err(Refusal::Circuits), Ok(()), Ok(())]);
    }

    #[test]
    fn only_members_connect_above_the_memory_limit() {
        let member = PeerId::random();
        let limits = limits(&[member], 0);
        assert_eq!(limits.check(member, true), Ok(()));
        assert_eq!(limits.check(PeerId::random(), false), Err(Refusal::Memory));
    }
}

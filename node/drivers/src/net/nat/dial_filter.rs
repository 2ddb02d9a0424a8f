//! Restricts the dials of AutoNAT and DCUtR.
//!
//! Without this wrapper, both dial on behalf of any peer and trust the addresses that any peer
//! reports.

use std::collections::{BTreeMap, VecDeque};
use std::task::{Context, Poll, ready};

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, DialError, DialFailure, FromSwarm, NetworkBehaviour, THandler,
    THandlerInEvent, THandlerOutEvent, ToSwarm,
};
use libp2p::{Multiaddr, PeerId};
use protocol_base::address::is_public_ip;

use crate::net::addresses::{ip_of, is_quic, is_usable, without_peer};
use crate::net::connections::Connections;
use crate::net::members::MemberSet;

/// The addresses of a non-member that one attempt at hole punching dials.
const PUNCH_ADDRESSES_MAX: usize = 8;

/// Which dials to non-members a [`DialFilter`] permits.
pub(in crate::net) enum DialRule {
    Friends,
    /// QUIC addresses of any peer, but private ones only if the peer's relay is private too.
    HolePunching(Connections),
}

/// A behaviour whose dials follow a [`DialRule`], and that gets its address candidates from the
/// swarm task.
pub(in crate::net) struct DialFilter<B> {
    pub(in crate::net) inner: B,
    members: MemberSet,
    rule: DialRule,
    /// The dials in progress, each with the id by which the inner behaviour knows it.
    dials: BTreeMap<ConnectionId, ConnectionId>,
    replacements: VecDeque<DialOpts>,
}

impl<B> DialFilter<B> {
    pub(in crate::net) fn new(inner: B, members: &MemberSet, rule: DialRule) -> Self {
        let members = members.clone();
        Self { inner, members, rule, dials: BTreeMap::new(), replacements: VecDeque::new() }
    }
}

/// Returns the addresses that a non-member may ask this peer to dial. DCUtR lists the newest last.
fn punchable(addresses: &[Multiaddr], allows_private: bool) -> Vec<Multiaddr> {
    let is_allowed = |ip| allows_private || is_public_ip(ip);
    let addresses = addresses.iter().rev().cloned().map(without_peer);
    addresses
        .filter(|at| is_usable(at) && is_quic(at) && ip_of(at).is_some_and(is_allowed))
        .take(PUNCH_ADDRESSES_MAX)
        .collect()
}

impl<B: NetworkBehaviour> NetworkBehaviour for DialFilter<B> {
    type ConnectionHandler = B::ConnectionHandler;
    type ToSwarm = B::ToSwarm;

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.inner.handle_established_inbound_connection(id, peer, local, remote)
    }

    fn handle_pending_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: Option<PeerId>,
        addresses: &[Multiaddr],
        _: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        // Only this hook sees a dial's addresses. It cannot edit them, so it replaces the dial.
        if let DialRule::HolePunching(connections) = &self.rule
            && self.dials.get(&id) == Some(&id)
            && let Some(peer) = peer.filter(|peer| !self.members.contains(peer))
        {
            let allowed = punchable(addresses, connections.has_private_relay(peer));
            let options = DialOpts::peer_id(peer).condition(PeerCondition::Always);
            let options = options.addresses(allowed).build();
            self.dials.remove(&id);
            self.dials.insert(options.connection_id(), id);
            self.replacements.push_back(options);
            return Err(ConnectionDenied::new("replaced by a dial to the permitted addresses"));
        }
        Ok(Vec::new())
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port_use: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.dials.remove(&id);
        self.inner.handle_established_outbound_connection(id, peer, address, role, port_use)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        // AutoNAT would report any failed dial to a peer as a failed dial-back.
        if let FromSwarm::DialFailure(failure) = event {
            if let Some(connection_id) = self.dials.remove(&failure.connection_id) {
                let failure = DialFailure { connection_id, ..failure };
                self.inner.on_swarm_event(FromSwarm::DialFailure(failure));
            }
            return;
        }
        if !matches!(
            event,
            FromSwarm::NewExternalAddrCandidate(_) | FromSwarm::ExternalAddrExpired(_)
        ) {
            self.inner.on_swarm_event(event);
        }
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        id: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        self.inner.on_connection_handler_event(peer, id, event);
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        if let Some(opts) = self.replacements.pop_front() {
            return Poll::Ready(ToSwarm::Dial { opts });
        }
        loop {
            let action = ready!(self.inner.poll(cx));
            if let ToSwarm::Dial { opts } = &action {
                let peer_id = opts.get_peer_id();
                let connection_id = opts.connection_id();
                if matches!(self.rule, DialRule::Friends)
                    && peer_id.is_none_or(|peer| self.members.is_stranger(&peer))
                {
                    let failure =
                        DialFailure { peer_id, error: &DialError::Aborted, connection_id };
                    self.inner.on_swarm_event(FromSwarm::DialFailure(failure));
                    continue;
                }
                self.dials.insert(connection_id, connection_id);
            }
            // The swarm task decides which addresses to advertise.
            if !matches!(action, ToSwarm::ExternalAddrConfirmed(_)) {
                return Poll::Ready(action);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Multiaddr, punchable};

    #[test]
    fn a_non_member_cannot_aim_a_hole_punch_at_the_local_network() {
        let named: [Multiaddr; 5] = [
            "/ip4/203.0.113.1/udp/1/quic-v1",
            "/ip4/192.168.1.1/udp/1/quic-v1",
            "/ip4/0.0.0.0/udp/1/quic-v1",
            "/dns4/localhost/udp/1/quic-v1",
            "/ip4/203.0.113.1/tcp/1",
        ]
        .map(|text| text.parse().unwrap());
        assert_eq!(punchable(&named, false), named[..1]);
        assert_eq!(punchable(&named, true), [named[1].clone(), named[0].clone()]);
    }
}

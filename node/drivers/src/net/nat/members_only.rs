//! Restricts AutoNAT and DCUtR to members.
//!
//! Without this wrapper, both dial on behalf of any peer and trust the addresses that any peer
//! reports.

use std::collections::BTreeSet;
use std::task::{Context, Poll, ready};

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, DialError, DialFailure, FromSwarm, NetworkBehaviour, THandler,
    THandlerInEvent, THandlerOutEvent, ToSwarm,
};
use libp2p::{Multiaddr, PeerId};

use crate::net::members::MemberSet;

/// A behaviour that can dial only members, and gets its address candidates from the swarm task.
pub(in crate::net) struct MembersOnly<B> {
    pub(in crate::net) inner: B,
    members: MemberSet,
    /// The inner behaviour's dials in progress.
    dials: BTreeSet<ConnectionId>,
}

impl<B> MembersOnly<B> {
    pub(in crate::net) fn new(inner: B, members: &MemberSet) -> Self {
        Self { inner, members: members.clone(), dials: BTreeSet::new() }
    }
}

impl<B: NetworkBehaviour> NetworkBehaviour for MembersOnly<B> {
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
        if let FromSwarm::DialFailure(failure) = event
            && !self.dials.remove(&failure.connection_id)
        {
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
        loop {
            let action = ready!(self.inner.poll(cx));
            if let ToSwarm::Dial { opts } = &action {
                let peer_id = opts.get_peer_id();
                let connection_id = opts.connection_id();
                if !peer_id.is_some_and(|peer| self.members.contains(&peer)) {
                    let failure =
                        DialFailure { peer_id, error: &DialError::Aborted, connection_id };
                    self.inner.on_swarm_event(FromSwarm::DialFailure(failure));
                    continue;
                }
                self.dials.insert(connection_id);
            }
            // The swarm task decides which addresses to advertise.
            if !matches!(action, ToSwarm::ExternalAddrConfirmed(_)) {
                return Poll::Ready(action);
            }
        }
    }
}

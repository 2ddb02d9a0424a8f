//! A second QUIC socket, from which a peer behind a closed router punches holes.
//!
//! The machines of a home usually listen on the same port. Their router can keep that port for only
//! one of them per destination, so only one pair of peers in two homes could punch a hole from it.
//! The punch port follows from the peer's id instead, so other peers know it without being told.

use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use libp2p::core::transport::{
    DialOpts, ListenerId, PortUse, Transport, TransportError, TransportEvent,
};
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use parking_lot::{Mutex, MutexGuard};
use protocol_base::address::is_public_ip;

use crate::net::addresses::{ip_of, is_quic, is_relayed, peer_of};
use crate::net::nat::upnp::{port_of, public_port_of};

/// Returns a peer's punch port, from 10000 to 19999. Friends compute it, so it must never change.
pub(in crate::net) fn punch_port_of(peer: &PeerId) -> u16 {
    public_port_of(peer) - 10_000
}

pub(in crate::net) fn quic_address(socket: SocketAddr) -> Multiaddr {
    Multiaddr::from(socket.ip()).with(Protocol::Udp(socket.port())).with(Protocol::QuicV1)
}

#[derive(Debug, Default)]
struct State {
    /// The address on which the swarm is about to listen.
    claimed: Option<Multiaddr>,
    /// The addresses with an open port.
    hosts: Vec<IpAddr>,
    is_behind_nat: bool,
}

/// What the swarm task tells the [`PunchPort`]. Clones share it.
#[derive(Clone, Debug, Default)]
pub(in crate::net) struct PunchPorts(Arc<Mutex<State>>);

impl PunchPorts {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Returns the address with which the swarm opens a punch port on `socket`.
    pub(in crate::net) fn claim(&self, socket: SocketAddr) -> Multiaddr {
        self.state().claimed.insert(quic_address(socket)).clone()
    }

    pub(in crate::net) fn set_hosts(&self, hosts: Vec<IpAddr>) {
        self.state().hosts = hosts;
    }

    /// Makes every QUIC dial to a public IPv4 address leave from the punch port, as DCUtR needs.
    pub(in crate::net) fn set_behind_nat(&self) {
        self.state().is_behind_nat = true;
    }

    /// Returns whether `address` is the punch port of the peer that it names.
    pub(in crate::net) fn is_target(address: &Multiaddr) -> bool {
        is_quic(address)
            && ip_of(address).is_some_and(is_public_ip)
            && peer_of(address).is_some_and(|peer| punch_port_of(&peer) == port_of(address))
    }

    fn dials(&self, address: &Multiaddr) -> bool {
        let Some(ip) = ip_of(address).filter(|ip| is_public_ip(*ip)) else { return false };
        let state = self.state();
        !is_relayed(address)
            && state.hosts.iter().any(|host| host.is_ipv4() == ip.is_ipv4())
            && ((state.is_behind_nat && ip.is_ipv4()) || Self::is_target(address))
    }
}

/// A transport that serves the punch ports' listeners, and the dials that must leave from them.
pub(super) struct PunchPort<T> {
    pub(super) inner: T,
    pub(super) ports: PunchPorts,
}

impl<T: Transport + Unpin> Transport for PunchPort<T> {
    type Output = T::Output;
    type Error = T::Error;
    type ListenerUpgrade = T::ListenerUpgrade;
    type Dial = T::Dial;

    fn listen_on(
        &mut self,
        id: ListenerId,
        address: Multiaddr,
    ) -> Result<(), TransportError<T::Error>> {
        if self.ports.state().claimed.as_ref() != Some(&address) {
            return Err(TransportError::MultiaddrNotSupported(address));
        }
        self.inner.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.inner.remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<T::Dial, TransportError<T::Error>> {
        if options.port_use == PortUse::Reuse && self.ports.dials(&address) {
            self.inner.dial(address, options)
        } else {
            Err(TransportError::MultiaddrNotSupported(address))
        }
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<T::ListenerUpgrade, T::Error>> {
        loop {
            let event = ready!(Pin::new(&mut self.inner).poll(cx));
            // The port is neither advertised nor tested by AutoNAT.
            if matches!(event, TransportEvent::Incoming { .. }) {
                return Poll::Ready(event);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_port_of_a_peer_never_changes() {
        let peer = libp2p::PeerId::from_bytes(&[0, 3, 9, 0xab, 0xcd]).unwrap();
        assert_eq!(super::punch_port_of(&peer), 13_981);
    }
}

//! A second QUIC socket, on a random port, from which a peer behind NAT punches holes.
//!
//! The machines of a home usually listen on the same port. Their router can keep that port for only
//! one of them per destination, so only one pair of peers in two homes could punch a hole from it.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use libp2p::Multiaddr;
use libp2p::core::transport::{
    DialOpts, ListenerId, PortUse, Transport, TransportError, TransportEvent,
};
use protocol_base::address::is_public_ip;

use crate::net::discovery::{ip_of, is_relayed};

/// A transport that serves one listener, and once that is open, dials to public IPv4 addresses.
pub(super) struct PunchPort<T> {
    pub(super) inner: T,
    /// The address of that listener, which the swarm task sets before opening it.
    pub(super) address: Arc<OnceLock<Multiaddr>>,
    pub(super) is_open: bool,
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
        if self.address.get() != Some(&address) {
            return Err(TransportError::MultiaddrNotSupported(address));
        }
        self.inner.listen_on(id, address)?;
        self.is_open = true;
        Ok(())
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.inner.remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<T::Dial, TransportError<T::Error>> {
        let is_remote = ip_of(&address).is_some_and(|ip| ip.is_ipv4() && is_public_ip(ip));
        if self.is_open && is_remote && !is_relayed(&address) && options.port_use == PortUse::Reuse
        {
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

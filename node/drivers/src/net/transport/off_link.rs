//! Keeps a server from dialling its friends' private addresses over the internet, which hosting
//! providers take for a port scan.
//!
//! A private address is *off link* if packets to it would leave from a public one. The addresses of
//! a VPN are not, because its interface is private too.
//!
//! An address that the friend's owner has announced is exempt. A peer marks those in its identify
//! message by also listing the bare IP address, which older peers ignore.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use libp2p::core::transport::{DialOpts, ListenerId, Transport, TransportError, TransportEvent};
use libp2p::{Multiaddr, PeerId};
use lru::LruCache;
use parking_lot::Mutex;
use protocol_base::address::is_public_ip;
use protocol_base::limits::PEER_ADDRESSES_MAX;

use crate::net::addresses::{ip_of, is_relayed, peer_of};
use crate::net::members::{MemberSet, Role};
use crate::net::nat::interfaces::source_for;

/// Interval between tries of addresses that have not worked. Some networks do route them.
const PROBE_INTERVAL: Duration = Duration::from_secs(600);

/// The time in which one dial reaches all of a peer's addresses.
const PROBE_DURATION: Duration = Duration::from_secs(1);

const PEERS_MAX: NonZeroUsize = NonZeroUsize::new(4096).expect("4096 is not zero");

#[derive(Debug)]
struct History {
    worked: BTreeSet<IpAddr>,
    announced: BTreeSet<IpAddr>,
    /// The peer may be probed until the first time, and again from the second.
    probe_ends: Instant,
    next_probe: Instant,
}

/// The private addresses at which peers were connected. Clones share them.
#[derive(Clone, Debug)]
pub(in crate::net) struct PrivateAddresses(Arc<Mutex<LruCache<PeerId, History>>>);

impl PrivateAddresses {
    pub(in crate::net) fn new() -> Self {
        Self(Arc::new(Mutex::new(LruCache::new(PEERS_MAX))))
    }

    fn with<T>(&self, peer: PeerId, now: Instant, change: impl FnOnce(&mut History) -> T) -> T {
        let mut peers = self.0.lock();
        let unknown = || History {
            worked: BTreeSet::new(),
            announced: BTreeSet::new(),
            probe_ends: now,
            next_probe: now,
        };
        change(peers.get_or_insert_mut(peer, unknown))
    }

    /// Records that a connection has opened or closed.
    pub(in crate::net) fn record(&self, peer: PeerId, remote: &Multiaddr, now: Instant) {
        self.with(peer, now, |history| {
            (history.probe_ends, history.next_probe) = (now, now + PROBE_INTERVAL);
            history.worked.extend(private_ip(remote));
            if history.worked.len() > PEER_ADDRESSES_MAX {
                history.worked = private_ip(remote).into_iter().collect();
            }
        });
    }

    /// Returns the mark for an address that this peer announces, if it needs one.
    pub(in crate::net) fn mark(announced: &Multiaddr) -> Option<Multiaddr> {
        private_ip(announced).map(Multiaddr::from)
    }

    /// Records the marks among the addresses of a peer's identify message.
    pub(in crate::net) fn set_announced(
        &self,
        peer: PeerId,
        addresses: &[Multiaddr],
        now: Instant,
    ) {
        let marks = addresses.iter().filter(|address| address.iter().count() == 1);
        let announced = marks.filter_map(private_ip).take(PEER_ADDRESSES_MAX).collect();
        self.with(peer, now, |history| history.announced = announced);
    }

    fn may_dial(&self, peer: PeerId, ip: IpAddr, now: Instant) -> bool {
        self.with(peer, now, |history| {
            if now >= history.next_probe {
                history.probe_ends = now + PROBE_DURATION;
                history.next_probe = now + PROBE_INTERVAL;
            }
            history.worked.contains(&ip)
                || history.announced.contains(&ip)
                || now < history.probe_ends
        })
    }
}

fn private_ip(address: &Multiaddr) -> Option<IpAddr> {
    ip_of(address).filter(|ip| !is_public_ip(*ip) && !is_relayed(address))
}

/// A transport that refuses most dials to a friend's off-link addresses, whichever protocol asks.
pub(in crate::net) struct OffLinkFilter<T> {
    pub(in crate::net) inner: T,
    pub(in crate::net) members: MemberSet,
    pub(in crate::net) history: PrivateAddresses,
}

impl<T: Transport + Unpin> Transport for OffLinkFilter<T> {
    type Output = T::Output;
    type Error = T::Error;
    type ListenerUpgrade = T::ListenerUpgrade;
    type Dial = T::Dial;

    fn listen_on(
        &mut self,
        id: ListenerId,
        address: Multiaddr,
    ) -> Result<(), TransportError<T::Error>> {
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
        if let Some((peer, ip)) = peer_of(&address).zip(private_ip(&address))
            && self.members.role(&peer) == Role::Friend
            && source_for(ip).is_some_and(is_public_ip)
            && !self.history.may_dial(peer, ip, Instant::now())
        {
            return Err(TransportError::MultiaddrNotSupported(address));
        }
        self.inner.dial(address, options)
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<T::ListenerUpgrade, T::Error>> {
        Pin::new(&mut self.inner).poll(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::{Instant, PROBE_DURATION, PROBE_INTERVAL, PeerId, PrivateAddresses};

    #[test]
    fn an_address_that_has_not_worked_is_only_probed() {
        let history = PrivateAddresses::new();
        let (peer, start) = (PeerId::random(), Instant::now());
        let may_dial = |ip: &str, now| history.may_dial(peer, ip.parse().unwrap(), now);
        assert!(may_dial("10.0.0.1", start) && may_dial("10.0.0.2", start));
        assert!(!may_dial("10.0.0.1", start + PROBE_DURATION));
        let later = start + PROBE_INTERVAL;
        assert!(may_dial("10.0.0.1", later));
        history.record(peer, &"/ip4/10.0.0.1/tcp/1".parse().unwrap(), later);
        assert!(may_dial("10.0.0.1", later) && !may_dial("10.0.0.2", later));
    }
}

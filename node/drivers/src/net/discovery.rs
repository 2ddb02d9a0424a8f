//! Filters and ranks peer addresses, and tracks discovered peers for the swarm task to dial.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use lru::LruCache;
use protocol_base::address::is_public_ip;
use protocol_base::limits::{ADDRESS_BYTES_MAX, PEER_ADDRESSES_MAX};

/// Capacity of the dial queue. Kademlia reports dropped peers again later.
const WAITING_MAX: usize = 256;

/// Number of peers whose last dial time is remembered.
const RECENT_DIALS_MAX: NonZeroUsize = NonZeroUsize::new(4096).expect("4096 is not zero");

/// Minimum interval between dials to one discovered peer, which may be unreachable or in another
/// cluster.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// Discovered peers that are waiting to be dialled.
#[derive(Debug)]
pub(super) struct DialQueue {
    waiting: VecDeque<PeerId>,
    tried: LruCache<PeerId, Instant>,
}

impl DialQueue {
    pub(super) fn new() -> Self {
        Self { waiting: VecDeque::new(), tried: LruCache::new(RECENT_DIALS_MAX) }
    }

    /// Queues a peer, unless it is already queued, was dialled recently, or the queue is full.
    pub(super) fn add(&mut self, peer: PeerId, now: Instant) {
        let is_recent = self
            .tried
            .get(&peer)
            .is_some_and(|at| now.saturating_duration_since(*at) < RETRY_AFTER);
        if !is_recent && self.waiting.len() < WAITING_MAX && !self.waiting.contains(&peer) {
            self.waiting.push_back(peer);
        }
    }

    /// Returns the next peer to dial and records the attempt.
    pub(super) fn next(&mut self, now: Instant) -> Option<PeerId> {
        let peer = self.waiting.pop_front()?;
        self.tried.put(peer, now);
        Some(peer)
    }
}

/// Recently seen peers of other clusters, with one address each. Uses about 100 KiB.
#[derive(Debug)]
pub(super) struct OverlayPeers(LruCache<PeerId, Multiaddr>);

/// Enough contacts to discover the rest of the overlay.
const OVERLAY_PEERS_MAX: NonZeroUsize = NonZeroUsize::new(256).expect("256 is not zero");

impl OverlayPeers {
    pub(super) fn new() -> Self {
        Self(LruCache::new(OVERLAY_PEERS_MAX))
    }

    pub(super) fn insert(&mut self, peer: PeerId, address: Multiaddr) {
        self.0.put(peer, address);
    }

    /// Removes a peer that is a member, unreachable or banned.
    pub(super) fn forget(&mut self, peer: &PeerId) {
        self.0.pop(peer);
    }

    /// Returns addresses that end in `/p2p/<id>`, most recently seen first.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.0.iter().map(|(peer, address)| format!("{address}/p2p/{peer}")).collect()
    }
}

/// Returns at most [`PEER_ADDRESSES_MAX`] diallable addresses without their `/p2p` suffix: TCP
/// before QUIC, then public before private. Relay addresses are dropped.
pub(super) fn usable(addresses: impl IntoIterator<Item = Multiaddr>) -> Vec<Multiaddr> {
    // A hostile peer may send thousands of addresses, so consider only the first ones.
    let mut kept: Vec<Multiaddr> = Vec::new();
    for address in addresses.into_iter().take(16 * PEER_ADDRESSES_MAX).map(without_peer) {
        if is_usable(&address) && !kept.contains(&address) {
            kept.push(address);
        }
    }
    // Use loopback only as a last resort, because a different local peer may listen there.
    if kept.iter().any(|address| !is_loopback(address)) {
        kept.retain(|address| !is_loopback(address));
    }
    kept.sort_by_key(|address| (is_quic(address), scope_rank(address)));
    kept.truncate(PEER_ADDRESSES_MAX);
    kept
}

/// Like [`usable`], but keeps relay addresses, which come last.
pub(super) fn usable_with_relays(addresses: Vec<Multiaddr>) -> Vec<Multiaddr> {
    let is_circuit = |address: &Multiaddr| {
        let mut relay = address.clone();
        relay.pop() == Some(Protocol::P2pCircuit)
            && matches!(relay.pop(), Some(Protocol::P2p(_)))
            && is_usable(&relay)
    };
    let mut relayed: Vec<Multiaddr> = Vec::new();
    for address in addresses.iter().cloned().map(without_peer).filter(is_circuit) {
        if relayed.len() < PEER_ADDRESSES_MAX / 2 && !relayed.contains(&address) {
            relayed.push(address);
        }
    }
    let mut kept = usable(addresses);
    kept.truncate(PEER_ADDRESSES_MAX - relayed.len());
    kept.extend(relayed);
    kept
}

/// Returns the one of a peer's usable addresses that another cluster is most likely to reach.
pub(super) fn best_contact(addresses: &[Multiaddr]) -> Option<&Multiaddr> {
    addresses.iter().find(|address| is_relayed(address)).or(addresses.first())
}

/// Ranks an address by how likely other machines are to reach it. Lower is better.
fn scope_rank(address: &Multiaddr) -> u8 {
    match ip_of(address) {
        // Container bridges use this range by default.
        Some(IpAddr::V4(ip)) if matches!(ip.octets(), [172, 16..=31, ..]) => 2,
        Some(ip) if !is_public_ip(ip) => 1,
        Some(_) | None => 0,
    }
}

pub(super) fn is_relayed(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::P2pCircuit)
}

/// Returns the address without `/p2p/…` at its end.
pub(super) fn without_peer(mut address: Multiaddr) -> Multiaddr {
    if let Some(Protocol::P2p(_)) = address.iter().last() {
        address.pop();
    }
    address
}

/// Returns the peer named at the end of an address.
pub(super) fn peer_of(address: &Multiaddr) -> Option<PeerId> {
    match address.iter().last() {
        Some(Protocol::P2p(peer)) => Some(peer),
        _ => None,
    }
}

/// Groups the diallable `<address>/p2p/<id>` texts by peer, in order of first appearance.
pub(super) fn addresses_by_peer(texts: &[String]) -> Vec<(PeerId, Vec<Multiaddr>)> {
    let mut peers: Vec<(PeerId, Vec<Multiaddr>)> = Vec::new();
    for address in texts.iter().filter_map(|text| text.parse::<Multiaddr>().ok()) {
        let Some(peer) = peer_of(&address) else { continue };
        let Some(address) = usable_with_relays(vec![address]).pop() else { continue };
        match peers.iter_mut().find(|(other, _)| *other == peer) {
            Some((_, addresses)) => addresses.push(address),
            None => peers.push((peer, vec![address])),
        }
    }
    peers
}

pub(super) fn is_loopback(address: &Multiaddr) -> bool {
    ip_of(address).is_some_and(|ip| ip.is_loopback())
}

pub(super) fn is_quic(address: &Multiaddr) -> bool {
    address.iter().any(|part| matches!(part, Protocol::QuicV1))
}

pub(super) fn ip_of(address: &Multiaddr) -> Option<IpAddr> {
    match address.iter().next() {
        Some(Protocol::Ip4(ip)) => Some(ip.into()),
        Some(Protocol::Ip6(ip)) => Some(ip.into()),
        _ => None,
    }
}

/// Returns whether the transports can dial this address and it could lead to a peer.
pub(super) fn is_usable(address: &Multiaddr) -> bool {
    let mut parts = address.iter();
    let host = match parts.next() {
        Some(Protocol::Ip4(ip)) => !ip.is_unspecified() && !ip.is_multicast(),
        // A link-local address needs an interface, which these multiaddresses do not name.
        Some(Protocol::Ip6(ip)) => {
            !ip.is_unspecified() && !ip.is_multicast() && !ip.is_unicast_link_local()
        }
        Some(Protocol::Dns(_) | Protocol::Dns4(_) | Protocol::Dns6(_)) => true,
        _ => false,
    };
    let port = match (parts.next(), parts.next(), parts.next()) {
        (Some(Protocol::Tcp(port)), None, None) => port,
        (Some(Protocol::Udp(port)), Some(Protocol::QuicV1), None) => port,
        _ => 0,
    };
    host && port != 0 && address.to_string().len() <= ADDRESS_BYTES_MAX
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "the tests need an arbitrary instant")]
    use super::{DialQueue, RETRY_AFTER, WAITING_MAX, peer_of, usable, without_peer};
    use std::time::Instant;

    use libp2p::{Multiaddr, PeerId};

    fn addresses(texts: &[&str]) -> Vec<Multiaddr> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn drops_undiallable_addresses() {
        let kept = usable(addresses(&[
            "/ip4/10.0.0.1/udp/4101/quic-v1",
            "/ip4/0.0.0.0/tcp/4101",
            "/ip4/127.0.0.1/tcp/4101",
            "/ip4/10.0.0.1/tcp/0",
            "/ip6/fe80::1/tcp/4101",
            "/unix/tmp",
            "/ip4/10.0.0.1/tcp/4101/ws",
            "/ip4/10.0.0.1/tcp/4101",
            "/ip4/10.0.0.1/tcp/4101",
        ]));
        assert_eq!(kept, addresses(&["/ip4/10.0.0.1/tcp/4101", "/ip4/10.0.0.1/udp/4101/quic-v1"]));
    }

    #[test]
    fn keeps_loopback_when_there_is_no_other_address() {
        let loopback = addresses(&["/ip4/127.0.0.1/tcp/4101"]);
        assert_eq!(usable(loopback.clone()), loopback);
    }

    #[test]
    fn splits_the_peer_id_from_an_address() {
        let peer = PeerId::random();
        let plain: Multiaddr = "/ip4/10.0.0.1/tcp/4101".parse().unwrap();
        let named = plain.clone().with_p2p(peer).unwrap();
        assert_eq!((peer_of(&plain), peer_of(&named)), (None, Some(peer)));
        assert_eq!((without_peer(named), without_peer(plain.clone())), (plain.clone(), plain));
    }

    #[test]
    fn dial_queue_is_bounded_and_skips_recent_peers() {
        let mut dial_queue = DialQueue::new();
        let start = Instant::now();
        let peer = PeerId::random();
        dial_queue.add(peer, start);
        dial_queue.add(peer, start);
        assert_eq!(dial_queue.next(start), Some(peer));
        dial_queue.add(peer, start);
        assert_eq!(dial_queue.next(start), None);
        dial_queue.add(peer, start + RETRY_AFTER);
        assert_eq!(dial_queue.next(start + RETRY_AFTER), Some(peer));
        for _ in 0..WAITING_MAX + 10 {
            dial_queue.add(PeerId::random(), start);
        }
        assert_eq!(dial_queue.waiting.len(), WAITING_MAX);
    }
}

//! Inspects multiaddresses, and filters and ranks those that other peers report.

use std::net::IpAddr;

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use protocol_base::address::is_public_ip;
use protocol_base::limits::{ADDRESS_BYTES_MAX, PEER_ADDRESSES_MAX};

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
    use super::{peer_of, usable, without_peer};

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
}

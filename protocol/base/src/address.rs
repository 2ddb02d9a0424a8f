//! Classifies peer addresses, and chooses the ones that go into a join ticket.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::PeerId;
use crate::limits::TICKET_ADDRESSES_MAX;
use crate::wire::is_address;

/// Most hosts of one peer that a ticket lists. The limit leaves room for at least one other peer.
const TICKET_HOSTS_MAX: usize = TICKET_ADDRESSES_MAX / 2;

/// Returns whether `ip` is outside the ranges that are reserved for private networks.
#[must_use]
pub fn is_public_ip(ip: IpAddr) -> bool {
    match ip.to_canonical() {
        IpAddr::V4(ip) => {
            // RFC 6598: carrier-grade NAT and some VPNs.
            let is_shared = matches!(ip.octets(), [100, 64..=127, ..]);
            !(ip.is_private() || ip.is_loopback() || ip.is_link_local() || is_shared)
        }
        IpAddr::V6(ip) => !(ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local()),
    }
}

/// Returns whether a multiaddress leads through a relay.
#[must_use]
pub fn is_relayed(address: &str) -> bool {
    address.split('/').any(|part| part == "p2p-circuit")
}

fn host(address: &str) -> &str {
    address.split('/').nth(2).unwrap_or_default()
}

/// A DNS name counts as public, because an operator announced it.
fn is_public(address: &str) -> bool {
    address.starts_with("/dns") || host(address).parse().is_ok_and(is_public_ip)
}

/// Returns the addresses for a ticket, each ending in its peer's id.
///
/// Peers that need no relay come first, and among them those with a public address. Ties keep the
/// order of `peers`. Relay addresses are omitted, because released peers cannot join through them.
#[must_use]
pub fn for_ticket(peers: &[(PeerId, &[String])]) -> Vec<String> {
    let mut peers = peers.to_vec();
    peers.sort_by_key(|(_, addresses)| {
        (addresses.iter().any(|at| is_relayed(at)), !addresses.iter().any(|at| is_public(at)))
    });
    let named = peers.into_iter().flat_map(|(peer, addresses)| {
        let mut hosts = BTreeSet::new();
        addresses
            .iter()
            .filter(move |at| !is_relayed(at) && hosts.insert(host(at).to_owned()))
            .map(move |at| format!("{at}/p2p/{peer}"))
            .filter(|at| is_address(at))
            .take(TICKET_HOSTS_MAX)
    });
    named.take(TICKET_ADDRESSES_MAX).collect()
}

/// Returns up to `count` addresses at which other clusters can reach `peers`, each ending in its
/// peer's id.
///
/// Public and relay addresses come before private ones. Within each group the peers take turns, and
/// those that need no relay go first.
#[must_use]
pub fn for_contacts(peers: &[(PeerId, &[String])], count: usize) -> Vec<String> {
    let mut ranked = Vec::new();
    for (peer, addresses) in peers {
        let needs_relay = addresses.iter().any(|at| is_relayed(at));
        let is_private = |at: &str| !is_relayed(at) && !is_public(at);
        let mut hosts = BTreeSet::new();
        let mut contacts: Vec<String> = addresses
            .iter()
            .map(|at| format!("{at}/p2p/{peer}"))
            .filter(|at| is_address(at) && hosts.insert((is_relayed(at), host(at).to_owned())))
            .collect();
        // A peer uses relays only if its public addresses are closed or untested.
        contacts.sort_by_key(|at| (is_private(at), !is_relayed(at)));
        for (turn, contact) in contacts.into_iter().enumerate() {
            ranked.push(((is_private(&contact), turn, needs_relay), contact));
        }
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, contact)| contact).take(count).collect()
}

#[cfg(test)]
mod tests {
    use super::{for_contacts, for_ticket, is_public_ip};
    use crate::PeerId;
    use crate::limits::TICKET_ADDRESSES_MAX;

    fn id(number: u8) -> PeerId {
        PeerId::from_public_key([number; 32])
    }

    #[test]
    fn private_ranges_are_not_public() {
        for ip in ["10.0.0.1", "172.17.0.1", "192.168.1.1", "100.64.0.1", "127.0.0.1", "fd00::1"] {
            assert!(!is_public_ip(ip.parse().unwrap()), "{ip}");
        }
        for ip in ["203.0.113.1", "100.128.0.1", "2001:db8::1"] {
            assert!(is_public_ip(ip.parse().unwrap()), "{ip}");
        }
    }

    #[test]
    fn a_ticket_names_every_host_of_a_peer_once_in_the_advertised_order() {
        let addresses = [
            "/dns4/a.example.net/tcp/4779",
            "/ip4/192.168.1.2/tcp/4779",
            "/ip4/172.17.0.1/tcp/4779",
            "/ip4/192.168.1.2/udp/4779/quic-v1",
        ]
        .map(str::to_owned);
        let expected: Vec<String> =
            addresses[..3].iter().map(|at| format!("{at}/p2p/{}", id(1))).collect();
        assert_eq!(for_ticket(&[(id(1), addresses.as_slice())]), expected);
    }

    #[test]
    fn the_only_reachable_peer_comes_first_in_a_large_cluster() {
        let relay = format!("/ip4/203.0.113.1/tcp/4779/p2p/{}/p2p-circuit", id(99));
        let hidden = ["/ip6/2001:db8::1/tcp/4779".to_owned(), relay];
        let private = ["/ip4/10.0.0.1/tcp/4779".to_owned()];
        let public = ["/ip4/203.0.113.1/tcp/4779".to_owned()];
        let mut peers: Vec<(PeerId, &[String])> =
            (0..20).map(|number| (id(number), hidden.as_slice())).collect();
        peers.extend([(id(98), private.as_slice()), (id(99), public.as_slice())]);
        let ticket = for_ticket(&peers);
        assert_eq!(ticket.len(), TICKET_ADDRESSES_MAX);
        assert_eq!(ticket[0], format!("{}/p2p/{}", public[0], id(99)));
        assert_eq!(ticket[1], format!("{}/p2p/{}", private[0], id(98)));
        assert!(ticket.iter().all(|at| !at.contains("circuit")), "{ticket:?}");

        let contacts = for_contacts(&peers, 2);
        assert_eq!(contacts, [ticket[0].clone(), format!("{}/p2p/{}", hidden[1], id(0))]);
    }
}

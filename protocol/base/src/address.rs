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

/// The result of the last request for a reservation on a relay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelayState {
    Connecting,
    Relays,
    /// The relay's limits allow only enough traffic to punch a hole.
    PunchesOnly,
    Refused,
    Unreachable,
}

impl RelayState {
    /// Returns whether the relay accepts connections for this peer.
    #[must_use]
    pub const fn is_reserved(self) -> bool {
        matches!(self, Self::Relays | Self::PunchesOnly)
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

/// Longest host name. With a port and a peer id, it fits an address.
const HOST_BYTES_MAX: usize = 100;

/// Turns a bare host name or IP address into the first part of a multiaddress.
///
/// # Errors
/// The reason why other peers could not dial it.
pub fn parse_host(text: &str) -> Result<String, String> {
    if text.len() > HOST_BYTES_MAX {
        return Err(format!("it is longer than {HOST_BYTES_MAX} bytes"));
    }
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    if let Ok(ip) = bare.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
        let is_link_local = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
        if ip.is_unspecified() || ip.is_multicast() || is_link_local {
            return Err("other peers cannot dial it; give a specific host".to_owned());
        }
        return Ok(format!("/ip{}/{ip}", if ip.is_ipv4() { 4 } else { 6 }));
    }
    if text.contains([':', '/']) {
        return Err("give only a host name or an IP address; Shoal adds the port".to_owned());
    }
    // A numeric last label is a mistyped IP address.
    let last_label = text.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
    if !is_host_name(text) || last_label.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err("it is not a valid host name or IP address".to_owned());
    }
    Ok(format!("/dns/{}", text.to_ascii_lowercase()))
}

/// Returns whether `name` has the form of a DNS name.
#[must_use]
pub fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    name.strip_suffix('.').unwrap_or(name).split('.').all(is_label)
}

/// Returns a peer's addresses, led by one at `host`. It has the port of the peer's first address,
/// which is the router's port under UPnP.
#[must_use]
pub fn with_host(addresses: &[String], host: &str) -> Vec<String> {
    let port = addresses.iter().find(|at| !is_relayed(at)).and_then(|at| at.splitn(4, '/').nth(3));
    let named = parse_host(host).ok().zip(port).map(|(host, port)| format!("{host}/{port}"));
    named.into_iter().chain(addresses.iter().cloned()).collect()
}

/// Returns the first DNS name among `contacts`, other than a relay's or a multicast name.
#[must_use]
pub fn name_in(contacts: &[String]) -> Option<&str> {
    let named = contacts.iter().filter(|at| at.starts_with("/dns") && !is_relayed(at));
    named.map(|at| host(at)).find(|name| !name.ends_with(".local"))
}

/// Returns the IP addresses among `contacts`, other than those of relays.
pub fn ips_in(contacts: &[String]) -> impl Iterator<Item = IpAddr> {
    contacts.iter().filter(|at| !is_relayed(at)).filter_map(|at| host(at).parse().ok())
}

/// How other networks can find a cluster, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AddressKind {
    Private,
    /// A public IP address, which a home's provider may change.
    Numeric,
    /// A DNS name or a relay, which outlasts a change of address.
    Lasting,
}

impl AddressKind {
    /// Returns the best kind among `contacts`.
    #[must_use]
    pub fn of(contacts: &[String]) -> Self {
        let kind = |at: &String| {
            if is_relayed(at) {
                Self::Lasting
            } else if !is_public(at) || host(at).ends_with(".local") {
                Self::Private
            } else if at.starts_with("/dns") {
                Self::Lasting
            } else {
                Self::Numeric
            }
        };
        contacts.iter().map(kind).max().unwrap_or(Self::Private)
    }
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
    use super::{AddressKind, for_contacts, for_ticket, is_public_ip, parse_host, with_host};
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
    fn a_bare_host_gets_the_first_port_and_decides_the_kind() {
        let mapped = ["/ip4/10.0.0.1/tcp/21000".to_owned(), "/ip4/10.0.0.2/tcp/4779".to_owned()];
        for (host, first, kind) in [
            ("Ann.example.net", "/dns/ann.example.net/tcp/21000", AddressKind::Lasting),
            ("ann.local", "/dns/ann.local/tcp/21000", AddressKind::Private),
            ("203.0.113.1", "/ip4/203.0.113.1/tcp/21000", AddressKind::Numeric),
            ("[2001:db8::1]", "/ip6/2001:db8::1/tcp/21000", AddressKind::Numeric),
            ("100.64.0.1", "/ip4/100.64.0.1/tcp/21000", AddressKind::Private),
        ] {
            let addresses = with_host(&mapped, host);
            assert_eq!((&*addresses[0], &addresses[1..]), (first, &mapped[..]));
            assert_eq!(AddressKind::of(&addresses), kind, "{host}");
        }
        let long = "a.".repeat(51);
        for host in ["", "a:1", "https://a", "a..b", "a b", "1.2.3", "::", "fe80::1", &long] {
            assert!(parse_host(host).is_err(), "{host}");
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

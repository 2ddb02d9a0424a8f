//! The addresses at which clients can reach this peer.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::config::HttpsSettings;

/// The networks that the Internet does not route, with their prefix lengths. VPNs use 100.64.0.0/10.
pub(super) const PRIVATE_NETWORKS: [(IpAddr, u8); 7] = [
    (IpAddr::V4(Ipv4Addr::new(10, 0, 0, 0)), 8),
    (IpAddr::V4(Ipv4Addr::new(100, 64, 0, 0)), 10),
    (IpAddr::V4(Ipv4Addr::new(127, 0, 0, 0)), 8),
    (IpAddr::V4(Ipv4Addr::new(172, 16, 0, 0)), 12),
    (IpAddr::V4(Ipv4Addr::new(192, 168, 0, 0)), 16),
    (IpAddr::V6(Ipv6Addr::LOCALHOST), 128),
    (IpAddr::V6(Ipv6Addr::new(0xfc00, 0, 0, 0, 0, 0, 0, 0)), 7),
];

/// Name prefixes of interfaces for VPNs and containers, from the most to the least reachable.
const VIRTUAL_INTERFACES: [&str; 12] = [
    "tailscale",
    "wg",
    "zt",
    "tun",
    "br-",
    "cni",
    "docker",
    "flannel",
    "lxc",
    "lxd",
    "podman",
    "virbr",
];

/// The most addresses in a certificate.
const ADDRESSES_MAX: usize = 32;

/// Returns whether the cluster's CA covers an address without a `tls-name` setting.
#[must_use]
pub fn is_private(address: IpAddr) -> bool {
    let common_bits = |network: IpAddr| match (address, network) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        _ => 0,
    };
    PRIVATE_NETWORKS.iter().any(|(network, bits)| common_bits(*network) >= u32::from(*bits))
}

/// Returns the addresses of a listener, starting with the one that clients most likely reach.
#[must_use]
pub fn own_addresses(bound: IpAddr) -> Vec<IpAddr> {
    if !bound.is_unspecified() {
        return vec![bound];
    }
    let mut interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    interfaces.retain(|it| !it.is_link_local() && (bound.is_ipv6() || it.ip().is_ipv4()));
    interfaces.sort_by_key(|it| {
        let kind = VIRTUAL_INTERFACES.iter().position(|prefix| it.name.starts_with(prefix));
        (it.is_loopback(), kind, it.ip().is_ipv6(), !is_private(it.ip()))
    });
    interfaces.iter().map(if_addrs::Interface::ip).take(ADDRESSES_MAX).collect()
}

/// Returns the URL that this peer tells clients to use.
#[must_use]
pub fn own_endpoint(settings: &HttpsSettings, http: SocketAddr, is_tls: bool) -> Option<String> {
    settings.endpoint.clone().or_else(|| {
        let address = SocketAddr::new(*own_addresses(http.ip()).first()?, http.port());
        let scheme = if is_tls { "https" } else { "http" };
        protocol_metadata::metadata::address::parse_base_url(&format!("{scheme}://{address}")).ok()
    })
}

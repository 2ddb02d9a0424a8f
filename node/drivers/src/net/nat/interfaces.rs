//! Asks the kernel about this machine's addresses and routes. Nothing is sent.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

/// A documentation address, which only a default route covers.
pub(in crate::net) const ANY_REMOTE_IPV4: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

/// The same for IPv6, from RFC 9637. It shares no long prefix with any address of this machine.
pub(in crate::net) const ANY_REMOTE_IPV6: IpAddr =
    IpAddr::V6(Ipv6Addr::new(0x3fff, 0, 0, 0, 0, 0, 0, 1));

/// `IFA_F_TEMPORARY` and `IFA_F_DEPRECATED`.
const SHORT_LIVED_FLAGS: u32 = 0x01 | 0x20;

/// Returns the address from which this machine would send to `destination`.
pub(in crate::net) fn source_for(destination: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = match destination {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((destination, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Returns the IPv6 addresses that will soon disappear: temporary ones, which change daily, and
/// those of a withdrawn prefix.
pub(in crate::net) fn short_lived_ipv6() -> BTreeSet<IpAddr> {
    let table = std::fs::read_to_string("/proc/thread-self/net/if_inet6").unwrap_or_default();
    let short_lived = |line: &str| {
        let mut fields = line.split_whitespace();
        let ip = u128::from_str_radix(fields.next()?, 16).ok()?;
        let flags = u32::from_str_radix(fields.nth(3)?, 16).ok()?;
        (flags & SHORT_LIVED_FLAGS != 0).then(|| IpAddr::V6(ip.into()))
    };
    table.lines().filter_map(short_lived).collect()
}

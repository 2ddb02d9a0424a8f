//! Finds the network interfaces on which HTTP is reachable, and opens a multicast socket on each.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};

use if_addrs::{IfAddr, Ifv4Addr, Interface};
use socket2::{Domain, InterfaceIndexOrAddress, Protocol, SockRef, Socket, Type};
use tokio::net::UdpSocket;

use super::packet::GROUP;
use super::responder::Datagram;

/// The most interfaces served. Physical ones usually have the lowest indexes, and are kept.
const LINKS_MAX: usize = 16;

/// Receivers may discard a packet with a lower IP TTL as routed (RFC 6762, section 11).
const IP_TTL: u32 = 255;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Link {
    pub(super) interface: String,
    /// The address that this peer publishes on the link.
    pub(super) address: Ipv4Addr,
    index: u32,
    subnets: Vec<Ifv4Addr>,
}

impl Link {
    /// Returns the links on which a listener bound to `bound` accepts IPv4 connections.
    pub(super) fn list(bound: IpAddr) -> io::Result<Vec<Self>> {
        Ok(Self::select(if_addrs::get_if_addrs()?, bound))
    }

    fn select(mut interfaces: Vec<Interface>, bound: IpAddr) -> Vec<Self> {
        interfaces.retain(|it| it.is_oper_up() && !it.is_loopback() && !it.is_p2p());
        interfaces.retain(|it| bound.is_unspecified() || it.ip() == bound.to_canonical());
        interfaces.sort_by_key(Interface::is_link_local);
        let mut links = BTreeMap::new();
        for Interface { name, addr, index, .. } in interfaces {
            let IfAddr::V4(subnet) = addr else { continue };
            let Some(index) = index else { continue };
            let link = Self { interface: name, address: subnet.ip, index, subnets: Vec::new() };
            links.entry(index).or_insert(link).subnets.push(subnet);
        }
        links.into_values().take(LINKS_MAX).collect()
    }

    fn contains(&self, source: Ipv4Addr) -> bool {
        source.is_link_local()
            || self.subnets.iter().any(|it| (source & it.netmask) == (it.ip & it.netmask))
    }
}

#[derive(Debug)]
pub(super) struct LinkSocket {
    pub(super) link: Link,
    socket: UdpSocket,
}

impl LinkSocket {
    pub(super) fn open(link: &Link) -> io::Result<Self> {
        let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP))?;
        socket.set_nonblocking(true)?;
        socket.set_reuse_address(true)?;
        // By default, Linux also delivers packets from interfaces that only other sockets joined.
        socket.set_multicast_all_v4(false)?;
        // A socket bound to the wildcard address would take unicast packets away from Avahi.
        socket.bind(&GROUP.into())?;
        socket.join_multicast_v4_n(GROUP.ip(), &InterfaceIndexOrAddress::Index(link.index))?;
        socket.set_multicast_if_v4(&link.address)?;
        socket.set_multicast_ttl_v4(IP_TTL)?;
        socket.set_ttl_v4(IP_TTL)?;
        Ok(Self { link: link.clone(), socket: UdpSocket::from_std(socket.into())? })
    }

    /// Sends without waiting. A full buffer counts as packet loss.
    pub(super) fn send(&self, datagram: &Datagram) -> io::Result<()> {
        let packet = datagram.message.to_vec().map_err(io::Error::other)?;
        // Tokio's `try_send_to` fails on a new socket until the reactor has polled it.
        match SockRef::from(&self.socket).send_to(&packet, &datagram.destination.into()) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    pub(super) async fn readable(&self) -> io::Result<()> {
        self.socket.readable().await
    }

    /// Takes the next queued packet, and returns it if its source is on the link.
    pub(super) fn try_receive<'a>(&self, buffer: &'a mut [u8]) -> Option<(&'a [u8], SocketAddrV4)> {
        let (length, source) = self.socket.try_recv_from(buffer).ok()?;
        let SocketAddr::V4(source) = source else { return None };
        self.link.contains(*source.ip()).then_some((&buffer[..length], source))
    }
}

#[cfg(test)]
mod tests {
    use if_addrs::{IfAddr, IfOperStatus, Ifv4Addr, Interface};

    use super::Link;

    fn interface(index: u32, address: &str) -> Interface {
        let ip = address.parse().unwrap();
        let netmask = [255, 255, 255, 0].into();
        Interface {
            name: format!("eth{index}"),
            addr: IfAddr::V4(Ifv4Addr { ip, netmask, prefixlen: 24, broadcast: None }),
            index: Some(index),
            oper_status: IfOperStatus::Up,
            is_p2p: false,
        }
    }

    fn links(bound: &str) -> Vec<Link> {
        let interfaces = vec![
            interface(1, "127.0.0.1"),
            interface(2, "169.254.3.3"),
            interface(2, "10.0.1.1"),
            interface(2, "10.0.2.1"),
            interface(3, "10.0.3.1"),
            Interface { is_p2p: true, ..interface(4, "10.0.4.1") },
            Interface { oper_status: IfOperStatus::Down, ..interface(5, "10.0.5.1") },
        ];
        Link::select(interfaces, bound.parse().unwrap())
    }

    #[test]
    fn each_link_publishes_one_address_on_which_http_listens() {
        let addresses = |bound: &str| -> Vec<String> {
            links(bound).iter().map(|it| it.address.to_string()).collect()
        };
        assert_eq!(addresses("0.0.0.0"), ["10.0.1.1", "10.0.3.1"]);
        assert_eq!(addresses("::"), ["10.0.1.1", "10.0.3.1"]);
        assert_eq!(addresses("10.0.2.1"), ["10.0.2.1"]);
        assert!(addresses("fd00::1").is_empty());
    }

    #[test]
    fn a_link_accepts_only_sources_in_its_subnets() {
        let link = links("0.0.0.0").remove(0);
        assert!(link.contains([10, 0, 2, 9].into()));
        assert!(!link.contains([10, 0, 3, 9].into()));
    }
}

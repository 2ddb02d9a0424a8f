//! Decides whether this peer needs relays, which peers to use, and which addresses to advertise.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use libp2p::core::transport::ListenerId;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use node_runtime::env::Reach;
use protocol_base::address::is_public_ip;
use protocol_base::limits::PEER_ADDRESSES_MAX;

use super::upnp::{Mapping, port_of};
use super::{NamedRelays, RESERVATION_DURATION};
use crate::net::addresses::{ip_of, is_quic, usable};
use crate::net::identity::peer_from_libp2p;
use crate::net::members::Role;

/// Relays in use at once, so that losing one does not isolate this peer.
const RELAYS_MAX: usize = 2;

/// Delay before asking a relay again after a reservation has failed or ended.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// What a member or friend reported on a direct connection that this peer dialled.
#[derive(Debug)]
pub(in crate::net) struct Observation {
    pub(in crate::net) peer: PeerId,
    /// The address at which this peer reached the other peer.
    pub(in crate::net) dialled: Multiaddr,
    /// This peer's address as the other peer sees it.
    pub(in crate::net) observed: IpAddr,
    /// Whether the other peer offers AutoNAT and a relay, and needs no relay itself.
    pub(in crate::net) can_relay: bool,
}

/// The result of AutoNAT's dial-back.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::net) enum Verdict {
    #[default]
    Unknown,
    Reachable(Multiaddr),
    Unreachable,
}

#[derive(Debug)]
struct Reservation {
    listener: ListenerId,
    address: Multiaddr,
    /// When the relay last accepted or renewed the reservation.
    accepted: Option<Instant>,
}

#[derive(Debug, Default)]
pub(in crate::net) struct Reachability {
    /// An address without a port stands for a bare host.
    announced: Vec<Multiaddr>,
    /// Interface addresses that will soon disappear, and are not advertised.
    pub(in crate::net) short_lived: BTreeSet<IpAddr>,
    /// The address from which the kernel sends over IPv6.
    pub(in crate::net) ipv6_source: Option<IpAddr>,
    /// Interface addresses, without relay addresses.
    pub(in crate::net) listening: BTreeSet<Multiaddr>,
    pub(in crate::net) observations: BTreeMap<ConnectionId, Observation>,
    pub(in crate::net) verdict: Verdict,
    /// `None` if UPnP is off.
    pub(in crate::net) upnp: Option<Mapping>,
    pub(in crate::net) named_relays: NamedRelays,
    reservations: BTreeMap<PeerId, Reservation>,
    /// When each relay's last reservation ended.
    ended: BTreeMap<PeerId, Instant>,
}

impl Reachability {
    pub(in crate::net) fn new(announced: Vec<Multiaddr>) -> Self {
        Self { announced, ..Self::default() }
    }

    /// Returns the addresses that the operator or the router has declared reachable.
    fn declared(&self) -> impl Iterator<Item = Multiaddr> {
        let announced = self.announced.iter().filter_map(|address| self.with_public_port(address));
        announced.chain(self.mapped().cloned())
    }

    fn mapped(&self) -> impl Iterator<Item = &Multiaddr> {
        self.upnp.iter().flatten().flatten()
    }

    /// Gives a bare host the port that the router forwards, or else the listening one. A name with
    /// a listening port gets the router's too, because UPnP does not open the listening one.
    fn with_public_port(&self, announced: &Multiaddr) -> Option<Multiaddr> {
        let host = announced.iter().next()?;
        let port = port_of(announced);
        let is_ipv6 = matches!(host, Protocol::Ip6(_) | Protocol::Dns6(_));
        let mut mapped = self.mapped().filter(|_| !is_ipv6);
        let model = if port == 0 {
            mapped.next().or(self.listening.iter().min_by_key(|address| is_quic(address)))?
        } else if ip_of(announced).is_none() && self.listening.iter().any(|at| port_of(at) == port)
        {
            mapped.find(|address| is_quic(address) == is_quic(announced)).unwrap_or(announced)
        } else {
            announced
        };
        model.replace(0, |_| Some(host))
    }

    /// Returns the listening addresses that will last. IPv6 prefixes from which the kernel does not
    /// send come last, because a router may have stopped routing them without withdrawing them.
    pub(in crate::net) fn lasting(&self) -> impl Iterator<Item = &Multiaddr> {
        let prefix = |ip| if let IpAddr::V6(ip) = ip { Some(ip.to_bits() >> 64) } else { None };
        let is_unused = |at: &&Multiaddr| {
            let both = ip_of(at).and_then(prefix).zip(self.ipv6_source.and_then(prefix));
            both.is_some_and(|(own, used)| own != used)
        };
        let mut lasting = Vec::from_iter(&self.listening);
        lasting.retain(|at| ip_of(at).is_none_or(|ip| !self.short_lived.contains(&ip)));
        lasting.sort_by_key(is_unused);
        lasting.into_iter()
    }

    pub(in crate::net) fn report(&self) -> Reach {
        let mut reach = Reach {
            direct: match self.verdict {
                Verdict::Unknown => None,
                Verdict::Reachable(_) => Some(true),
                Verdict::Unreachable => Some(false),
            },
            has_public_interface: self
                .listening
                .iter()
                .filter_map(ip_of)
                .any(|ip| ip.is_ipv4() && is_public_ip(ip)),
            ..Reach::default()
        };
        let socket = |mapped: Vec<Multiaddr>| {
            let first =
                mapped.iter().find_map(|at| Some(format!("{}:{}", ip_of(at)?, port_of(at))));
            first.unwrap_or_default()
        };
        reach.upnp = self.upnp.clone().map(|mapping| mapping.map(socket));
        let held = self.reservations.iter().filter(|(_, held)| held.accepted.is_some());
        reach.relays = held.filter_map(|(relay, _)| peer_from_libp2p(relay)).collect();
        reach.relays.extend(self.named_relays.reserved().filter_map(|it| peer_from_libp2p(&it)));
        reach.named_relays = self.named_relays.report();
        reach
    }

    pub(in crate::net) fn is_local(&self, ip: IpAddr) -> bool {
        ip.is_loopback() || self.listening.iter().any(|address| ip_of(address) == Some(ip))
    }

    /// Returns the observations of peers on other networks that can test and relay for this peer.
    /// A peer on the same private network would always find it reachable.
    pub(in crate::net) fn helpers(&self) -> impl Iterator<Item = &Observation> {
        self.observations.values().filter(|seen| {
            seen.can_relay && (is_public_ip(seen.observed) || !self.is_local(seen.observed))
        })
    }

    fn needs_relay(&self) -> bool {
        match self.verdict {
            Verdict::Reachable(_) => false,
            Verdict::Unreachable => true,
            // A dial-back takes over 10 s to fail, and most peers behind NAT are unreachable.
            Verdict::Unknown => {
                self.declared().next().is_none()
                    && self.helpers().any(|seen| !self.is_local(seen.observed))
            }
        }
    }

    /// Returns a relay to ask for a reservation, and the address to listen on. `role` returns
    /// `None` for a peer that is not ready to help.
    pub(in crate::net) fn next_relay(
        &mut self,
        now: Instant,
        role: impl Fn(&PeerId) -> Option<Role>,
    ) -> Option<(PeerId, Multiaddr)> {
        self.ended.retain(|relay, _| self.observations.values().any(|seen| seen.peer == *relay));
        if !self.needs_relay() {
            return None;
        }
        // If friends hold every place, a member is added, so that the cluster does not depend on them.
        let is_member = |peer: &PeerId| role(peer) == Some(Role::Member);
        let has_room = |peer: &PeerId| {
            self.reservations.len() < RELAYS_MAX
                || (self.reservations.len() == RELAYS_MAX
                    && is_member(peer)
                    && !self.reservations.keys().any(is_member))
        };
        let last_end = |seen: &Observation| self.ended.get(&seen.peer).copied();
        let relay = self
            .helpers()
            .filter(|seen| role(&seen.peer).is_some() && has_room(&seen.peer))
            .filter(|seen| !self.reservations.contains_key(&seen.peer))
            .filter(|seen| !self.named_relays.contains(&seen.peer))
            .filter(|seen| last_end(seen).is_none_or(|ended| now >= ended + RETRY_DELAY))
            .min_by_key(|seen| (last_end(seen), !is_member(&seen.peer)))?;
        let address = relay.dialled.clone().with_p2p(relay.peer).ok()?;
        Some((relay.peer, address.with(Protocol::P2pCircuit)))
    }

    pub(in crate::net) fn requested(
        &mut self,
        relay: PeerId,
        listener: ListenerId,
        address: Multiaddr,
    ) {
        self.reservations.insert(relay, Reservation { listener, address, accepted: None });
    }

    pub(in crate::net) fn accepted(&mut self, relay: &PeerId, now: Instant) {
        if let Some(reservation) = self.reservations.get_mut(relay) {
            reservation.accepted = Some(now);
        }
    }

    /// Forgets the reservation of a closed listener, and returns its relay if it had one.
    pub(in crate::net) fn closed(&mut self, listener: ListenerId, now: Instant) -> Option<PeerId> {
        let (&relay, _) = self.reservations.iter().find(|(_, held)| held.listener == listener)?;
        self.reservations.remove(&relay);
        self.ended.insert(relay, now);
        Some(relay)
    }

    /// Returns the listeners of reservations that are no longer needed.
    pub(in crate::net) fn surplus(&self, now: Instant) -> Vec<ListenerId> {
        if !matches!(self.verdict, Verdict::Reachable(_)) {
            return Vec::new();
        }
        // libp2p-relay 0.22 panics if a listener closes while its request or renewal is in flight.
        let is_idle = |held: &&Reservation| {
            held.accepted.is_some_and(|accepted| now < accepted + RESERVATION_DURATION / 2)
        };
        self.reservations.values().filter(is_idle).map(|held| held.listener).collect()
    }

    /// Returns the addresses to advertise, best first.
    pub(in crate::net) fn addresses(&self) -> Vec<Multiaddr> {
        let held = self.reservations.values().filter(|held| held.accepted.is_some());
        let circuits = held.map(|held| held.address.clone()).chain(self.named_relays.circuits());
        let relayed: Vec<Multiaddr> = circuits.take(PEER_ADDRESSES_MAX / 2).collect();
        let mut addresses: Vec<Multiaddr> = self.declared().collect();
        let confirmed = match &self.verdict {
            Verdict::Reachable(address) => Some(address.clone()),
            Verdict::Unknown | Verdict::Unreachable => None,
        };
        for address in confirmed.into_iter().chain(usable(self.lasting().cloned())) {
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        addresses.truncate(PEER_ADDRESSES_MAX - relayed.len());
        addresses.extend(relayed);
        addresses
    }

    /// Returns the addresses for hole punching: each QUIC port on the `observed` IP address.
    pub(in crate::net) fn punch_addresses(&self, observed: IpAddr) -> BTreeSet<Multiaddr> {
        let quic = self.listening.iter().filter(|address| {
            is_quic(address) && ip_of(address).is_some_and(|ip| ip.is_ipv4() == observed.is_ipv4())
        });
        quic.filter_map(|address| address.replace(0, |_| Some(observed.into()))).collect()
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "the tests need an arbitrary instant")]
    use std::time::Instant;

    use libp2p::core::transport::ListenerId;
    use libp2p::swarm::ConnectionId;
    use libp2p::{Multiaddr, PeerId};

    use super::{Observation, RETRY_DELAY, Reachability, Role, Verdict};

    fn tcp(ip: &str) -> Multiaddr {
        format!("/ip4/{ip}/tcp/4779").parse().unwrap()
    }

    /// Returns a peer that listens on `local` and that one member sees at `observed`.
    fn peer(local: &str, observed: &str) -> Reachability {
        let mut peer = Reachability::default();
        peer.listening.insert(tcp(local));
        let observation = Observation {
            peer: PeerId::random(),
            dialled: tcp("203.0.113.1"),
            observed: observed.parse().unwrap(),
            can_relay: true,
        };
        peer.observations.insert(ConnectionId::new_unchecked(1), observation);
        peer
    }

    #[test]
    fn peers_on_one_private_network_neither_test_nor_relay() {
        for (local, observed) in [("192.168.1.2", "192.168.1.2"), ("127.0.0.2", "127.0.0.1")] {
            let mut peer = peer(local, observed);
            assert_eq!(peer.helpers().count(), 0);
            assert_eq!(peer.next_relay(Instant::now(), |_| Some(Role::Member)), None);
        }
    }

    #[test]
    fn a_public_address_needs_a_relay_only_behind_a_firewall() {
        let mut peer = peer("203.0.113.2", "203.0.113.2");
        assert_eq!(peer.next_relay(Instant::now(), |_| Some(Role::Member)), None);
        peer.verdict = Verdict::Unreachable;
        assert!(peer.next_relay(Instant::now(), |_| Some(Role::Member)).is_some());
    }

    #[test]
    fn a_peer_behind_nat_holds_a_reservation_until_a_dial_back_succeeds() {
        let mut peer = peer("192.168.1.2", "203.0.113.2");
        let now = Instant::now();
        assert_eq!(peer.next_relay(now, |_| None), None);
        let (relay, circuit) = peer.next_relay(now, |_| Some(Role::Member)).unwrap();
        let listener = ListenerId::next();
        peer.requested(relay, listener, circuit.clone());
        assert_eq!(peer.addresses(), [tcp("192.168.1.2")]);
        peer.accepted(&relay, now);
        assert_eq!(peer.addresses(), [tcp("192.168.1.2"), circuit]);
        assert!(peer.surplus(now).is_empty());

        peer.verdict = Verdict::Reachable(tcp("203.0.113.2"));
        assert_eq!(peer.surplus(now), [listener]);
        assert_eq!(peer.closed(listener, now), Some(relay));
        assert_eq!(peer.addresses(), [tcp("203.0.113.2"), tcp("192.168.1.2")]);
        assert_eq!(peer.next_relay(now + RETRY_DELAY, |_| Some(Role::Member)), None);
    }

    #[test]
    fn a_upnp_mapping_replaces_the_relay_until_it_is_lost_or_fails_the_test() {
        let mut peer = peer("192.168.1.2", "203.0.113.2");
        let mapped = Ok(vec![tcp("203.0.113.2")]);
        for (mapping, verdict, needs_relay) in [
            (Err("offline".to_owned()), Verdict::Unknown, true),
            (mapped.clone(), Verdict::Unreachable, true),
            (mapped, Verdict::Unknown, false),
        ] {
            peer.upnp = Some(mapping);
            peer.verdict = verdict;
            let relay = peer.next_relay(Instant::now(), |_| Some(Role::Friend));
            assert_eq!(relay.is_some(), needs_relay);
        }
        assert_eq!(peer.addresses(), [tcp("203.0.113.2"), tcp("192.168.1.2")]);
    }

    #[test]
    fn an_announced_host_has_the_port_that_the_internet_reaches() {
        for (announced, without_upnp, with_upnp) in [
            ("/dns/a.net", "/dns/a.net/tcp/4779", "/dns/a.net/tcp/21000"),
            ("/dns4/a.net/tcp/4779", "/dns4/a.net/tcp/4779", "/dns4/a.net/tcp/21000"),
            ("/dns4/a.net/tcp/443", "/dns4/a.net/tcp/443", "/dns4/a.net/tcp/443"),
            ("/ip6/2001:db8::1", "/ip6/2001:db8::1/tcp/4779", "/ip6/2001:db8::1/tcp/4779"),
        ] {
            let mut peer = Reachability::new(vec![announced.parse().unwrap()]);
            peer.listening.insert(tcp("192.168.1.2"));
            assert_eq!(peer.addresses()[0].to_string(), without_upnp);
            peer.upnp = Some(Ok(vec!["/ip4/203.0.113.2/tcp/21000".parse().unwrap()]));
            assert_eq!(peer.addresses()[0].to_string(), with_upnp);
        }
    }

    #[test]
    fn announced_addresses_come_first_and_container_bridges_last() {
        let announced: Multiaddr = "/dns4/a.example.net/tcp/1".parse().unwrap();
        let mut peer = Reachability::new(vec![announced.clone()]);
        peer.listening.extend(["127.0.0.1", "172.17.0.1", "192.168.1.2"].map(tcp));
        assert_eq!(peer.addresses(), [announced, tcp("192.168.1.2"), tcp("172.17.0.1")]);
    }
}

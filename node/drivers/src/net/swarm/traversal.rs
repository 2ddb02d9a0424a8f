//! Connects [`Reachability`](crate::net::nat::Reachability) to the swarm: reservations, dial-back
//! tests, hole punching and the advertised addresses.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use libp2p::multiaddr::Protocol;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::swarm::{
    ConnectionId, ExternalAddrExpired, FromSwarm, NetworkBehaviour as _, NewExternalAddrCandidate,
};
use libp2p::{Multiaddr, PeerId, autonat, identify, relay};
use node_runtime::env::NetEvent;
use protocol_base::address::is_public_ip;
use tracing::{debug, info, warn};

use super::SwarmTask;
use crate::net::addresses::{ip_of, is_quic, is_relayed, usable, without_peer};
use crate::net::members::{MemberSet, Role};
use crate::net::nat::upnp::Mapping;
use crate::net::nat::{Observation, Verdict};
use crate::net::stream_tasks::StreamTasks;
use crate::net::transport::{numeric, quic_address};

/// Interval between attempts to reach relayed peers at their direct addresses.
const DIRECT_DIAL_INTERVAL: Duration = Duration::from_secs(30);

/// Returns the role of a peer that is ready to test and relay for this one.
fn helper_role(members: &MemberSet, streams: &StreamTasks, peer: &PeerId) -> Option<Role> {
    let role = members.role(peer);
    (role == Role::Friend || streams.has_session(peer)).then_some(role)
}

impl SwarmTask {
    /// Records how a peer sees this one. It takes effect once the peer is a member or a friend, or
    /// at once for a named relay.
    pub(super) fn observe(&mut self, id: ConnectionId, peer: PeerId, info: &identify::Info) {
        let offers_relay = info.protocols.contains(&relay::HOP_PROTOCOL_NAME)
            && info.protocols.contains(&autonat::DEFAULT_PROTOCOL_NAME)
            && !info.listen_addrs.iter().any(is_relayed);
        // A QUIC address that the peer does not advertise is a punched hole, closed to others.
        let can_relay = |dialled: &Multiaddr| {
            offers_relay && (!is_quic(dialled) || info.listen_addrs.contains(dialled))
        };
        // An update arrives on only one of the peer's connections.
        for seen in self.reachability.observations.values_mut().filter(|seen| seen.peer == peer) {
            seen.can_relay = can_relay(&seen.dialled);
        }
        let Some(dialled) = self.parts.connections.dialled_directly(id) else { return };
        let Some(observed) = ip_of(&info.observed_addr) else { return };
        let mut dialled = without_peer(dialled);
        // A reservation advertises this address to everyone, but a friend's name may be private.
        let is_advertised = self.swarm.behaviour().sessions.addresses(&peer).contains(&dialled)
            || info.listen_addrs.contains(&dialled);
        if !is_advertised && self.parts.members.role(&peer) != Role::Member {
            let Some(address) = numeric(&dialled) else { return };
            dialled = address;
        }
        let observation = Observation { peer, can_relay: can_relay(&dialled), dialled, observed };
        if self.parts.members.is_stranger(&peer) && !self.reachability.named_relays.contains(&peer)
        {
            self.unverified.insert(id, observation);
        } else {
            self.add_observation(id, observation);
        }
    }

    /// Applies the observations of new members and friends, and sets aside those of former ones.
    pub(super) fn review_observations(&mut self) {
        let members = &self.parts.members;
        let observations = &mut self.reachability.observations;
        let named = &self.reachability.named_relays;
        let is_untrusted = |peer: &PeerId| members.is_stranger(peer) && !named.contains(peer);
        self.unverified.extend(observations.extract_if(.., |_, seen| is_untrusted(&seen.peer)));
        let verified: Vec<_> =
            self.unverified.extract_if(.., |_, seen| !members.is_stranger(&seen.peer)).collect();
        for (id, observation) in verified {
            self.add_observation(id, observation);
        }
    }

    fn add_observation(&mut self, id: ConnectionId, observation: Observation) {
        let mut candidates = self.reachability.punch_addresses(observation.observed);
        candidates.extend(self.punch_port_at(observation.observed));
        // Peers behind one router may reach each other only at their private addresses.
        candidates
            .extend(usable(self.reachability.listening.iter().filter(|a| is_quic(a)).cloned()));
        for addr in &candidates {
            let event = FromSwarm::NewExternalAddrCandidate(NewExternalAddrCandidate { addr });
            self.swarm.behaviour_mut().dcutr.inner.on_swarm_event(event);
        }
        self.reachability.observations.insert(id, observation);
    }

    /// Returns the public address of the hole-punching port, if this peer is behind NAT at
    /// `observed`. Opens the port on first use.
    fn punch_port_at(&mut self, observed: IpAddr) -> Option<Multiaddr> {
        if !observed.is_ipv4() || !is_public_ip(observed) || self.reachability.is_local(observed) {
            return None;
        }
        self.open_punch_ports();
        self.meetings.ports.set_behind_nat();
        Some(quic_address(SocketAddr::new(observed, self.meetings.port_for(observed)?.port())))
    }

    pub(super) fn on_mapping(&mut self, mapping: Mapping) {
        if self.reachability.upnp.as_ref() == Some(&mapping) {
            return;
        }
        match &mapping {
            Ok(addresses) => info!(?addresses, "the router forwards the peer port"),
            Err(err) => warn!(%err, "cannot forward the peer port with UPnP"),
        }
        for address in mapping.iter().flatten() {
            self.test_announced(address);
        }
        self.expire_verdict();
        self.reachability.upnp = Some(mapping);
        self.advertise();
    }

    /// Makes AutoNAT test again if it has found this peer reachable.
    fn expire_verdict(&mut self) {
        let autonat = &mut self.swarm.behaviour_mut().autonat.inner;
        if let Some(addr) = &autonat.public_address().cloned() {
            autonat.on_swarm_event(FromSwarm::ExternalAddrExpired(ExternalAddrExpired { addr }));
        }
    }

    pub(super) fn traverse(&mut self, now: Instant) {
        self.update_autonat();
        self.reserve_named_relays(now);
        let role = |peer: &PeerId| helper_role(&self.parts.members, &self.stream_tasks, peer);
        if let Some((relay, address)) = self.reachability.next_relay(now, role) {
            match self.swarm.listen_on(address.clone()) {
                Ok(listener) => self.reachability.requested(relay, listener, address),
                Err(err) => debug!(%relay, %err, "cannot request a relay reservation"),
            }
        }
        for listener in self.reachability.surplus(now) {
            self.swarm.remove_listener(listener);
        }
        if now >= self.next_direct_dial {
            self.next_direct_dial = now + DIRECT_DIAL_INTERVAL;
            for peer in self.parts.connections.relayed_peers() {
                if !self.parts.members.is_stranger(&peer) {
                    self.dial_directly(peer);
                }
            }
        }
    }

    /// Keeps AutoNAT's servers current, and discards its result if this peer's address has changed.
    fn update_autonat(&mut self) {
        let helpers = |role| {
            let helpers = self.reachability.helpers().filter(|seen| {
                helper_role(&self.parts.members, &self.stream_tasks, &seen.peer) == Some(role)
            });
            helpers.map(|seen| (seen.peer, seen.observed)).unzip()
        };
        let (mut servers, mut observed): (BTreeSet<PeerId>, BTreeSet<IpAddr>) =
            helpers(Role::Member);
        // A friend's false result must not end the reservations that the cluster itself needs.
        if servers.is_empty() {
            (servers, observed) = helpers(Role::Friend);
        }
        let autonat = &mut self.swarm.behaviour_mut().autonat.inner;
        for gone in self.autonat_servers.difference(&servers) {
            autonat.remove_server(gone);
        }
        for new in servers.difference(&self.autonat_servers) {
            autonat.add_server(*new, None);
        }
        if let Some(address) = autonat.public_address()
            && !servers.is_empty()
            && ip_of(address).is_none_or(|ip| !observed.contains(&ip))
        {
            self.expire_verdict();
        }
        let verdict = match self.swarm.behaviour().autonat.inner.nat_status() {
            autonat::NatStatus::Public(address) => {
                usable([address]).pop().map_or(Verdict::Unknown, Verdict::Reachable)
            }
            autonat::NatStatus::Private => Verdict::Unreachable,
            autonat::NatStatus::Unknown => Verdict::Unknown,
        };
        self.autonat_servers = servers;
        if verdict == self.reachability.verdict {
            return;
        }
        match &verdict {
            Verdict::Reachable(address) => info!(%address, "other networks can reach this peer"),
            Verdict::Unreachable => info!("other networks cannot reach this peer directly"),
            Verdict::Unknown => {}
        }
        self.reachability.verdict = verdict;
        self.advertise();
    }

    /// Adds the port of an announced address to those that AutoNAT tests.
    pub(super) fn test_announced(&mut self, address: &Multiaddr) {
        // The server replaces the host with the IP address that it observes.
        let any = Protocol::Ip4(Ipv4Addr::UNSPECIFIED);
        if let Some(candidate) = address.replace(0, |_| Some(any)) {
            self.swarm.behaviour_mut().autonat.inner.probe_address(candidate);
        }
    }

    fn dial_directly(&mut self, peer: PeerId) {
        let mut addresses = self.swarm.behaviour().sessions.addresses(&peer);
        addresses.retain(|address| !is_relayed(address));
        let options = DialOpts::peer_id(peer).condition(PeerCondition::NotDialing);
        if let Err(err) = self.swarm.dial(options.addresses(addresses).build()) {
            debug!(%peer, %err, "cannot dial relayed peer directly");
        }
    }

    /// Publishes this peer's addresses to identify, Kademlia and the cluster, if they have changed.
    pub(super) fn advertise(&mut self) {
        *self.parts.reach.lock() = self.reachability.report();
        let addresses = self.reachability.addresses();
        if addresses == self.advertised {
            return;
        }
        let before: Vec<Multiaddr> = self.swarm.external_addresses().cloned().collect();
        for gone in before.iter().filter(|address| !addresses.contains(address)) {
            self.swarm.remove_external_address(gone);
        }
        for new in addresses.iter().filter(|address| !before.contains(address)) {
            self.swarm.add_external_address(new.clone());
        }
        let peers: Vec<PeerId> = self.swarm.connected_peers().copied().collect();
        self.swarm.behaviour_mut().identify.push(peers);
        let texts = addresses.iter().map(Multiaddr::to_string).collect();
        self.backlog.push_back(NetEvent::Listening(texts));
        self.advertised = addresses;
        self.discovery.members.on_own_address_change();
    }
}

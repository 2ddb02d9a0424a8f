//! Runs the [rounds](crate::net::nat::meeting) with friends' peers that are not connected, and keeps
//! the punch ports on this machine's current addresses.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant, SystemTime};

use libp2p::core::transport::ListenerId;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::{Multiaddr, PeerId};
use protocol_base::address::is_public_ip;
use tokio::sync::mpsc;
use tracing::{debug, warn};

use super::SwarmTask;
use super::non_members::PENDING_DIALS_MAX;
use crate::net::addresses::{addresses_by_peer, ip_of, is_loopback, is_quic};
use crate::net::nat::interfaces::{ANY_REMOTE_IPV4, ANY_REMOTE_IPV6, short_lived_ipv6, source_for};
use crate::net::nat::meeting::{Part, SLOT, Step, open_router, public_hosts, resolve, step};
use crate::net::transport::{PunchPorts, punch_port_of, quic_address};

/// How long one call of `Net::meet` lasts, and how many peers such calls may name in all.
const INVITED_DURATION: Duration = Duration::from_secs(30);
const INVITED_MAX: usize = 64;

/// The delay between opening the router and dialling, by which the two clocks may differ. The peer
/// with the higher id waits longer, so that a round normally makes one connection.
const DIAL_DELAY: Duration = Duration::from_secs(3);
const SECOND_DIAL_DELAY: Duration = Duration::from_secs(5);

/// The dials of an inviter's first round, for which its owner is waiting. The delay between them
/// exceeds the handshake's timeout.
const FIRST_DIALS: u32 = 3;
const REDIAL_DELAY: Duration = Duration::from_secs(5);

/// Dials that wait for room. A dropped one is repeated in the next round.
const QUEUED_DIALS_MAX: usize = 128;

const REVIEW_INTERVAL: Duration = Duration::from_secs(5);

type Dial = (PeerId, Vec<Multiaddr>);

/// A peer to meet.
#[derive(Clone)]
pub(super) struct Wanted {
    pub(super) peer: PeerId,
    pub(super) addresses: Vec<Multiaddr>,
    /// Whether this peer needs the connection. Otherwise it only lets the other one in.
    pub(super) is_needed: bool,
    pub(super) part: Part,
}

pub(super) struct Meetings {
    pub(super) ports: PunchPorts,
    /// The interface that `listen` gives for QUIC over IPv4. It may be unspecified.
    ipv4_host: Option<IpAddr>,
    /// The punch ports stay closed until a round or a hole punch needs them.
    has_needed_ports: bool,
    /// The listener on each host, and its port.
    listeners: BTreeMap<IpAddr, (ListenerId, u16)>,
    next_review: Instant,
    /// Peers of future friends, and when to forget each.
    invited: BTreeMap<PeerId, (Wanted, Instant)>,
    /// Since when each peer has been missing, and the last slot that was handled.
    missing: BTreeMap<PeerId, (Instant, u64)>,
    dials: (mpsc::Sender<Dial>, mpsc::Receiver<Dial>),
}

impl Meetings {
    pub(super) fn is_any_missing(&self) -> bool {
        !self.missing.is_empty()
    }

    pub(super) fn new(listen: &[Multiaddr]) -> Self {
        let quic = listen.iter().filter(|at| is_quic(at) && !is_loopback(at));
        Self {
            ports: PunchPorts::default(),
            ipv4_host: quic.filter_map(ip_of).find(IpAddr::is_ipv4),
            has_needed_ports: false,
            listeners: BTreeMap::new(),
            next_review: Instant::now(),
            invited: BTreeMap::new(),
            missing: BTreeMap::new(),
            dials: mpsc::channel(QUEUED_DIALS_MAX),
        }
    }

    /// Returns the open punch port of the same IP version as `ip`.
    pub(super) fn port_for(&self, ip: IpAddr) -> Option<SocketAddr> {
        let (host, (_, port)) = self.listeners.iter().find(|it| it.0.is_ipv4() == ip.is_ipv4())?;
        Some(SocketAddr::new(*host, *port))
    }
}

impl SwarmTask {
    pub(super) fn meet(&mut self, contacts: &[String], is_waiting: bool) {
        let invited = &mut self.meetings.invited;
        for (peer, addresses) in addresses_by_peer(contacts) {
            if invited.len() < INVITED_MAX || invited.contains_key(&peer) {
                let part = if is_waiting { Part::Waiting } else { Part::Inviter };
                let wanted = Wanted { peer, addresses, is_needed: true, part };
                if invited.get(&peer).is_none_or(|(known, _)| known.addresses != wanted.addresses) {
                    // The first round starts at once, also for a friend that is linked again.
                    self.meetings.missing.remove(&peer);
                }
                invited.insert(peer, (wanted, Instant::now() + INVITED_DURATION));
            }
        }
    }

    pub(super) fn run_meetings(&mut self, now: Instant) {
        if now >= self.meetings.next_review {
            self.review_interfaces();
        }
        self.meetings.invited.retain(|_, (_, until)| now < *until);
        let invited = self.meetings.invited.values().map(|(wanted, _)| wanted.clone());
        let mut wanted: Vec<Wanted> = invited.chain(self.missing_friend_peers()).collect();
        wanted.retain(|it| !self.swarm.is_connected(&it.peer));
        let unix_time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let slot = unix_time.as_secs() / SLOT.as_secs();
        let before = std::mem::take(&mut self.meetings.missing);
        for wanted in wanted {
            let last = before.get(&wanted.peer);
            let since = last.map_or(now, |(since, _)| *since);
            let is_repeated = self.meetings.missing.insert(wanted.peer, (since, slot)).is_some();
            if !is_repeated && last.is_none_or(|(_, handled)| *handled != slot) {
                let is_invited = self.meetings.invited.contains_key(&wanted.peer);
                let attempts = if is_invited && last.is_none() { FIRST_DIALS } else { 1 };
                self.start_round(&wanted, step(slot, now - since, wanted.part), attempts);
            }
        }
        while self.swarm.network_info().connection_counters().num_pending_outgoing()
            < PENDING_DIALS_MAX
            && let Ok((peer, addresses)) = self.meetings.dials.1.try_recv()
        {
            let options = DialOpts::peer_id(peer).condition(PeerCondition::Disconnected);
            if let Err(err) = self.swarm.dial(options.addresses(addresses).build()) {
                debug!(%peer, %err, "not dialling the peer's punch port");
            }
        }
    }

    fn start_round(&mut self, wanted: &Wanted, step: Step, attempts: u32) {
        let hosts = public_hosts(&wanted.addresses);
        if step == Step::Rest || hosts.is_empty() {
            return;
        }
        self.open_punch_ports();
        let peer = wanted.peer;
        let is_dialling = step == Step::OpenAndDial && wanted.is_needed;
        let delay = if *self.swarm.local_peer_id() < peer { DIAL_DELAY } else { SECOND_DIAL_DELAY };
        let dial_at = tokio::time::Instant::now() + delay;
        let listeners = self.meetings.listeners.iter();
        let own: Vec<_> =
            listeners.map(|(host, (_, port))| SocketAddr::new(*host, *port)).collect();
        let dials = self.meetings.dials.0.clone();
        let round = async move {
            let mut addresses = Vec::new();
            for to in resolve(&hosts, punch_port_of(&peer)).await {
                let from = own.iter().find(|at| at.is_ipv4() == to.is_ipv4());
                let Some(from) = from.filter(|_| step != Step::OnlyIpv6 || to.is_ipv6()) else {
                    continue;
                };
                // An IPv6 firewall changes no port, so the dial itself opens it.
                if is_dialling || to.is_ipv6() {
                    addresses.push(quic_address(to));
                }
                if to.is_ipv4()
                    && let Err(err) = open_router(from.port(), to)
                {
                    debug!(%to, %err, "cannot open the router");
                }
            }
            // After a slow lookup, the attempts must not all start at once.
            let dial_at = dial_at.max(tokio::time::Instant::now());
            for attempt in (0..attempts).filter(|_| !addresses.is_empty()) {
                tokio::time::sleep_until(dial_at + REDIAL_DELAY * attempt).await;
                let _is_queued = dials.try_send((peer, addresses.clone())).is_ok();
            }
        };
        tokio::spawn(self.parts.stop.clone().run_until_cancelled_owned(round));
    }

    pub(super) fn open_punch_ports(&mut self) {
        if !std::mem::replace(&mut self.meetings.has_needed_ports, true) {
            self.review_interfaces();
        }
    }

    /// Advertises the addresses that will last, and moves the punch ports to them.
    pub(super) fn review_interfaces(&mut self) {
        self.meetings.next_review = Instant::now() + REVIEW_INTERVAL;
        self.reachability.short_lived = short_lived_ipv6();
        self.reachability.ipv6_source = source_for(ANY_REMOTE_IPV6);
        self.advertise();
        if !self.meetings.has_needed_ports {
            return;
        }
        // On all interfaces, the port would leave no room for `open_router`, and would send from
        // a temporary IPv6 address.
        let ipv4 = self.meetings.ipv4_host.map(|host| {
            source_for(ANY_REMOTE_IPV4).filter(|_| host.is_unspecified()).unwrap_or(host)
        });
        let quic = self.reachability.lasting().filter(|at| is_quic(at));
        let ipv6 = quic.filter_map(ip_of).find(|ip| ip.is_ipv6() && is_public_ip(*ip));
        let hosts: Vec<IpAddr> = ipv4.into_iter().chain(ipv6).collect();
        for (_, (id, _)) in self.meetings.listeners.extract_if(.., |host, _| !hosts.contains(host))
        {
            self.swarm.remove_listener(id);
        }
        for host in hosts {
            if !self.meetings.listeners.contains_key(&host) {
                self.open_punch_port(host);
            }
        }
        self.meetings.ports.set_hosts(self.meetings.listeners.keys().copied().collect());
    }

    fn open_punch_port(&mut self, host: IpAddr) {
        let port = punch_port_of(self.swarm.local_peer_id());
        let free = UdpSocket::bind((host, port)).or_else(|_| UdpSocket::bind((host, 0)));
        let Ok(free) = free.and_then(|socket| socket.local_addr()) else { return };
        if free.port() != port {
            warn!(port, "the UDP port for meeting friends is in use; they will need a relay");
        }
        match self.swarm.listen_on(self.meetings.ports.claim(free)) {
            Ok(id) => drop(self.meetings.listeners.insert(host, (id, free.port()))),
            Err(err) => debug!(%err, "cannot open a port for hole punching"),
        }
    }
}

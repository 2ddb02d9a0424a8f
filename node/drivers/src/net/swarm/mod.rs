//! The task that owns the libp2p swarm, runs commands from `RealNet` and emits `NetEvent`s.
//!
//! Its loop never waits for a single peer, stream or service. Separate tasks read and write frames.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

mod block_sockets;
mod events;
mod meetings;
mod non_members;
mod relays;
mod ticker;
mod traversal;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::num::NonZeroU8;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt as _;
use libp2p::core::Transport as _;
use libp2p::swarm::behaviour::ExternalAddrConfirmed;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::swarm::{ConnectionId, DialError, FromSwarm, NetworkBehaviour as _};
use libp2p::{Multiaddr, PeerId, Swarm, relay};
use node_runtime::env::LogLimiter;
use node_runtime::env::{
    FriendPeers, Gossip, GuestProtocol, GuestRequest, Inbound, NetEvent, Reach,
};
use parking_lot::Mutex;
use protocol_federation::catalog::ProviderKey;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::addresses::{is_loopback, is_relayed, usable_with_relays};
use super::behaviour::ShoalBehaviour;
use super::connections::Connections;
use super::discovery::{Discovery, OverlayPeers};
use super::gossip::{self, GossipValidator};
use super::guests::{self, GuestBehaviour, GuestClient, GuestServer, Limits, Reply};
use super::identity::{keypair, peer_from_libp2p, peer_to_libp2p};
use super::latest::Latest;
use super::members::MemberSet;
use super::metrics::NetMetrics;
use super::nat::upnp::{self, Mapping};
use super::nat::{NamedRelays, Observation, Reachability};
use super::outboxes::{Outboxes, PerClass};
use super::pending_connects::{PendingConnects, notify};
use super::sessions::Admission;
use super::settings::{NetSettings, StartError, with_bare_host};
use super::stream_tasks::{StreamFailure, StreamTasks};
use super::transport::{self, OffLinkFilter, PrivateAddresses, TransportOptions};
use block_sockets::{BlockSockets, SOCKETS_MAX};
use meetings::Meetings;
use non_members::NonMembers;
use ticker::Ticker;

/// Events buffered while their channel is full. At this limit the task stops polling the swarm.
const BACKLOG_MAX: usize = 1024;

/// Addresses that one dial tries at once. A relay must not wait for private addresses to time out.
const DIAL_CONCURRENCY: NonZeroU8 = NonZeroU8::new(16).expect("16 is not zero");

/// Closes connections that have no session or request streams. Most of these are to non-members.
const IDLE_MAX: Duration = Duration::from_secs(300);

/// A command from a `RealNet` handle.
#[derive(Debug)]
pub(super) enum Command {
    /// Connects to a peer and reports whether that succeeded.
    Connect { peer: protocol_base::PeerId, done: oneshot::Sender<bool> },
    /// Records addresses of a peer and connects to it.
    Dial { peer: protocol_base::PeerId, addresses: Vec<String> },
    /// Connects to any peer, for a guest request. `done` is dropped if that fails.
    ConnectAsGuest { peer: PeerId, addresses: Vec<Multiaddr>, done: oneshot::Sender<bool> },
    /// Sends a guest request, dialling `address` unless the peer is connected.
    GuestRequest {
        protocol: GuestProtocol,
        peer: PeerId,
        address: Multiaddr,
        request: Bytes,
        reply: Reply,
    },
    /// Reports that a peer has only a limited circuit, because no hole could be punched.
    Unpunched { peer: PeerId },
    /// Meets the peers of a future friend.
    Meet { contacts: Vec<String>, is_waiting: bool },
    /// Publishes a gossip message.
    Gossip { bytes: Bytes },
    /// Announces this peer as a provider of `name`.
    Provide { name: ProviderKey, done: oneshot::Sender<bool> },
    /// Looks up the providers of `name`.
    FindProviders { name: ProviderKey, found: mpsc::Sender<String> },
}

/// The state and channels that the task shares with `RealNet`.
pub(super) struct SwarmShared {
    pub(super) links: Arc<Outboxes>,
    pub(super) connections: Connections,
    pub(super) members: MemberSet,
    pub(super) metrics: NetMetrics,
    pub(super) inboxes: PerClass<mpsc::Sender<Inbound>>,
    pub(super) events: mpsc::Sender<NetEvent>,
    pub(super) commands: mpsc::Receiver<Command>,
    pub(super) guests: mpsc::Sender<GuestRequest>,
    pub(super) overlay: mpsc::Sender<GuestRequest>,
    pub(super) gossip: mpsc::Sender<Gossip>,
    pub(super) overlay_peers: Arc<Mutex<OverlayPeers>>,
    pub(super) admission: Arc<Latest<Admission>>,
    pub(super) friends: Arc<Latest<Vec<FriendPeers>>>,
    pub(super) reach: Arc<Mutex<Reach>>,
    pub(super) stop: CancellationToken,
}

pub(super) struct SwarmTask {
    parts: SwarmShared,
    swarm: Swarm<ShoalBehaviour>,
    discovery: Discovery,
    limiter: LogLimiter,
    started: Instant,
    reachability: Reachability,
    non_members: NonMembers,
    mappings: Arc<Latest<Mapping>>,
    meetings: Meetings,
    private_addresses: PrivateAddresses,
    /// Observations by strangers, which count only if those peers become members or friends.
    unverified: BTreeMap<ConnectionId, Observation>,
    advertised: Vec<Multiaddr>,
    autonat_servers: BTreeSet<PeerId>,
    /// Connected peers that have relayed for this one or used it as a relay.
    relay_peers: BTreeSet<PeerId>,
    next_direct_dial: Instant,
    /// Connections that are closing because a ping failed.
    dead: BTreeSet<ConnectionId>,
    /// When an address of this machine went away, until the connections have been checked.
    address_lost_at: Option<Instant>,
    backlog: VecDeque<NetEvent>,
    pending_connects: PendingConnects,
    stream_tasks: StreamTasks,
    block_sockets: BlockSockets,
    failures: mpsc::Receiver<StreamFailure>,
    guests: GuestEndpoint,
    overlay: GuestEndpoint,
    gossip_validator: GossipValidator,
}

/// The server and client sides of one guest protocol.
struct GuestEndpoint {
    server: GuestServer,
    client: GuestClient,
}

impl GuestEndpoint {
    fn new(limits: Limits, service: mpsc::Sender<GuestRequest>) -> Self {
        let client = GuestClient::new(&limits);
        Self { server: GuestServer::new(limits, service), client }
    }
}

impl SwarmTask {
    /// Binds the listen addresses. Must be called within a Tokio runtime.
    pub(super) fn new(
        settings: &NetSettings,
        stack: TransportOptions,
        parts: SwarmShared,
    ) -> Result<Self, StartError> {
        let key = keypair(&settings.key);
        let listen = parse(&settings.listen)?;
        let bootstrap = parse(&settings.bootstrap)?;
        let with_mdns = settings.mdns && !listen.iter().all(is_loopback);
        let announced =
            parse(&settings.announce.iter().map(|it| with_bare_host(it)).collect::<Vec<_>>())?;
        let (circuits, relay_client) = relay::client::new(key.public().to_peer_id());
        let (sockets_in, sockets) = mpsc::channel(SOCKETS_MAX);
        let port = transport::socket_port(&key, stack, parts.members.clone(), sockets_in)?;
        let transport = transport::with_relay(&key, stack, Some(&port), circuits)?;
        let private_addresses = PrivateAddresses::new();
        let history = private_addresses.clone();
        let transport =
            OffLinkFilter { inner: transport, members: parts.members.clone(), history }.boxed();
        let meetings = Meetings::new(&listen);
        let transport = transport::metered(
            transport::with_punch_port(&key, meetings.ports.clone(), transport),
            parts.connections.clone(),
            parts.members.clone(),
            settings.guest_rate,
        );
        let connections = parts.connections.clone();
        let behaviour = ShoalBehaviour::new(
            settings,
            &key,
            with_mdns,
            &parts.members,
            connections,
            relay_client,
        )?;
        let config = libp2p::swarm::Config::with_tokio_executor()
            .with_idle_connection_timeout(IDLE_MAX)
            .with_dial_concurrency_factor(DIAL_CONCURRENCY);
        let mut swarm = Swarm::new(transport, behaviour, key.public().to_peer_id(), config);
        // Probe all addresses before listening on any, because probing `::` also binds the port on
        // `0.0.0.0`.
        let mut free = Vec::new();
        for address in listen {
            match transport::check_is_free(&address) {
                Ok(()) => free.push(address),
                Err(error) if transport::is_absent_ipv6(&address, &error) => {
                    warn!(%address, "skipping listen address: IPv6 is unavailable");
                }
                Err(error) => {
                    let address = address.to_string();
                    return Err(StartError::Listen { address, source: error.into() });
                }
            }
        }
        for address in &free {
            let text = address.to_string();
            swarm
                .listen_on(address.clone())
                .map_err(|source| StartError::Listen { address: text, source: source.into() })?;
        }
        let (stream_tasks, failures) = StreamTasks::new(
            Arc::clone(&parts.links),
            parts.metrics.clone(),
            parts.inboxes.clone(),
        );
        let limits = |protocol| Limits::of(protocol, settings.guest_rate);
        let guests = GuestEndpoint::new(limits(GuestProtocol::Join), parts.guests.clone());
        let overlay = GuestEndpoint::new(limits(GuestProtocol::Overlay), parts.overlay.clone());
        let gossip_validator = GossipValidator::new(parts.gossip.clone());
        let discovery = Discovery::new(bootstrap, Arc::clone(&parts.overlay_peers), Instant::now());
        let mut task = Self {
            parts,
            swarm,
            discovery,
            limiter: LogLimiter::new(),
            started: Instant::now(),
            reachability: Reachability::new(announced.clone()),
            non_members: NonMembers::default(),
            mappings: Arc::default(),
            meetings,
            private_addresses,
            unverified: BTreeMap::new(),
            advertised: Vec::new(),
            autonat_servers: BTreeSet::new(),
            relay_peers: BTreeSet::new(),
            next_direct_dial: Instant::now(),
            dead: BTreeSet::new(),
            address_lost_at: None,
            backlog: VecDeque::new(),
            pending_connects: PendingConnects::new(),
            stream_tasks,
            block_sockets: BlockSockets::new(port, sockets),
            failures,
            guests,
            overlay,
            gossip_validator,
        };
        for address in announced.iter().filter(|address| upnp::port_of(address) != 0) {
            task.test_announced(address);
        }
        for mark in announced.iter().filter_map(PrivateAddresses::mark) {
            let event = FromSwarm::ExternalAddrConfirmed(ExternalAddrConfirmed { addr: &mark });
            task.swarm.behaviour_mut().identify.on_swarm_event(event);
        }
        task.reachability.named_relays = NamedRelays::new(parse(&settings.relays)?);
        if settings.upnp {
            task.reachability.upnp = Some(Err("the router has not responded yet".to_owned()));
            let local = *task.swarm.local_peer_id();
            let forward = upnp::keep_forwarded(local, free, Arc::clone(&task.mappings));
            tokio::spawn(task.parts.stop.clone().run_until_cancelled_owned(forward));
        }
        task.advertise();
        Ok(task)
    }

    /// Runs until the network is stopped or the last handle is dropped.
    pub(super) async fn run(mut self) {
        let mut ticker = Ticker::new();
        let events = self.parts.events.clone();
        let admission = Arc::clone(&self.parts.admission);
        let friends = Arc::clone(&self.parts.friends);
        let mappings = Arc::clone(&self.mappings);
        loop {
            // While the backlog is full, skip the branches that produce most events.
            let has_room = self.backlog.len() < BACKLOG_MAX;
            tokio::select! {
                // Branches are in priority order. Membership changes apply even if events are not
                // being consumed. Stream tasks block until their reports are read, and delivering
                // events makes room. Responses and commands come from a bounded number of callers.
                // Remote activity is last, so that a flood cannot starve the rest.
                biased;
                () = self.parts.stop.cancelled() => break,
                admission = admission.take() => self.admit(admission),
                friends = friends.take() => self.set_friends(friends),
                mapping = mappings.take() => self.on_mapping(mapping),
                Some(failure) = self.failures.recv() => self.on_stream_failure(failure),
                permit = events.reserve(), if !self.backlog.is_empty() => match permit {
                    Ok(permit) => {
                        if let Some(event) = self.backlog.pop_front() {
                            permit.send(event);
                        }
                    }
                    // The receiver was dropped.
                    Err(_) => self.backlog.clear(),
                },
                () = ticker.tick() => {
                    self.on_tick();
                    // Both sides of a meeting must dial at the start of a time slot.
                    if !self.meetings.is_any_missing() {
                        continue;
                    }
                }
                responded = self.guests.server.next(), if self.guests.server.has_pending() => {
                    guests::send(&mut self.swarm.behaviour_mut().guests, responded);
                }
                responded = self.overlay.server.next(), if self.overlay.server.has_pending() => {
                    guests::send(&mut self.swarm.behaviour_mut().overlay, responded);
                }
                verdict = self.gossip_validator.next(), if self.gossip_validator.has_pending() => {
                    if let Some(verdict) = verdict {
                        gossip::report(&mut self.swarm.behaviour_mut().gossip, verdict);
                    }
                }
                command = self.parts.commands.recv(), if has_room => match command {
                    Some(command) => self.on_command(command),
                    None => break,
                },
                Some(socket) = self.block_sockets.opened.recv() => self.adopt_socket(socket),
                event = self.swarm.select_next_some(), if has_room => {
                    let is_routine = events::is_routine(&event);
                    self.on_swarm(event);
                    if is_routine {
                        continue;
                    }
                }
            }
            ticker.note_activity();
        }
        self.parts.links.clear();
    }

    fn on_tick(&mut self) {
        let now = Instant::now();
        self.close_orphaned(now);
        self.discovery.dial_bootstrap(&mut self.swarm, self.stream_tasks.is_empty(), now);
        self.discovery.providers.cancel_abandoned(&mut self.swarm.behaviour_mut().kad);
        let block_partners = self.parts.connections.block_partners(now);
        self.swarm.behaviour_mut().sessions.dial_due(&block_partners, now);
        self.discovery.dial_discovered(&mut self.swarm, now);
        self.discovery.members.dial_found(&mut self.swarm);
        self.dial_friend(now);
        self.run_meetings(now);
        self.review_circuits(now);
        self.traverse(now);
        for peer in gossip::graylisted(&self.swarm.behaviour().gossip, &self.parts.members) {
            self.disconnect_graylisted(peer);
        }
    }

    /// Applies a new membership and ends the sessions of removed members.
    fn admit(&mut self, admission: Admission) {
        self.parts.members.replace(admission.members());
        self.review_observations();
        for peer in self.swarm.behaviour_mut().sessions.admit(admission) {
            self.stop_relaying(peer);
            self.stream_tasks.end_readers(peer);
            self.end_session(peer);
            self.report_unreachable(peer);
        }
    }

    fn stop_relaying(&mut self, peer: PeerId) {
        if self.relay_peers.contains(&peer) {
            // Reservations and circuits end only with their connection.
            let _was_connected = self.swarm.disconnect_peer_id(peer);
        }
    }

    fn on_command(&mut self, command: Command) {
        match command {
            Command::Connect { peer, done } => match peer_to_libp2p(peer) {
                Some(id) => self.connect(id, Some(done), false),
                None => notify(done, false),
            },
            Command::Dial { peer, addresses } => {
                let Some(id) = peer_to_libp2p(peer) else { return };
                // These addresses come from another peer, so invalid ones are skipped.
                let addresses = usable_with_relays(
                    addresses.iter().filter_map(|text| text.parse().ok()).collect(),
                );
                let has_new_address = !addresses.is_empty()
                    && self.swarm.behaviour_mut().sessions.add_addresses(id, addresses);
                self.connect(id, None, has_new_address);
            }
            Command::ConnectAsGuest { peer, addresses, done } => {
                self.connect_as_guest(peer, addresses, done);
            }
            Command::GuestRequest { protocol, peer, address, request, reply } => {
                let (endpoint, guests) = self.endpoint(protocol);
                endpoint.client.request(guests, peer, address, request, reply);
            }
            Command::Unpunched { peer } => self.dial_unlimited_relays(peer),
            Command::Meet { contacts, is_waiting } => self.meet(&contacts, is_waiting),
            Command::Gossip { bytes } => {
                gossip::publish(&mut self.swarm.behaviour_mut().gossip, &bytes);
            }
            Command::Provide { name, done } => {
                self.discovery.providers.announce(&mut self.swarm.behaviour_mut().kad, name, done);
            }
            Command::FindProviders { name, found } => {
                self.discovery.providers.find(&mut self.swarm.behaviour_mut().kad, name, found);
            }
        }
    }

    /// Connects to a peer if necessary and sends the result to `waiter`. `has_new_address` means
    /// that an address was just recorded for it.
    fn connect(
        &mut self,
        peer: PeerId,
        waiter: Option<oneshot::Sender<bool>>,
        has_new_address: bool,
    ) {
        let is_own = peer == *self.swarm.local_peer_id();
        if is_own || self.stream_tasks.has_session(&peer) {
            waiter.into_iter().for_each(|waiter| notify(waiter, !is_own));
            return;
        }
        if !self.swarm.behaviour().sessions.admits(&peer) {
            waiter.into_iter().for_each(|waiter| notify(waiter, false));
            self.emit(peer, NetEvent::Unreachable);
            return;
        }
        if !self.pending_connects.add(peer, waiter) {
            self.emit(peer, NetEvent::Unreachable);
            return;
        }
        // The peer may have admitted this one since it last refused.
        self.swarm.behaviour_mut().sessions.begin(peer);
        self.dial(peer, has_new_address);
    }

    fn dial(&mut self, peer: PeerId, has_new_address: bool) {
        // A new relay address must not wait for a dial to private addresses to time out.
        let is_urgent = has_new_address
            && self.swarm.behaviour().sessions.addresses(&peer).iter().any(is_relayed);
        let condition = if is_urgent {
            PeerCondition::Disconnected
        } else {
            PeerCondition::DisconnectedAndNotDialing
        };
        match self.swarm.dial(DialOpts::peer_id(peer).condition(condition).build()) {
            Ok(()) => {}
            // The peer is already connected or being dialled. An event will report the outcome.
            Err(DialError::DialPeerConditionFalse(_)) => {
                if has_new_address {
                    self.pending_connects.note_new_address(&peer);
                }
            }
            Err(err) => {
                debug!(%peer, %err, "cannot dial peer");
                self.report_unreachable(peer);
            }
        }
    }

    /// Reports a peer as unreachable, if a connection to it was requested, and looks up a member.
    fn report_unreachable(&mut self, peer: PeerId) {
        if self.pending_connects.settle(&peer, false) {
            self.parts.metrics.dial_failed();
            self.emit(peer, NetEvent::Unreachable);
            // A lookup of a friend would reveal the friendship to strangers.
            if self.parts.members.contains(&peer) && !self.swarm.is_connected(&peer) {
                let kad = &mut self.swarm.behaviour_mut().kad;
                self.discovery.members.start(kad, peer, Instant::now());
            }
        }
    }

    /// Returns the time since the task started. It is used only to rate-limit logs.
    fn now(&self) -> protocol_base::Instant {
        let nanos = u64::try_from(self.started.elapsed().as_nanos()).unwrap_or(u64::MAX);
        protocol_base::Instant::from_nanos(nanos)
    }

    fn on_stream_failure(&mut self, failure: StreamFailure) {
        match failure {
            StreamFailure::WriteFailed { peer, class } => {
                self.swarm.behaviour_mut().sessions.reopen(peer, class);
            }
            StreamFailure::SocketClosed { peer, class } => self.on_socket_closed(peer, class),
            StreamFailure::SocketSilent { peer, class } => self.on_socket_silent(peer, class),
            StreamFailure::Malformed { peer, class, err } => {
                self.parts.metrics.malformed_frame();
                if let Some(name) = peer_from_libp2p(&peer)
                    && self.limiter.may_log(name, self.now())
                {
                    warn!(peer = %name, class = class.name(), %err, "connection closed: malformed frame");
                }
                // The peer may already have disconnected.
                let _was_connected = self.swarm.disconnect_peer_id(peer);
            }
        }
    }

    fn endpoint(&mut self, protocol: GuestProtocol) -> (&mut GuestEndpoint, &mut GuestBehaviour) {
        let behaviour = self.swarm.behaviour_mut();
        match protocol {
            GuestProtocol::Join => (&mut self.guests, &mut behaviour.guests),
            GuestProtocol::Overlay => (&mut self.overlay, &mut behaviour.overlay),
        }
    }

    /// Stops a peer's writers and reports it as disconnected, if it had a session.
    fn end_session(&mut self, peer: PeerId) {
        self.block_sockets.end(peer);
        if self.stream_tasks.has_session(&peer) {
            self.stream_tasks.end_writers(peer);
            self.emit(peer, NetEvent::Disconnected);
        }
    }

    fn emit(&mut self, peer: PeerId, event: impl FnOnce(protocol_base::PeerId) -> NetEvent) {
        if let Some(peer) = peer_from_libp2p(&peer) {
            self.backlog.push_back(event(peer));
        }
    }
}

fn parse(texts: &[String]) -> Result<Vec<Multiaddr>, StartError> {
    texts
        .iter()
        .map(|text| text.parse().map_err(|_| StartError::Address { address: text.clone() }))
        .collect()
}

//! [`RealNet`], the handle that implements [`Net`] by sending commands to the swarm task.
//!
//! The connections run on a runtime that the network either owns or shares. In a shared one the
//! swarm has a thread of its own, which keeps discovery and gossip off the workers.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use libp2p::Multiaddr;
use node_runtime::env::{
    FriendPeers, Gossip, GuestProtocol, GuestRequest, Inbound, Lookup, Membership, Net, NetError,
    NetEvent, Opaque, Reach, Route,
};
use parking_lot::Mutex;
use protocol_api::Link;
use protocol_base::PeerId;
use protocol_base::limits::{CONTENT_SOURCES_MAX, INBOX_FRAMES_MAX, NON_MEMBER_REQUEST_TIMEOUT};
use protocol_base::wire::{Class, Frame};
use protocol_federation::catalog::ProviderKey;
use tokio::runtime::{Handle, Runtime};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::addresses::addresses_by_peer;
use super::connections::Connections;
use super::discovery::OverlayPeers;
use super::guests::Reply;
use super::identity::{peer_from_libp2p, peer_id_of, peer_to_libp2p};
use super::latest::Latest;
use super::members::MemberSet;
use super::metrics::NetMetrics;
use super::outboxes::{Outboxes, PerClass};
use super::sessions::Admission;
use super::settings::{NetSettings, StartError};
use super::swarm::{Command, SwarmShared, SwarmTask};
use super::transport::TransportOptions;

/// Worker threads of the network's own runtime, if it has one.
const WORKER_THREADS: usize = 2;

/// How long a send waits for a connection before it reports the peer as unreachable.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Attempts at one guest request, if connections close under it as a peer changes routes.
const GUEST_ATTEMPTS_MAX: usize = 3;

/// How long after a stream fails the swarm may report that its connection has closed.
const CLOSE_REPORT_DELAY: Duration = Duration::from_millis(50);

/// How long a request waits for a hole. DCUtR makes three attempts of 4 s.
const PUNCH_TIMEOUT: Duration = Duration::from_secs(13);
const PUNCH_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Capacity of the swarm task's command queue. Each send that needs a connection uses one slot.
const COMMANDS_MAX: usize = 1024;

/// Capacity of the event channel. The swarm task buffers as many again, then stops polling the
/// swarm.
const EVENTS_MAX: usize = 1024;

/// Guest requests queued for the service, per protocol. Further requests are rejected.
const GUESTS_WAITING_MAX: usize = 32;

/// Gossip messages queued for validation. Further messages are ignored.
const GOSSIP_WAITING_MAX: usize = 256;

/// A handle to the libp2p network. The network stops when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct RealNet(Opaque<Inner>);

#[derive(Debug)]
struct Inner {
    local: PeerId,
    links: Arc<Outboxes>,
    connections: Connections,
    members: MemberSet,
    metrics: NetMetrics,
    commands: mpsc::Sender<Command>,
    inboxes: Mutex<PerClass<Option<mpsc::Receiver<Inbound>>>>,
    events: Mutex<Option<mpsc::Receiver<NetEvent>>>,
    guests: Mutex<Option<mpsc::Receiver<GuestRequest>>>,
    overlay: Mutex<Option<mpsc::Receiver<GuestRequest>>>,
    gossip: Mutex<Option<mpsc::Receiver<Gossip>>>,
    seen_strangers: Mutex<Option<mpsc::Receiver<String>>>,
    overlay_peers: Arc<Mutex<OverlayPeers>>,
    admission: Arc<Latest<Admission>>,
    friends: Arc<Latest<Vec<FriendPeers>>>,
    reach: Arc<Mutex<Reach>>,
    stop: CancellationToken,
    _runtime: NetRuntime,
}

/// A runtime that shuts down without blocking, so that it can be dropped in async code.
#[derive(Debug)]
struct NetRuntime(Option<Runtime>);

impl NetRuntime {
    fn unless_given(given: Option<Handle>) -> Result<(Self, Handle), StartError> {
        if let Some(handle) = given {
            return Ok((Self(None), handle));
        }
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(WORKER_THREADS)
            .thread_name("shoal-net")
            .enable_all()
            .build()
            .map_err(|source| StartError::Setup { source: source.into() })?;
        let handle = runtime.handle().clone();
        Ok((Self(Some(runtime)), handle))
    }
}

impl Drop for NetRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

impl RealNet {
    /// Binds the listen addresses and starts discovering peers.
    ///
    /// The caller must consume the events. No new connections are handled while about 2,000 are
    /// queued.
    pub fn start(settings: &NetSettings) -> Result<Self, StartError> {
        Self::start_with(settings, TransportOptions::fastest())
    }

    /// Like [`Self::start`], with explicit transport parameters.
    pub(super) fn start_with(
        settings: &NetSettings,
        stack: TransportOptions,
    ) -> Result<Self, StartError> {
        let (runtime, handle) = NetRuntime::unless_given(settings.runtime.clone())?;
        let links = Arc::new(Outboxes::default());
        let metrics = NetMetrics::default();
        let stop = CancellationToken::new();
        let (commands, commands_out) = mpsc::channel(COMMANDS_MAX);
        let (events_in, events) = mpsc::channel(EVENTS_MAX);
        let (inboxes_in, inboxes) = PerClass::from_fn(|_| mpsc::channel(INBOX_FRAMES_MAX)).unzip();
        let (guests_in, guests) = mpsc::channel(GUESTS_WAITING_MAX);
        let (overlay_in, overlay) = mpsc::channel(GUESTS_WAITING_MAX);
        let (gossip_in, gossip) = mpsc::channel(GOSSIP_WAITING_MAX);
        let (seen_in, seen) = mpsc::channel(GUESTS_WAITING_MAX);
        let overlay_peers = Arc::new(Mutex::new(OverlayPeers::new(seen_in)));
        let admission = Arc::new(Latest::default());
        let friends = Arc::new(Latest::default());
        let reach = Arc::new(Mutex::default());
        let connections = Connections::default();
        let clients = settings.relay_for.iter().copied().filter_map(peer_to_libp2p);
        let members = MemberSet::with_relay_clients(clients.collect());
        let parts = SwarmShared {
            connections: connections.clone(),
            members: members.clone(),
            links: Arc::clone(&links),
            metrics: metrics.clone(),
            inboxes: inboxes_in,
            events: events_in,
            commands: commands_out,
            guests: guests_in,
            overlay: overlay_in,
            gossip: gossip_in,
            overlay_peers: Arc::clone(&overlay_peers),
            admission: Arc::clone(&admission),
            friends: Arc::clone(&friends),
            reach: Arc::clone(&reach),
            stop: stop.clone(),
        };
        {
            // Transports register with the runtime that is current when they are created.
            let _entered = handle.enter();
            let task = SwarmTask::new(settings, stack, parts)?;
            match settings.runtime.clone() {
                Some(shared) => drop(handle.spawn_blocking(move || shared.block_on(task.run()))),
                None => drop(handle.spawn(task.run())),
            }
        }
        Ok(Self(Opaque::new(Inner {
            local: peer_id_of(&settings.key),
            links,
            connections,
            members,
            metrics,
            commands,
            inboxes: Mutex::new(inboxes.map(|_, inbox| Some(inbox))),
            events: Mutex::new(Some(events)),
            guests: Mutex::new(Some(guests)),
            overlay: Mutex::new(Some(overlay)),
            gossip: Mutex::new(Some(gossip)),
            seen_strangers: Mutex::new(Some(seen)),
            overlay_peers,
            admission,
            friends,
            reach,
            stop,
            _runtime: runtime,
        })))
    }

    /// Returns the network's counters.
    #[must_use]
    pub fn metrics(&self) -> &NetMetrics {
        &self.0.metrics
    }

    /// Returns the links to connected members: relayed ones first, then the slowest.
    pub fn member_links(&self) -> Vec<Link> {
        self.0.connections.links(&self.0.members)
    }

    /// Closes every connection and stops listening. Frames in outboxes are lost. Cancel-safe.
    pub async fn stop(&self) {
        self.0.stop.cancel();
        self.0.commands.closed().await;
    }

    /// Returns a guard that stops the network when it is dropped. The network must stop before a
    /// runtime that it shares.
    #[must_use]
    pub fn stop_on_drop(&self) -> DropGuard {
        self.0.stop.clone().drop_guard()
    }

    /// Waits until `peer` is connected or found to be unreachable.
    async fn connect(&self, peer: PeerId) -> Result<(), NetError> {
        let (done, is_connected) = oneshot::channel();
        let command = Command::Connect { peer, done };
        let exchange = async {
            self.0.commands.send(command).await.map_err(|_| NetError::Stopped)?;
            match is_connected.await {
                Ok(true) => Ok(()),
                Ok(false) => Err(NetError::Unreachable { peer }),
                Err(_) => Err(NetError::Stopped),
            }
        };
        timeout(CONNECT_TIMEOUT, exchange).await.unwrap_or(Err(NetError::Unreachable { peer }))
    }

    /// Waits while a hole is punched through a limited circuit. Returns false if the peer still has
    /// no other connection.
    async fn outwait_limited_circuit(&self, peer: libp2p::PeerId) -> bool {
        let Inner { commands, connections, .. } = &*self.0;
        let deadline = Instant::now() + PUNCH_TIMEOUT;
        while connections.is_punching(peer, PUNCH_TIMEOUT, Instant::now())
            && Instant::now() < deadline
        {
            sleep(PUNCH_POLL_INTERVAL).await;
        }
        let is_unpunched = connections.note_if_unpunched(peer, Instant::now());
        if is_unpunched && commands.try_send(Command::Unpunched { peer }).is_err() {
            self.0.metrics.command_refused();
        }
        !is_unpunched
    }

    /// Sends a guest request to one peer. Returns `None` if there is no response.
    async fn request_at(
        &self,
        protocol: GuestProtocol,
        peer: libp2p::PeerId,
        addresses: Vec<Multiaddr>,
        request: &Bytes,
    ) -> Result<Option<Bytes>, NetError> {
        let Inner { commands, connections, .. } = &*self.0;
        let Some(address) = addresses.first().cloned() else { return Ok(None) };
        if connections.count(peer) == 0 {
            let (done, is_connected) = oneshot::channel();
            let command = Command::ConnectAsGuest { peer, addresses, done };
            commands.send(command).await.map_err(|_| NetError::Stopped)?;
            if !matches!(timeout(NON_MEMBER_REQUEST_TIMEOUT, is_connected).await, Ok(Ok(true))) {
                return if self.0.stop.is_cancelled() { Err(NetError::Stopped) } else { Ok(None) };
            }
        }
        for _ in 0..GUEST_ATTEMPTS_MAX {
            if !self.outwait_limited_circuit(peer).await {
                break;
            }
            let started = Instant::now();
            let (reply, response) = Reply::channel(request.len());
            let address = address.clone();
            let request = request.clone();
            let command = Command::GuestRequest { protocol, peer, address, request, reply };
            commands.send(command).await.map_err(|_| NetError::Stopped)?;
            if let Some(response) = response.await.map_err(|_| NetError::Stopped)? {
                return Ok(Some(response));
            }
            if connections.count(peer) > 1 {
                sleep(CLOSE_REPORT_DELAY).await;
            }
            if !connections.has_switched(peer, started) {
                break;
            }
        }
        Ok(None)
    }
}

impl Net for RealNet {
    fn local_peer(&self) -> PeerId {
        self.0.local
    }

    async fn send(&self, to: PeerId, class: Class, frame: Frame) -> Result<(), NetError> {
        if to == self.0.local {
            return Err(NetError::Unreachable { peer: to });
        }
        // Retry, because the connection may close before it is used.
        for _ in 0..2 {
            if let Some(outbox) = self.0.links.outbox(to, class)
                && outbox.send(frame.clone()).await.is_ok()
            {
                return Ok(());
            }
            self.connect(to).await?;
        }
        match self.0.links.outbox(to, class) {
            Some(outbox) => {
                outbox.send(frame).await.map_err(|_| NetError::Unreachable { peer: to })
            }
            None => Err(NetError::Unreachable { peer: to }),
        }
    }

    fn dial(&self, peer: PeerId, addresses: Vec<String>) {
        if self.0.commands.try_send(Command::Dial { peer, addresses }).is_err() {
            self.0.metrics.command_refused();
        }
    }

    fn take_inbox(&self, class: Class) -> Option<mpsc::Receiver<Inbound>> {
        self.0.inboxes.lock().get_mut(class).take()
    }

    fn take_events(&self) -> Option<mpsc::Receiver<NetEvent>> {
        self.0.events.lock().take()
    }

    fn set_membership(&self, membership: Option<Membership>) {
        self.0.admission.put(Admission::of(membership));
    }

    async fn ask_guest(
        &self,
        protocol: GuestProtocol,
        addresses: Vec<String>,
        request: Bytes,
    ) -> Result<(PeerId, Bytes), NetError> {
        let tried = addresses.len();
        for (peer, addresses) in addresses_by_peer(&addresses) {
            let Some(responder) = peer_from_libp2p(&peer) else { continue };
            if let Some(response) = self.request_at(protocol, peer, addresses, &request).await? {
                return Ok((responder, response));
            }
        }
        Err(NetError::Unanswered { addresses: tried })
    }

    fn take_guests(&self, protocol: GuestProtocol) -> Option<mpsc::Receiver<GuestRequest>> {
        let guests = match protocol {
            GuestProtocol::Join => &self.0.guests,
            GuestProtocol::Overlay => &self.0.overlay,
        };
        guests.lock().take()
    }

    fn gossip(&self, bytes: Bytes) {
        if self.0.commands.try_send(Command::Gossip { bytes }).is_err() {
            self.0.metrics.command_refused();
        }
    }

    fn take_gossip(&self) -> Option<mpsc::Receiver<Gossip>> {
        self.0.gossip.lock().take()
    }

    async fn provide(&self, name: ProviderKey) -> bool {
        let (done, is_announced) = oneshot::channel();
        let exchange = self.0.commands.send(Command::Provide { name, done }).await;
        exchange.is_ok() && is_announced.await.unwrap_or(false)
    }

    fn providers(&self, name: ProviderKey) -> mpsc::Receiver<String> {
        let (found, providers) = mpsc::channel(CONTENT_SOURCES_MAX);
        if self.0.commands.try_send(Command::FindProviders { name, found }).is_err() {
            self.0.metrics.command_refused();
        }
        providers
    }

    fn strangers(&self) -> Vec<String> {
        self.0.overlay_peers.lock().addresses()
    }

    fn take_seen_strangers(&self) -> Option<mpsc::Receiver<String>> {
        self.0.seen_strangers.lock().take()
    }

    fn set_friends(&self, friends: Vec<FriendPeers>) {
        self.0.friends.put(friends);
    }

    fn meet(&self, contacts: Vec<String>, is_waiting: bool) {
        if self.0.commands.try_send(Command::Meet { contacts, is_waiting }).is_err() {
            self.0.metrics.command_refused();
        }
    }

    fn route_to(&self, peer: PeerId) -> Option<Route> {
        self.0.connections.route_to(peer_to_libp2p(peer)?)
    }

    fn remote_ip(&self, peer: PeerId) -> Option<IpAddr> {
        self.0.connections.remote_ip(peer_to_libp2p(peer)?)
    }

    async fn look_up(&self, name: &str) -> Lookup {
        super::resolver::look_up(name).await
    }

    fn connection_age(&self, peer: PeerId) -> Option<Duration> {
        self.0.connections.newest_age(peer_to_libp2p(peer)?, Instant::now())
    }

    fn block_receive_time(&self) -> Duration {
        self.0.metrics.block_times.received.typical(Instant::now())
    }

    fn block_receive_idle(&self) -> Duration {
        self.0.metrics.block_times.received.idle(Instant::now())
    }

    fn block_send_time(&self) -> Duration {
        self.0.metrics.block_times.sent.typical(Instant::now())
    }

    fn reach(&self) -> Reach {
        let mut reach = self.0.reach.lock().clone();
        // The only reachable peer among friends has nobody to test it.
        reach.direct = reach.direct.or(self.0.connections.has_public_inbound().then_some(true));
        reach.unpunched = self.0.connections.unpunched(Instant::now());
        reach.relay_clients = self.0.members.relay_client_count();
        reach
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

//! The libp2p behaviour that tracks each peer's session, connections and last known addresses.
//!
//! The address book holds at most [`ADDRESS_BOOK_PEERS_MAX`] peers, and `ConnectionLimits` bounds
//! the connections.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::num::NonZeroUsize;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use libp2p::core::transport::PortUse;
use libp2p::core::{ConnectedPoint, Endpoint};
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::swarm::{
    CloseConnection, ConnectionClosed, ConnectionDenied, ConnectionId, DialFailure, FromSwarm,
    NetworkBehaviour, NotifyHandler, ToSwarm,
};
use libp2p::{Multiaddr, PeerId, Stream};
use lru::LruCache;
use protocol_base::limits::{CLUSTER_PEERS_MAX, PEER_ADDRESSES_MAX};
use protocol_base::wire::Class;

use super::admission::Admission;
use super::handler::{HandlerCommand, HandlerEvent, SessionHandler};
use super::remote::{Connection, Opened, PeerSession, StreamsToOpen};
use crate::net::addresses::without_peer;
use crate::net::identity::peer_from_libp2p;

/// Capacity of the address book: enough for the largest cluster.
const ADDRESS_BOOK_PEERS_MAX: NonZeroUsize =
    NonZeroUsize::new(CLUSTER_PEERS_MAX).expect("a cluster has peers");

/// With up to this many sessions, each gets its second connection at once. In a larger cluster,
/// most pairs of members rarely exchange blocks, and idle connections would be most of a peer's work.
const EAGER_SESSIONS_MAX: usize = 32;

/// An event for the swarm task.
#[derive(Debug)]
pub(in crate::net) enum SessionEvent {
    /// An outbound stream is ready. It replaces any earlier one of its class.
    Opened {
        peer: PeerId,
        class: Class,
        stream: Stream,
        connection: ConnectionId,
        /// Whether the connection carries no control traffic.
        is_for_blocks: bool,
    },
    /// The peer opened a stream. It replaces any earlier one of its class.
    Accepted { peer: PeerId, class: Class, stream: Stream },
    /// A connected peer is not a member, or does not consider this peer one.
    Refused { peer: PeerId },
    /// The session continues, but a connection closed and frames of this class may be lost.
    Interrupted { peer: PeerId, class: Class },
    /// An open session ended.
    Lost { peer: PeerId },
}

/// Rejects a peer whose key is not Ed25519.
#[derive(Debug, thiserror::Error)]
#[error("peer {0} has no Ed25519 key")]
struct UnsupportedKey(PeerId);

/// The sessions with all connected peers.
#[derive(Debug)]
pub(in crate::net) struct Sessions {
    local: PeerId,
    admission: Admission,
    /// No second connections are dialled once members have this many in total. The rest are
    /// reserved for peers that have none.
    second_connection_limit: usize,
    /// Whether second connections wait until the first has carried blocks.
    dials_on_demand: bool,
    peers: BTreeMap<PeerId, PeerSession>,
    address_book: LruCache<PeerId, Vec<Multiaddr>>,
    outputs: VecDeque<ToSwarm<SessionEvent, HandlerCommand>>,
    waker: Option<Waker>,
}

impl Sessions {
    /// No peer is admitted until [`Self::admit`] is called.
    pub(in crate::net) fn new(local: PeerId, second_connection_limit: usize) -> Self {
        Self {
            local,
            admission: Admission::default(),
            second_connection_limit,
            dials_on_demand: false,
            peers: BTreeMap::new(),
            address_book: LruCache::new(ADDRESS_BOOK_PEERS_MAX),
            outputs: VecDeque::new(),
            waker: None,
        }
    }

    /// Records addresses ahead of the ones already known. Returns whether any of them is new.
    pub(in crate::net) fn add_addresses(
        &mut self,
        peer: PeerId,
        mut addresses: Vec<Multiaddr>,
    ) -> bool {
        let known = self.address_book.get(&peer).map_or(&[][..], Vec::as_slice);
        let has_new_address = addresses.iter().any(|address| !known.contains(address));
        let older: Vec<_> = known.iter().filter(|a| !addresses.contains(a)).cloned().collect();
        addresses.extend(older);
        addresses.truncate(PEER_ADDRESSES_MAX);
        self.address_book.put(peer, addresses);
        has_new_address
    }

    /// Returns the known addresses of a peer.
    pub(in crate::net) fn addresses(&self, peer: &PeerId) -> Vec<Multiaddr> {
        self.address_book.peek(peer).cloned().unwrap_or_default()
    }

    /// Replaces the membership. Returns the connected peers that lost their session, whose streams
    /// the caller must close.
    pub(in crate::net) fn admit(&mut self, admission: Admission) -> Vec<PeerId> {
        self.dials_on_demand = admission.members().len() > EAGER_SESSIONS_MAX + 1;
        let before = std::mem::replace(&mut self.admission, admission);
        let mut cut_off = Vec::new();
        let peers: Vec<PeerId> = self.peers.keys().copied().collect();
        for peer in peers {
            let protocols = self.admission.protocols_with(&peer).cloned();
            let was = before.protocols_with(&peer);
            if was == protocols.as_ref() {
                continue;
            }
            let was_admitted = was.is_some();
            let is_admitted = protocols.is_some();
            let Some(remote) = self.peers.get_mut(&peer) else { continue };
            remote.end();
            let links: Vec<ConnectionId> = remote.links().iter().map(|link| link.id).collect();
            for link in links {
                self.order(peer, link, HandlerCommand::Offer(protocols.clone()));
            }
            if was_admitted {
                cut_off.push(peer);
            }
            if was_admitted && is_admitted {
                // The cluster id changed, and a stream being negotiated could belong to either
                // cluster.
                let connection = CloseConnection::All;
                self.push(ToSwarm::CloseConnection { peer_id: peer, connection });
            } else if is_admitted {
                self.change(peer, PeerSession::begin);
            }
        }
        cut_off
    }

    pub(in crate::net) fn admits(&self, peer: &PeerId) -> bool {
        self.admission.admits(peer)
    }

    pub(in crate::net) const fn dials_on_demand(&self) -> bool {
        self.dials_on_demand
    }

    /// Retries the session with a connected peer that refused it earlier.
    pub(in crate::net) fn begin(&mut self, peer: PeerId) {
        if self.admits(&peer) {
            self.change(peer, PeerSession::begin);
        }
    }

    /// Opens a replacement for a failed outbound stream.
    pub(in crate::net) fn reopen(&mut self, peer: PeerId, class: Class) {
        let connection_for = self.peers.get(&peer).and_then(|remote| remote.connection_for(class));
        if let Some(connection_for) = connection_for {
            self.order(peer, connection_for, HandlerCommand::Open(class));
        }
    }

    /// Dials second connections that are due. Cost: O(connected peers).
    pub(in crate::net) fn dial_due(&mut self, block_partners: &BTreeSet<PeerId>, now: Instant) {
        let due = self.peers.iter().filter(|(_, remote)| remote.second_dial_address(now).is_some());
        let is_wanted = |peer: &PeerId| !self.dials_on_demand || block_partners.contains(peer);
        let due: Vec<PeerId> = due.map(|(peer, _)| *peer).filter(is_wanted).collect();
        for peer in due {
            self.dial_second(peer, now);
        }
    }

    fn dial_second_early(&mut self, peer: PeerId, now: Instant) {
        if !self.dials_on_demand {
            self.dial_second(peer, now);
        }
    }

    fn dial_second(&mut self, peer: PeerId, now: Instant) {
        let members = self.peers.values().filter(|remote| remote.is_open());
        let connections: usize = members.map(|remote| remote.links().len()).sum();
        let Some(remote) = self.peers.get_mut(&peer) else { return };
        if connections >= self.second_connection_limit {
            return;
        }
        let Some(address) = remote.second_dial_address(now) else { return };
        let opts = DialOpts::peer_id(peer)
            .condition(PeerCondition::Always)
            .addresses(vec![without_peer(address.clone())])
            .build();
        remote.record_dial(opts.connection_id());
        self.push(ToSwarm::Dial { opts });
    }

    /// Updates a peer's state, then emits the resulting interruptions and stream requests.
    fn change<T>(
        &mut self,
        peer: PeerId,
        change: impl FnOnce(&mut PeerSession, &mut StreamsToOpen) -> T,
    ) -> Option<T> {
        let mut opens = Vec::new();
        let remote = self.peers.get_mut(&peer)?;
        let result = change(remote, &mut opens);
        for class in remote.take_interrupted() {
            self.push(ToSwarm::GenerateEvent(SessionEvent::Interrupted { peer, class }));
        }
        for (connection, class) in opens {
            self.order(peer, connection, HandlerCommand::Open(class));
        }
        Some(result)
    }

    fn established(&mut self, peer: PeerId, id: ConnectionId, end: &ConnectedPoint, now: Instant) {
        let dialled = match end {
            ConnectedPoint::Dialer { address, .. } => Some(address.clone()),
            ConnectedPoint::Listener { .. } => None,
        };
        let chooses = self.local < peer;
        self.peers.entry(peer).or_insert_with(|| PeerSession::new(chooses, now));
        let is_admitted = self.admits(&peer);
        self.change(peer, |remote, opens| {
            remote.add(Connection { id, dialled, since: now }, opens);
            if is_admitted {
                remote.begin(opens);
            }
        });
        if !is_admitted {
            self.push(ToSwarm::GenerateEvent(SessionEvent::Refused { peer }));
        }
    }

    fn closed(&mut self, peer: PeerId, id: ConnectionId, remaining: usize, now: Instant) {
        if remaining > 0 {
            self.change(peer, |remote, opens| remote.remove(id, now, opens));
            self.dial_second_early(peer, now);
        } else if self.peers.remove(&peer).is_some_and(|remote| remote.is_open()) {
            self.push(ToSwarm::GenerateEvent(SessionEvent::Lost { peer }));
        }
    }

    fn refused(&mut self, peer: PeerId, id: ConnectionId) {
        let ended = self.peers.get_mut(&peer).and_then(|remote| remote.refused(id));
        if ended == Some(true) {
            self.push(ToSwarm::GenerateEvent(SessionEvent::Lost { peer }));
        }
        if ended.is_some() {
            self.push(ToSwarm::GenerateEvent(SessionEvent::Refused { peer }));
        }
    }

    fn opened(&mut self, peer: PeerId, id: ConnectionId, class: Class, stream: Stream) {
        // A stale stream closes as it is dropped.
        let opened = self.change(peer, |remote, opens| remote.opened(id, class, opens));
        if matches!(opened, Some(Opened::First | Opened::Current)) {
            let control = self.peers.get(&peer).and_then(|it| it.connection_for(Class::Control));
            let is_for_blocks = control != Some(id);
            let event = SessionEvent::Opened { peer, class, stream, connection: id, is_for_blocks };
            self.push(ToSwarm::GenerateEvent(event));
        }
        if opened == Some(Opened::First) {
            self.dial_second_early(peer, Instant::now());
        }
    }

    fn accepted(&mut self, peer: PeerId, id: ConnectionId, class: Class, stream: Stream) {
        // The peer may have been removed during negotiation.
        if self.admits(&peer) {
            self.change(peer, |remote, opens| remote.accepted(id, class, opens));
            self.push(ToSwarm::GenerateEvent(SessionEvent::Accepted { peer, class, stream }));
        }
    }

    fn order(&mut self, peer_id: PeerId, connection: ConnectionId, event: HandlerCommand) {
        let handler = NotifyHandler::One(connection);
        self.push(ToSwarm::NotifyHandler { peer_id, handler, event });
    }

    fn push(&mut self, output: ToSwarm<SessionEvent, HandlerCommand>) {
        self.outputs.push_back(output);
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    fn handler(&self, peer: PeerId) -> Result<SessionHandler, ConnectionDenied> {
        if peer_from_libp2p(&peer).is_none() {
            return Err(ConnectionDenied::new(UnsupportedKey(peer)));
        }
        Ok(SessionHandler::new(self.admission.protocols_with(&peer).cloned()))
    }
}

impl NetworkBehaviour for Sessions {
    type ConnectionHandler = SessionHandler;
    type ToSwarm = SessionEvent;

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<SessionHandler, ConnectionDenied> {
        self.handler(peer)
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<SessionHandler, ConnectionDenied> {
        self.handler(peer)
    }

    fn handle_pending_outbound_connection(
        &mut self,
        _: ConnectionId,
        peer: Option<PeerId>,
        _: &[Multiaddr],
        _: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        Ok(peer.and_then(|peer| self.address_book.get(&peer).cloned()).unwrap_or_default())
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        let now = Instant::now();
        if let FromSwarm::ConnectionEstablished(made) = event {
            self.established(made.peer_id, made.connection_id, made.endpoint, now);
        } else if let FromSwarm::ConnectionClosed(closed) = event {
            let ConnectionClosed { peer_id, connection_id, remaining_established, .. } = closed;
            self.closed(peer_id, connection_id, remaining_established, now);
        } else if let FromSwarm::DialFailure(failure) = event {
            let DialFailure { peer_id, connection_id, .. } = failure;
            if let Some(remote) = peer_id.and_then(|peer| self.peers.get_mut(&peer)) {
                remote.failed(connection_id, now);
            }
        }
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        event: HandlerEvent,
    ) {
        match event {
            HandlerEvent::Opened(class, stream) => self.opened(peer, connection, class, stream),
            HandlerEvent::Accepted(class, stream) => {
                self.accepted(peer, connection, class, stream);
            }
            HandlerEvent::Refused => self.refused(peer, connection),
            // A connection that cannot open a stream is broken or far too slow. Close it; the next
            // send dials a new one.
            HandlerEvent::Failed => self.push(ToSwarm::CloseConnection {
                peer_id: peer,
                connection: CloseConnection::One(connection),
            }),
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<SessionEvent, HandlerCommand>> {
        if let Some(output) = self.outputs.pop_front() {
            return Poll::Ready(output);
        }
        self.waker = Some(cx.waker().clone());
        Poll::Pending
    }
}

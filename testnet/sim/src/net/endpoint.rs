//! The network state of one machine: its address, and the queues and connections of its process.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Weak};

use node_runtime::env::{Gossip, GuestProtocol, GuestRequest, Inbound, Membership, NetEvent};
use protocol_base::limits::{INBOX_FRAMES_MAX, OUTBOX_FRAMES_MAX};
use protocol_base::wire::{Class, Frame};
use protocol_base::{ClusterId, PeerId};
use tokio::sync::mpsc;

use super::link::{Stream, carry};
use crate::machine::SimProcess;

/// Capacity of the event queue. A process that lets it overflow fails the run.
const EVENTS_MAX: usize = 1024;

/// Capacity of the queue of non-member requests. Further requests are rejected.
const NON_MEMBER_QUEUE_MAX: usize = 32;

/// Capacity of the gossip queue. Further messages are dropped.
const GOSSIP_QUEUE_MAX: usize = 256;

/// A machine's network endpoint.
#[derive(Debug)]
pub(super) struct Endpoint {
    pub(super) address: String,
    pub(super) process: Option<Process>,
}

/// Both ends of a channel. The process takes the receiver once.
#[derive(Debug)]
struct Channel<T> {
    sender: mpsc::Sender<T>,
    receiver: Option<mpsc::Receiver<T>>,
}

impl<T> Channel<T> {
    fn new(capacity: usize) -> Self {
        let (sender, receiver) = mpsc::channel(capacity);
        Self { sender, receiver: Some(receiver) }
    }
}

/// The peers that a process accepts cluster traffic from.
#[derive(Debug, Default)]
pub(super) enum Admission {
    #[default]
    Closed,
    Members(Membership),
}

impl fmt::Display for Admission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Closed => f.write_str("nobody"),
            Self::Members(membership) => {
                membership.members.iter().try_for_each(|peer| write!(f, "{peer} "))
            }
        }
    }
}

/// A process that uses the network.
#[derive(Debug)]
pub(super) struct Process {
    owner: Weak<SimProcess>,
    inboxes: BTreeMap<Class, Channel<Inbound>>,
    events: mpsc::Sender<NetEvent>,
    event_receiver: Option<mpsc::Receiver<NetEvent>>,
    request_queues: BTreeMap<GuestProtocol, Channel<GuestRequest>>,
    gossip: Channel<Gossip>,
    pub(super) admission: Admission,
    /// The known addresses of other peers.
    pub(super) known: BTreeMap<PeerId, BTreeSet<String>>,
    /// This process's end of each connection.
    connections: BTreeMap<PeerId, ConnectionEnd>,
}

/// One end of a connection.
#[derive(Debug)]
struct ConnectionEnd {
    connection: u64,
    outboxes: BTreeMap<Class, mpsc::Sender<Frame>>,
}

impl Process {
    pub(super) fn new(owner: &Arc<SimProcess>) -> Self {
        let (events, event_receiver) = mpsc::channel(EVENTS_MAX);
        Self {
            owner: Arc::downgrade(owner),
            inboxes: Class::ALL
                .into_iter()
                .map(|class| (class, Channel::new(INBOX_FRAMES_MAX)))
                .collect(),
            events,
            event_receiver: Some(event_receiver),
            request_queues: [GuestProtocol::Join, GuestProtocol::Overlay]
                .map(|protocol| (protocol, Channel::new(NON_MEMBER_QUEUE_MAX)))
                .into(),
            gossip: Channel::new(GOSSIP_QUEUE_MAX),
            admission: Admission::default(),
            known: BTreeMap::new(),
            connections: BTreeMap::new(),
        }
    }

    /// Delivers a network event to the process.
    pub(super) fn emit(&self, event: NetEvent) {
        if let Err(mpsc::error::TrySendError::Full(event)) = self.events.try_send(event)
            && let Some(owner) = self.owner.upgrade()
        {
            let peer = owner.peer();
            owner.world().fail(format!("{peer} is not consuming its network events, at {event:?}"));
        }
    }

    pub(super) fn inbox(&self, class: Class) -> Option<mpsc::Sender<Inbound>> {
        Some(self.inboxes.get(&class)?.sender.clone())
    }

    pub(super) fn take_inbox(&mut self, class: Class) -> Option<mpsc::Receiver<Inbound>> {
        self.inboxes.get_mut(&class)?.receiver.take()
    }

    pub(super) fn take_events(&mut self) -> Option<mpsc::Receiver<NetEvent>> {
        self.event_receiver.take()
    }

    pub(super) fn request_queue(
        &self,
        protocol: GuestProtocol,
    ) -> Option<mpsc::Sender<GuestRequest>> {
        Some(self.request_queues.get(&protocol)?.sender.clone())
    }

    pub(super) fn take_guests(
        &mut self,
        protocol: GuestProtocol,
    ) -> Option<mpsc::Receiver<GuestRequest>> {
        self.request_queues.get_mut(&protocol)?.receiver.take()
    }

    pub(super) fn gossip(&self) -> mpsc::Sender<Gossip> {
        self.gossip.sender.clone()
    }

    pub(super) fn take_gossip(&mut self) -> Option<mpsc::Receiver<Gossip>> {
        self.gossip.receiver.take()
    }

    /// Returns this process's cluster if it admits `peer` as a member.
    pub(super) fn admits(&self, peer: PeerId) -> Option<ClusterId> {
        match &self.admission {
            Admission::Closed => None,
            Admission::Members(membership) => {
                membership.members.contains(&peer).then_some(membership.cluster)
            }
        }
    }

    /// Returns the ID of the connection to a peer.
    pub(super) fn connection(&self, peer: PeerId) -> Option<u64> {
        Some(self.connections.get(&peer)?.connection)
    }

    /// Returns each connected peer and the id of its connection.
    pub(super) fn connected(&self) -> Vec<(PeerId, u64)> {
        self.connections.iter().map(|(peer, end)| (*peer, end.connection)).collect()
    }

    /// Records a connection. It replaces an existing one to the same peer without a second
    /// `Connected` event.
    pub(super) fn connect(&mut self, peer: PeerId, connection: u64, address: &str) {
        let end = ConnectionEnd { connection, outboxes: BTreeMap::new() };
        if self.connections.insert(peer, end).is_none() {
            self.emit(NetEvent::Connected(peer));
        }
        self.known.entry(peer).or_default().insert(address.to_owned());
        self.emit(NetEvent::Discovered { peer, addresses: vec![address.to_owned()] });
    }

    /// Closes a connection, unless a newer one has replaced it.
    pub(super) fn disconnect(&mut self, peer: PeerId, connection: u64) {
        if self.connection(peer) == Some(connection) {
            self.connections.remove(&peer);
            self.emit(NetEvent::Disconnected(peer));
        }
    }

    /// Returns the send queue for a peer and class, or `None` if there is no connection.
    pub(super) fn outbox(&mut self, to: PeerId, class: Class) -> Option<mpsc::Sender<Frame>> {
        let owner = self.owner.upgrade()?;
        let end = self.connections.get_mut(&to)?;
        let connection = end.connection;
        let outbox = end.outboxes.entry(class).or_insert_with(|| {
            let (sender, receiver) = mpsc::channel(OUTBOX_FRAMES_MAX);
            let stream = Stream { from: owner.peer(), to, class, connection };
            owner.spawn("net", carry(owner.world().clone(), stream, receiver));
            sender
        });
        Some(outbox.clone())
    }
}

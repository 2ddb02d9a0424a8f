//! The network interface: frames between cluster members, and requests, gossip and provider lookups
//! among peers of any cluster.
//!
//! The guarantees are deliberately weak. A frame may be lost, duplicated, delayed or reordered, and
//! a connection may close at any time. A frame that arrives is intact and its sender is
//! authenticated. Callers that need more must retry.
//!
//! A *guest* is a peer that is not a member of this cluster, such as a joining peer or a reader of public content.
//! The *overlay* is the network that peers of all clusters form to find and read public content.

use std::collections::BTreeSet;
use std::future::Future;
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use protocol_base::address::RelayState;
use protocol_base::wire::{Class, Frame};
use protocol_base::{ClusterId, PeerId};
use protocol_federation::catalog::ProviderKey;
use tokio::sync::{mpsc, oneshot};

/// Why a frame or request could not be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NetError {
    /// The peer is not a member, or no connection to it could be established.
    #[error("peer {peer} is not reachable")]
    Unreachable { peer: PeerId },
    /// No address produced a response from the peer that it names.
    #[error("no response from any of {addresses} addresses")]
    Unanswered { addresses: usize },
    /// This peer is shutting down.
    #[error("the network has stopped")]
    Stopped,
}

/// A received frame.
#[derive(Clone, Debug)]
pub struct Inbound {
    /// The authenticated sender.
    pub from: PeerId,
    pub frame: Frame,
}

/// A change in connectivity or addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NetEvent {
    /// A session with a member has opened.
    Connected(PeerId),
    /// The session with a member has ended.
    Disconnected(PeerId),
    /// A member is still connected, but frames in flight in one traffic class may have been lost.
    Interrupted { peer: PeerId, class: Class },
    /// Dialling a peer failed.
    Unreachable(PeerId),
    /// Addresses of a member were learned through Kademlia or identify.
    Discovered {
        peer: PeerId,
        /// Multiaddresses without a `/p2p/<id>` suffix.
        addresses: Vec<String>,
    },
    /// This peer's addresses changed. Holds the full list, without `/p2p/<id>` suffixes.
    Listening(Vec<String>),
}

/// This peer's current view of its cluster's membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// The cluster id, which is part of the stream protocol names.
    pub cluster: ClusterId,
    /// The peers that may use those protocols. The set need not include this peer.
    pub members: BTreeSet<PeerId>,
}

/// The peers of one friend, which is another cluster that an invitation has linked to this one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FriendPeers {
    pub peers: BTreeSet<PeerId>,
    /// Addresses that end in `/p2p/<id>`, best first. Those of peers outside `peers` are ignored.
    pub contacts: Vec<String>,
}

impl FriendPeers {
    #[must_use]
    pub const fn new(peers: BTreeSet<PeerId>, contacts: Vec<String>) -> Self {
        Self { peers, contacts }
    }
}

/// How this peer is connected to another. The default is a direct connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Route {
    /// The peer that relays the connection.
    pub relay: Option<PeerId>,
}

/// How peers on other networks can reach this one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reach {
    /// Whether a member or friend on another network could connect directly. `None` until one tries.
    pub direct: Option<bool>,
    /// The public address that the router forwards, or why it forwards none. `None` if UPnP is off.
    pub upnp: Option<Result<String, String>>,
    /// The members and friends' peers that accept connections for this peer.
    pub relays: Vec<PeerId>,
    /// Whether an interface has a public IPv4 address, as on a rented server.
    pub has_public_interface: bool,
    /// The relays that the `relay` setting names.
    pub named_relays: Vec<NamedRelay>,
    /// Peers that were recently reached through a relay with small limits, but not through a hole.
    pub unpunched: Vec<PeerId>,
    /// How many peers the `relay-for` setting admits.
    pub relay_clients: usize,
}

/// A relay that the `relay` setting names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedRelay {
    /// The address, which ends in `/p2p/<id>`.
    pub address: String,
    pub state: RelayState,
}

impl NamedRelay {
    #[must_use]
    pub const fn new(address: String, state: RelayState) -> Self {
        Self { address, state }
    }
}

/// The result of looking up a host name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// The name's addresses. There is at least one.
    Found(Vec<IpAddr>),
    /// A name server said that the name does not exist, or has no address.
    Missing,
    /// No name server responded, so the name may well exist.
    Failed,
}

/// A request-response protocol that is open to non-members (*guests*).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GuestProtocol {
    /// Joining with a ticket. Messages are limited by
    /// [`protocol_base::limits::JOIN_REQUEST_BYTES_MAX`] and
    /// [`protocol_base::limits::JOIN_RESPONSE_BYTES_MAX`].
    Join,
    /// Reading public content. Messages are limited by
    /// [`protocol_base::limits::OVERLAY_REQUEST_BYTES_MAX`] and
    /// [`protocol_base::limits::OVERLAY_RESPONSE_BYTES_MAX`].
    Overlay,
}

/// A gossip message that awaits validation.
#[derive(Debug)]
pub struct Gossip {
    /// The peer that forwarded it, which need not be its author.
    pub from: PeerId,
    /// The payload, of at most [`protocol_base::limits::CATALOG_HEAD_BYTES_MAX`] bytes.
    pub bytes: Bytes,
    /// Receives the validation result. Dropping it ignores the message.
    pub verdict: oneshot::Sender<GossipVerdict>,
}

/// The result of validating a gossip message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GossipVerdict {
    /// Accept the message and forward it.
    Accept,
    /// Ignore it: do not forward it, and do not penalise the sender.
    Ignore,
    /// Reject it and penalise the peer that forwarded it.
    Reject,
}

/// A request from a guest, which waits at most [`protocol_base::limits::NON_MEMBER_REQUEST_TIMEOUT`] for
/// the response.
#[derive(Debug)]
pub struct GuestRequest {
    /// The authenticated sender. Any peer can create new identities at no cost.
    pub from: PeerId,
    /// The request payload, within the protocol's size limit.
    pub payload: Bytes,
    /// Receives the response, which must fit the protocol's size limit. Dropping it refuses the
    /// request.
    pub reply: oneshot::Sender<Bytes>,
}

/// A peer's network. Clones share it.
pub trait Net: Clone + Send + Sync + 'static {
    /// Returns this peer's id.
    fn local_peer(&self) -> PeerId;

    /// Queues a frame for a member, connecting first if necessary. Success does not imply delivery.
    ///
    /// Waits while that member's queue for `class` holds [`protocol_base::limits::OUTBOX_FRAMES_MAX`]
    /// frames. Cancel-safe: a cancelled call queues nothing.
    fn send(
        &self,
        to: PeerId,
        class: Class,
        frame: Frame,
    ) -> impl Future<Output = Result<(), NetError>> + Send;

    /// Connects to a peer at these or previously known addresses, unless it is already connected.
    /// The result arrives as a [`NetEvent`].
    fn dial(&self, peer: PeerId, addresses: Vec<String>);

    /// Takes the receiver of frames in `class`. Later calls for that class return `None`.
    fn take_inbox(&self, class: Class) -> Option<mpsc::Receiver<Inbound>>;

    /// Takes the event receiver. Later calls return `None`.
    fn take_events(&self) -> Option<mpsc::Receiver<NetEvent>>;

    /// Sets the peers that may use the cluster's protocols. `None`, the initial state, admits no
    /// peer.
    ///
    /// A removed member's streams close at once and its queued frames are dropped. If it was
    /// connected, [`NetEvent::Disconnected`] follows. An added member connects when either side
    /// dials, or at once if a connection exists and it has also added this peer.
    fn set_membership(&self, membership: Option<Membership>);

    /// Sends a guest request to each addressed peer in turn until one responds. Returns that
    /// peer and its response.
    ///
    /// Each address must end in `/p2p/<peer id>`, and only that peer's response is accepted.
    /// `question` must fit the protocol's size limit, and may be delivered more than once. An open
    /// connection is used whatever the address. A peer fails once it has sent no response bytes for
    /// [`protocol_base::limits::NON_MEMBER_REQUEST_TIMEOUT`], so a response that keeps arriving may
    /// take minutes. Cancel-safe.
    ///
    /// # Errors
    /// [`NetError::Unanswered`], [`NetError::Stopped`]
    fn ask_guest(
        &self,
        protocol: GuestProtocol,
        addresses: Vec<String>,
        question: Bytes,
    ) -> impl Future<Output = Result<(PeerId, Bytes), NetError>> + Send;

    /// Takes the receiver of guest requests in `protocol`. Later calls for it return `None`.
    fn take_guests(&self, protocol: GuestProtocol) -> Option<mpsc::Receiver<GuestRequest>>;

    /// Broadcasts a message to the overlay, with no delivery guarantee or acknowledgement.
    fn gossip(&self, bytes: Bytes);

    /// Takes the receiver of gossip messages. Later calls return `None`.
    fn take_gossip(&self) -> Option<mpsc::Receiver<Gossip>>;

    /// Announces this peer as a provider of `name`, and returns whether that succeeded. Other peers
    /// keep the record for [`protocol_base::limits::PROVIDER_KEPT`]. It usually takes under a second,
    /// and at most a minute.
    fn provide(&self, name: ProviderKey) -> impl Future<Output = bool> + Send;

    /// Looks up other providers of `name`, and yields each address as it is found, in the form that
    /// [`Self::ask_guest`] takes. Ends when the lookup completes or the receiver is dropped.
    fn providers(&self, name: ProviderKey) -> mpsc::Receiver<String>;

    /// Returns the addresses of some non-member peers, most recently seen first, in the form that
    /// [`Self::ask_guest`] takes.
    fn strangers(&self) -> Vec<String>;

    /// Takes the receiver of such addresses. A peer appears when it connects, and at times while it
    /// stays connected. Later calls return `None`.
    fn take_seen_strangers(&self) -> Option<mpsc::Receiver<String>> {
        None
    }

    /// Replaces the friends. This peer stays connected to each, relays for their peers and may use
    /// them as relays. They get no access to the cluster's protocols.
    fn set_friends(&self, _friends: Vec<FriendPeers>) {}

    /// Meets the peers of a future friend through both routers, for the next 30 s. Each contact ends
    /// in `/p2p/<id>`. With `is_waiting`, the other side may not have started yet.
    fn meet(&self, _contacts: Vec<String>, _is_waiting: bool) {}

    /// Returns the best open connection to `peer`, if there is one.
    fn route_to(&self, _peer: PeerId) -> Option<Route> {
        None
    }

    /// Returns how long ago the newest open connection to `peer` was made, if that is known.
    fn connection_age(&self, _peer: PeerId) -> Option<Duration> {
        None
    }

    /// Returns how long a block now takes to arrive over this peer's own link, beside the other blocks
    /// on it. It is zero if the link is idle, or if that is not measured.
    fn block_receive_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the time since part of a large block last arrived, or the maximum if that is unknown.
    fn block_receive_idle(&self) -> Duration {
        Duration::MAX
    }

    /// Like [`Net::block_receive_time`], for the blocks that this peer sends.
    fn block_send_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the IP address of the newest direct connection to `peer`.
    fn remote_ip(&self, _peer: PeerId) -> Option<IpAddr> {
        None
    }

    /// Looks up a host name with the resolver that dials use.
    fn look_up(&self, _name: &str) -> impl Future<Output = Lookup> + Send {
        std::future::ready(Lookup::Failed)
    }

    /// Returns how other networks can reach this peer.
    fn reach(&self) -> Reach {
        Reach::default()
    }
}

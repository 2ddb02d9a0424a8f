//! A test fixture that runs a `RealNet` on loopback and holds its inboxes and events.

#![expect(clippy::disallowed_methods, reason = "driver tests use the real clock")]

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use libp2p::Swarm;
use libp2p::swarm::SwarmEvent;
use node_fakes::proxy::Proxy;
use node_runtime::env::{Inbound, Membership, Net, NetEvent};
use protocol_base::wire::{Class, Frame};
use protocol_base::{ClusterId, PeerId};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::identity::{SecretKey, generate, keypair};
use super::outboxes::PerClass;
use super::sessions::{Admission, SessionEvent, Sessions};
use super::transport::{self, TransportOptions};
use super::{NetSettings, RealNet};

/// At least ten times what any step needs, unless the machine is very busy.
const DEADLINE: Duration = Duration::from_secs(60);

/// How long a dial may take before it is repeated.
const REDIAL: Duration = Duration::from_secs(5);

pub(super) const TCP: &str = "/ip4/127.0.0.1/tcp/0";
pub(super) const QUIC: &str = "/ip4/127.0.0.1/udp/0/quic-v1";

/// Awaits `wanted`, and panics if it exceeds the deadline.
pub(super) async fn within_deadline<T>(what: &str, wanted: impl Future<Output = T>) -> T {
    timeout(DEADLINE, wanted).await.unwrap_or_else(|_| panic!("{what}: took too long"))
}

pub(super) fn cluster(number: u8) -> ClusterId {
    ClusterId::from_bytes([number; 16])
}

pub(super) fn frame(head: &str, body_bytes: usize) -> Frame {
    Frame { head: Bytes::copy_from_slice(head.as_bytes()), body: Bytes::from(vec![7; body_bytes]) }
}

pub(super) struct PeerOptions {
    pub(super) key: SecretKey,
    pub(super) cluster: u8,
    /// The initial members.
    pub(super) members: BTreeSet<PeerId>,
    pub(super) listen: String,
    pub(super) bootstrap: Vec<String>,
    pub(super) relays: Vec<String>,
    pub(super) relay_for: Vec<PeerId>,
    pub(super) stack: TransportOptions,
    pub(super) connections_max: u32,
    pub(super) memory_bytes_max: usize,
}

impl Default for PeerOptions {
    fn default() -> Self {
        Self {
            key: generate(),
            cluster: 1,
            members: BTreeSet::new(),
            listen: TCP.to_owned(),
            bootstrap: Vec::new(),
            relays: Vec::new(),
            relay_for: Vec::new(),
            stack: TransportOptions::fastest(),
            connections_max: 100,
            memory_bytes_max: usize::MAX,
        }
    }
}

pub(super) struct TestPeer {
    pub(super) net: RealNet,
    pub(super) id: PeerId,
    /// The listen address, without the peer id.
    pub(super) address: String,
    cluster: ClusterId,
    members: BTreeSet<PeerId>,
    inboxes: PerClass<mpsc::Receiver<Inbound>>,
    events: mpsc::Receiver<NetEvent>,
    /// Events received while waiting for a different one.
    seen: Vec<NetEvent>,
}

impl TestPeer {
    /// Starts a proxy to this peer, and returns it with its multiaddress.
    pub(super) async fn proxy(&self, bytes_per_second: f64) -> (Proxy, String) {
        let parts: Vec<_> = self.address.split('/').collect();
        let target = format!("{}:{}", parts[2], parts[4]);
        let proxy = Proxy::start(&target, Some(bytes_per_second)).await.unwrap();
        let address = format!("/ip4/127.0.0.1/tcp/{}", proxy.address.port());
        (proxy, address)
    }

    pub(super) async fn start(plan: PeerOptions) -> Self {
        let settings = NetSettings {
            listen: vec![plan.listen],
            bootstrap: plan.bootstrap,
            connections_max: plan.connections_max,
            memory_bytes_max: plan.memory_bytes_max,
            guest_rate: 1 << 30,
            relays: plan.relays,
            relay_for: plan.relay_for,
            ..NetSettings::new(plan.key)
        };
        let net = RealNet::start_with(&settings, plan.stack).unwrap();
        let cluster = cluster(plan.cluster);
        net.set_membership(Some(Membership { cluster, members: plan.members.clone() }));
        let inboxes = PerClass::from_fn(|class| net.take_inbox(class).unwrap());
        let events = net.take_events().unwrap();
        assert!(net.take_events().is_none() && net.take_inbox(Class::Bulk).is_none());
        let id = net.local_peer();
        let mut peer = Self {
            net,
            id,
            address: String::new(),
            cluster,
            members: plan.members,
            inboxes,
            events,
            seen: Vec::new(),
        };
        let listening = peer.event(|event| matches!(event, NetEvent::Listening(_))).await;
        let NetEvent::Listening(addresses) = listening else { unreachable!() };
        peer.address = addresses[0].clone();
        peer
    }

    /// Returns the first matching event, waiting if necessary. Other events are kept.
    pub(super) async fn event(&mut self, is_wanted: impl Fn(&NetEvent) -> bool) -> NetEvent {
        if let Some(at) = self.seen.iter().position(&is_wanted) {
            return self.seen.remove(at);
        }
        loop {
            let event =
                within_deadline("event", self.events.recv()).await.expect("the network runs");
            if is_wanted(&event) {
                return event;
            }
            self.seen.push(event);
        }
    }

    pub(super) async fn expect(&mut self, wanted: NetEvent) {
        self.event(|event| *event == wanted).await;
    }

    /// Returns the received events that no call has consumed.
    pub(super) fn other_events(&mut self) -> &[NetEvent] {
        while let Ok(event) = self.events.try_recv() {
            self.seen.push(event);
        }
        &self.seen
    }

    pub(super) async fn receive(&mut self, class: Class) -> Inbound {
        within_deadline("frame", self.inboxes.get_mut(class).recv())
            .await
            .expect("the network runs")
    }

    /// Returns the number of frames in an inbox.
    pub(super) fn waiting(&self, class: Class) -> usize {
        self.inboxes.get(class).len()
    }

    pub(super) async fn send(&self, to: PeerId, class: Class, frame: Frame) {
        within_deadline("send", self.net.send(to, class, frame)).await.unwrap();
    }

    /// Adds or removes a member.
    pub(super) fn admit(&mut self, peer: PeerId, is_member: bool) {
        if is_member {
            self.members.insert(peer);
        } else {
            self.members.remove(&peer);
        }
        let cluster = self.cluster;
        let members = self.members.clone();
        self.net.set_membership(Some(Membership { cluster, members }));
    }

    /// Returns the listen address with the peer id.
    pub(super) fn named_address(&self) -> String {
        format!("{}/p2p/{}", self.address, self.id)
    }

    /// Makes both peers members, connects them and waits until both report the connection.
    pub(super) async fn connect_as_member(&mut self, other: &mut Self) {
        self.admit(other.id, true);
        other.admit(self.id, true);
        // A dial is a single attempt, and `other` refuses it if it has yet to apply the membership.
        let connect = async {
            loop {
                self.net.dial(other.id, vec![other.address.clone()]);
                if timeout(REDIAL, self.expect(NetEvent::Connected(other.id))).await.is_ok() {
                    break;
                }
            }
        };
        within_deadline("the connection", connect).await;
        other.expect(NetEvent::Connected(self.id)).await;
    }
}

/// Waits until both peers have `count` block sockets.
pub(super) async fn both_have_sockets(a: &TestPeer, b: &TestPeer, count: i64) {
    within_deadline("block sockets", async {
        while [a, b].iter().any(|peer| peer.net.metrics().block_sockets.get() != count) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    })
    .await;
}

/// Returns a swarm that runs only `Sessions` and admits `other`, so that a test can use its streams
/// directly. It never dials a second connection.
pub(super) fn bare_member(other: PeerId) -> Swarm<Sessions> {
    let key = keypair(&generate());
    let config =
        libp2p::swarm::Config::with_tokio_executor().with_idle_connection_timeout(DEADLINE);
    let mut sessions = Sessions::new(key.public().to_peer_id(), 0);
    let membership = Membership { cluster: cluster(1), members: BTreeSet::from([other]) };
    assert!(sessions.admit(Admission::of(Some(membership))).is_empty());
    let transport = transport::build(&key, TransportOptions::fastest(), None).unwrap();
    Swarm::new(transport, sessions, key.public().to_peer_id(), config)
}

/// Returns the next session event of a [`bare_member`].
pub(super) async fn session_event(swarm: &mut Swarm<Sessions>) -> SessionEvent {
    let event = async {
        loop {
            if let SwarmEvent::Behaviour(event) = swarm.select_next_some().await {
                return event;
            }
        }
    };
    within_deadline("event of a session", event).await
}

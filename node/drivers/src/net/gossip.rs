//! Broadcasts catalog heads across the overlay with gossipsub.
//!
//! The *overlay* is the network that peers of all clusters form to find and read public content.
//! Every peer subscribes to one topic, and keeps a few of its connected peers as its *mesh*. At each
//! heartbeat it grafts or prunes peers to keep the mesh within the bounds in [`GOSSIP_CONFIG`].
//!
//! A publisher sends its message to all connected subscribers, and each of them forwards it to its
//! own mesh. A message is identified by its hash, so duplicates are dropped. For a few heartbeats a
//! peer also advertises the id to some peers outside its mesh (`IHAVE`), which request the message
//! if they lack it (`IWANT`). After that, gossip does not deliver it to a peer that missed it.
//!
//! Messages are a few KiB at most and carry their own signature, but this module does not parse
//! them. [`GossipValidator`] passes each one to the catalog registry, and gossipsub holds it until
//! the verdict arrives:
//!
//! - *Accept* forwards the message. The peer that delivered it first gains a little score.
//! - *Ignore* drops it without a penalty. That is also the verdict when validation is overloaded.
//! - *Reject* drops it and lowers the score of the peer that forwarded it.
//!
//! The mesh prefers peers with high scores. A peer with several recent rejections is *graylisted*:
//! its messages are ignored, and the swarm task disconnects it unless it is a member.
//!
//! Members' heartbeats do not use gossipsub; see [`protocol_base::membership`].

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use libp2p::core::ConnectedPoint;
use libp2p::gossipsub::{
    self, ConfigBuilder, IdentTopic, IdentityTransform, MaxCountSubscriptionFilter,
    MessageAcceptance, MessageAuthenticity, MessageId, PeerScoreParams, PeerScoreThresholds,
    PublishError, TopicScoreParams, ValidationMode, WhitelistSubscriptionFilter,
};
use libp2p::swarm::behaviour::ConnectionEstablished;
use libp2p::swarm::{ConnectionId, FromSwarm, NetworkBehaviour as _};
use libp2p::{Multiaddr, PeerId};
use node_runtime::env::{GOSSIP_CONFIG, Gossip, GossipConfig, GossipVerdict};
use protocol_base::limits::CATALOG_HEAD_BYTES_MAX;
use protocol_base::{Cid, Codec};
use tokio::sync::{mpsc, oneshot};
use tracing::debug;

use super::identity::peer_from_libp2p;
use super::members::MemberSet;
use super::settings::StartError;

const TOPIC: &str = "shoal/catalogs/1";

/// Allowance for gossipsub's framing around a message.
const FRAME_BYTES: usize = 1 << 10;

/// Size limit of one gossipsub RPC, which may bundle several messages. The library closes a stream
/// that exceeds it. This is its default.
const RPC_BYTES_MAX: usize = 64 << 10;

/// Messages awaiting validation, which takes about 60 µs each. Further messages are ignored.
const WAITING_MAX: usize = 256;

/// Length of the send queue to one peer. The library bounds it in messages, not bytes.
const QUEUE_MAX: usize = 256;

/// How long a message id is kept for deduplication. It exceeds any path's delay through the mesh.
const DUPLICATE_CACHE_TIME: Duration = Duration::from_secs(120);

/// Score penalty for invalid messages, multiplied by the square of their count.
const INVALID_MESSAGE_WEIGHT: f64 = -10.0;
/// Time for the penalty of one invalid message to decay.
const INVALID_MESSAGE_DECAY: Duration = Duration::from_secs(1800);
/// How long a disconnected peer's score is kept, at about 400 bytes each. New identities are free,
/// so keeping scores longer would only help an attacker exhaust memory.
const SCORE_RETENTION: Duration = Duration::from_secs(300);
/// Peers below this score are ignored. Seven invalid messages reach it.
const GRAYLIST_THRESHOLD: f64 = -400.0;

pub(super) type Behaviour = gossipsub::Behaviour<IdentityTransform, OneTopic>;

/// Rejects subscriptions to other topics, because the library stores every subscription.
type OneTopic = MaxCountSubscriptionFilter<WhitelistSubscriptionFilter>;

/// Returns the gossipsub parameters of this build.
///
/// # Errors
/// [`StartError::Setup`] if libp2p rejects them.
pub fn gossip_config() -> Result<GossipConfig, StartError> {
    config().map(|_| GOSSIP_CONFIG)
}

fn setup(why: String) -> StartError {
    StartError::Setup { source: why.into() }
}

fn config() -> Result<gossipsub::Config, StartError> {
    ConfigBuilder::default()
        .protocol_id_prefix("/shoal/gossip")
        // Messages carry their own signature, and the publishing peer need not be revealed.
        .validation_mode(ValidationMode::Anonymous)
        .validate_messages()
        .message_id_fn(|message| {
            MessageId::from(Cid::of(Codec::Raw, &message.data).digest().to_vec())
        })
        .max_transmit_size(RPC_BYTES_MAX)
        .max_transmit_size_for_topic(
            CATALOG_HEAD_BYTES_MAX + FRAME_BYTES,
            IdentTopic::new(TOPIC).hash(),
        )
        .connection_handler_queue_len(QUEUE_MAX)
        .duplicate_cache_time(DUPLICATE_CACHE_TIME)
        .mesh_n(GOSSIP_CONFIG.mesh_n)
        .mesh_n_low(GOSSIP_CONFIG.mesh_n_low)
        .mesh_n_high(GOSSIP_CONFIG.mesh_n_high)
        .mesh_outbound_min(GOSSIP_CONFIG.mesh_outbound_min)
        .retain_scores(GOSSIP_CONFIG.retain_scores)
        .prune_backoff(GOSSIP_CONFIG.prune_backoff)
        .heartbeat_interval(GOSSIP_CONFIG.heartbeat_interval)
        .history_length(GOSSIP_CONFIG.history_length)
        .history_gossip(GOSSIP_CONFIG.history_gossip)
        .gossip_lazy(GOSSIP_CONFIG.gossip_lazy)
        .gossip_factor(GOSSIP_CONFIG.gossip_factor)
        .iwant_followup_time(GOSSIP_CONFIG.iwant_followup_time)
        .flood_publish(GOSSIP_CONFIG.flood_publish)
        .opportunistic_graft_ticks(GOSSIP_CONFIG.opportunistic_graft_ticks)
        .opportunistic_graft_peers(GOSSIP_CONFIG.opportunistic_graft_peers)
        .build()
        .map_err(|error| setup(error.to_string()))
}

/// Returns a gossipsub behaviour that is subscribed to the topic.
///
/// # Errors
/// [`StartError::Setup`]
pub(super) fn behaviour() -> Result<Behaviour, StartError> {
    let topic = IdentTopic::new(TOPIC);
    let filter = MaxCountSubscriptionFilter {
        filter: WhitelistSubscriptionFilter(HashSet::from([topic.hash()])),
        max_subscribed_topics: 1,
        max_subscriptions_per_request: 4,
    };
    let mut behaviour: Behaviour = gossipsub::Behaviour::new_with_subscription_filter(
        MessageAuthenticity::Anonymous,
        config()?,
        filter,
    )
    .map_err(|why| setup(why.to_owned()))?;
    let (params, thresholds) = scores(&topic);
    behaviour.with_peer_score(params, thresholds).map_err(setup)?;
    behaviour.subscribe(&topic).map_err(|error| setup(error.to_string()))?;
    Ok(behaviour)
}

/// Returns the scoring rules: a large penalty for invalid messages and a small reward for first
/// deliveries.
fn scores(topic: &IdentTopic) -> (PeerScoreParams, PeerScoreThresholds) {
    let topic_params = TopicScoreParams {
        topic_weight: 1.0,
        time_in_mesh_weight: 0.0,
        first_message_deliveries_weight: GOSSIP_CONFIG.first_message_deliveries_weight,
        first_message_deliveries_cap: 100.0,
        first_message_deliveries_decay: GOSSIP_CONFIG.first_message_deliveries_decay,
        // Heads are rare, so a quiet peer is not penalised.
        mesh_message_deliveries_weight: 0.0,
        mesh_failure_penalty_weight: 0.0,
        invalid_message_deliveries_weight: INVALID_MESSAGE_WEIGHT,
        invalid_message_deliveries_decay: gossipsub::score_parameter_decay(INVALID_MESSAGE_DECAY),
        ..TopicScoreParams::default()
    };
    let params = PeerScoreParams {
        topics: HashMap::from([(topic.hash(), topic_params)]),
        topic_score_cap: 10.0,
        // Peers in one office or on one machine share an IP address.
        ip_colocation_factor_weight: 0.0,
        retain_score: SCORE_RETENTION,
        ..PeerScoreParams::default()
    };
    // Three invalid messages stop gossip with a peer, and seven graylist it.
    let thresholds = PeerScoreThresholds {
        gossip_threshold: -80.0,
        publish_threshold: -160.0,
        graylist_threshold: GRAYLIST_THRESHOLD,
        accept_px_threshold: 100.0,
        opportunistic_graft_threshold: GOSSIP_CONFIG.opportunistic_graft_threshold,
    };
    (params, thresholds)
}

/// Passes received messages to the validating service and collects its verdicts.
pub(super) struct GossipValidator {
    service: mpsc::Sender<Gossip>,
    waiting: FuturesUnordered<BoxFuture<'static, (PeerId, MessageId, MessageAcceptance)>>,
}

impl GossipValidator {
    pub(super) fn new(service: mpsc::Sender<Gossip>) -> Self {
        Self { service, waiting: FuturesUnordered::new() }
    }

    /// Submits a received message for validation, or ignores it if the queue is full.
    pub(super) fn on_event(&mut self, behaviour: &mut Behaviour, event: gossipsub::Event) {
        let gossipsub::Event::Message { propagation_source, message_id, message } = event else {
            return;
        };
        let (verdict, validated) = oneshot::channel();
        let is_taken = self.waiting.len() < WAITING_MAX
            && peer_from_libp2p(&propagation_source).is_some_and(|from| {
                let gossip = Gossip { from, bytes: Bytes::from(message.data), verdict };
                self.service.try_send(gossip).is_ok()
            });
        if !is_taken {
            report(behaviour, (propagation_source, message_id, MessageAcceptance::Ignore));
            return;
        }
        self.waiting.push(Box::pin(async move {
            let acceptance = match validated.await {
                Ok(GossipVerdict::Accept) => MessageAcceptance::Accept,
                Ok(GossipVerdict::Reject) => MessageAcceptance::Reject,
                Ok(GossipVerdict::Ignore) | Err(_) => MessageAcceptance::Ignore,
            };
            (propagation_source, message_id, acceptance)
        }));
    }

    pub(super) fn has_pending(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Waits for the next verdict. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<(PeerId, MessageId, MessageAcceptance)> {
        self.waiting.next().await
    }
}

/// Reports a verdict to gossipsub, which forwards or drops the message.
pub(super) fn report(
    behaviour: &mut Behaviour,
    (from, id, acceptance): (PeerId, MessageId, MessageAcceptance),
) {
    let _was_remembered = behaviour.report_message_validation_result(&id, &from, acceptance);
}

/// Returns whether a peer's score is too low to accept its messages. Scores survive a reconnect.
pub(super) fn is_graylisted(behaviour: &Behaviour, peer: &PeerId) -> bool {
    behaviour.peer_score(peer).is_some_and(|score| score < GRAYLIST_THRESHOLD)
}

/// Returns the connected non-members that are graylisted.
pub(super) fn graylisted(behaviour: &Behaviour, members: &MemberSet) -> Vec<PeerId> {
    let connected = behaviour.all_peers().map(|(peer, _)| *peer);
    connected.filter(|peer| !members.contains(peer) && is_graylisted(behaviour, peer)).collect()
}

/// Sends this peer's subscription again, after one of several connections to a peer opened or closed.
///
/// The library sends it only for the first connection. A peer that reconnects before its dead
/// connection has closed here would never get it, and so would send no gossip. All connections
/// share one queue, so the dead one can also swallow a repetition.
pub(super) fn repeat_subscription(
    behaviour: &mut Behaviour,
    peer_id: PeerId,
    connection_id: ConnectionId,
) {
    // Without an IP address, the event leaves the peer's score as it is.
    let endpoint = &ConnectedPoint::Listener {
        local_addr: Multiaddr::empty(),
        send_back_addr: Multiaddr::empty(),
    };
    behaviour.on_swarm_event(FromSwarm::ConnectionEstablished(ConnectionEstablished {
        peer_id,
        connection_id,
        endpoint,
        failed_addresses: &[],
        other_established: 0,
    }));
}

pub(super) fn publish(behaviour: &mut Behaviour, bytes: &Bytes) {
    match behaviour.publish(IdentTopic::new(TOPIC), bytes.to_vec()) {
        Ok(_) | Err(PublishError::Duplicate) => {}
        // The head is published again later, and peers can also pull it.
        Err(err) => debug!(%err, "cannot publish gossip message"),
    }
}

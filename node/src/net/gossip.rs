//! What is told to everybody in the overlay, by gossipsub: one topic, messages of at most some KiB that say by themselves whose
//! they are.
//!
//! Equal bytes are one message, whoever sends them. Nothing is passed on before it was looked at; whoever sends what cannot be true
//! is soon not listened to any more. Owns what waits for its verdict. Never: looks into a message.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use libp2p::PeerId;
use libp2p::gossipsub::{
    self, ConfigBuilder, IdentTopic, IdentityTransform, MaxCountSubscriptionFilter,
    MessageAcceptance, MessageAuthenticity, MessageId, PeerScoreParams, PeerScoreThresholds,
    PublishError, TopicScoreParams, ValidationMode, WhitelistSubscriptionFilter,
};
use protocol::limits::CATALOG_HEAD_BYTES_MAX;
use protocol::{Cid, Codec};
use tokio::sync::{mpsc, oneshot};
use tracing::debug;

use super::identity::peer_from_libp2p;
use super::settings::StartError;
use crate::env::{Gossip, Verdict};

/// The one topic.
const TOPIC: &str = "shoal/catalogs/1";

/// Bytes around a message.
const FRAME_BYTES: usize = 1 << 10;

/// Bytes that may arrive together: the library counts all of them as one message, and ends a stream that has more. Its own value.
const ARRIVED_MAX: usize = 64 << 10;

/// Messages that wait for their verdict: some 60 µs each. More are not looked at.
const WAITING_MAX: usize = 256;

/// Messages on their way to one peer: the library counts them, not their bytes.
const QUEUE_MAX: usize = 256;

/// How long a message is remembered, so that it is one: longer than any way through the mesh.
const REMEMBERED: Duration = Duration::from_secs(120);

/// What a message that cannot be true costs whoever sent it: the square of their number, times this.
const BLAME: f64 = -10.0;
/// How long until one such message is forgiven.
const BLAME_TIME: Duration = Duration::from_secs(1800);
/// How long a peer that has gone is remembered, some 400 bytes each: another name costs it nothing, so that longer would serve
/// only whoever wants this peer to run out of memory.
const BLAME_KEPT: Duration = Duration::from_secs(300);
/// Below this nobody listens to a peer: seven such messages.
const UNHEARD: f64 = -400.0;

/// What gossip is as libp2p drives it.
pub(super) type Behaviour = gossipsub::Behaviour<IdentityTransform, OneTopic>;

/// Nobody subscribes to anything else: what they subscribe to is remembered.
type OneTopic = MaxCountSubscriptionFilter<WhitelistSubscriptionFilter>;

/// How what is told goes from peer to peer: the settings of the library, for whoever wants to know what they come to among
/// thousands.
#[derive(Clone, Copy, Debug)]
pub struct GossipHabits {
    /// Peers that each passes everything on to: wanted, least, and most.
    pub mesh: usize,
    /// See [`Self::mesh`].
    pub mesh_min: usize,
    /// See [`Self::mesh`].
    pub mesh_max: usize,
    /// How many of them it dialled itself, at least.
    pub mesh_dialled_min: usize,
    /// How many of the best stay when there are too many.
    pub mesh_best: usize,
    /// How long two that parted leave each other alone.
    pub parted: Duration,
    /// Time between two looks at the mesh.
    pub beat: Duration,
    /// For how many of them a message is there for whoever asks, and others are told that it is.
    pub kept_beats: usize,
    /// See [`Self::kept_beats`].
    pub told_beats: usize,
    /// How many others are told so each time: at least so many, and this share of them.
    pub told: usize,
    /// See [`Self::told`].
    pub told_share: f64,
    /// How long until a message that was asked for may be asked for again.
    pub patience: Duration,
    /// Whether who has something to tell tells everybody it is connected to.
    pub tells_all: bool,
    /// After how many looks better peers are taken in, how many, and below which score of the middle one of the mesh.
    pub better_beats: u64,
    /// See [`Self::better_beats`].
    pub better: usize,
    /// See [`Self::better_beats`].
    pub better_below: f64,
    /// What it counts to be the first with a message, and what is left of that a second later.
    pub first: f64,
    /// See [`Self::first`].
    pub first_decay: f64,
}

/// Returns the habits of this build.
///
/// # Errors
/// [`StartError::Setup`]
pub fn gossip_habits() -> Result<GossipHabits, StartError> {
    let config = config()?;
    let (params, thresholds) = scores(&IdentTopic::new(TOPIC));
    let of_topic = params.topics.into_values().next().unwrap_or_default();
    Ok(GossipHabits {
        mesh: config.mesh_n(),
        mesh_min: config.mesh_n_low(),
        mesh_max: config.mesh_n_high(),
        mesh_dialled_min: config.mesh_outbound_min(),
        mesh_best: config.retain_scores(),
        parted: config.prune_backoff(),
        beat: config.heartbeat_interval(),
        kept_beats: config.history_length(),
        told_beats: config.history_gossip(),
        told: config.gossip_lazy(),
        told_share: config.gossip_factor(),
        patience: config.iwant_followup_time(),
        tells_all: config.flood_publish(),
        better_beats: config.opportunistic_graft_ticks(),
        better: config.opportunistic_graft_peers(),
        better_below: thresholds.opportunistic_graft_threshold,
        first: of_topic.first_message_deliveries_weight,
        first_decay: of_topic.first_message_deliveries_decay,
    })
}

fn setup(why: String) -> StartError {
    StartError::Setup { source: why.into() }
}

fn config() -> Result<gossipsub::Config, StartError> {
    ConfigBuilder::default()
        .protocol_id_prefix("/shoal/gossip")
        // Messages say whose they are; who sent them first is nobody's business.
        .validation_mode(ValidationMode::Anonymous)
        .validate_messages()
        .message_id_fn(|message| {
            MessageId::from(Cid::of(Codec::Raw, &message.data).digest().to_vec())
        })
        .max_transmit_size(ARRIVED_MAX)
        .max_transmit_size_for_topic(
            CATALOG_HEAD_BYTES_MAX + FRAME_BYTES,
            IdentTopic::new(TOPIC).hash(),
        )
        .connection_handler_queue_len(QUEUE_MAX)
        .duplicate_cache_time(REMEMBERED)
        // Six others are told what is there. A quarter of all, as the library has it, costs a peer of many connections more than
        // the heads themselves.
        .gossip_factor(0.0)
        .build()
        .map_err(|error| setup(error.to_string()))
}

/// Returns the behaviour, which has subscribed.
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

/// Returns how peers are judged: by what they send that cannot be true, and a little by what they were the first to send.
fn scores(topic: &IdentTopic) -> (PeerScoreParams, PeerScoreThresholds) {
    let of_topic = TopicScoreParams {
        topic_weight: 1.0,
        time_in_mesh_weight: 0.0,
        first_message_deliveries_weight: 0.1,
        first_message_deliveries_cap: 100.0,
        first_message_deliveries_decay: 0.99,
        // Heads are rare: to have sent few is no fault.
        mesh_message_deliveries_weight: 0.0,
        mesh_failure_penalty_weight: 0.0,
        invalid_message_deliveries_weight: BLAME,
        invalid_message_deliveries_decay: gossipsub::score_parameter_decay(BLAME_TIME),
        ..TopicScoreParams::default()
    };
    let params = PeerScoreParams {
        topics: HashMap::from([(topic.hash(), of_topic)]),
        topic_score_cap: 10.0,
        // Many peers of one office or one machine have one address.
        ip_colocation_factor_weight: 0.0,
        retain_score: BLAME_KEPT,
        ..PeerScoreParams::default()
    };
    // Three of them, and nobody gossips with it; seven, and nobody listens to it.
    let thresholds = PeerScoreThresholds {
        gossip_threshold: -80.0,
        publish_threshold: -160.0,
        graylist_threshold: UNHEARD,
        accept_px_threshold: 100.0,
        opportunistic_graft_threshold: 1.0,
    };
    (params, thresholds)
}

/// Messages that wait for their verdict.
pub(super) struct Gossips {
    service: mpsc::Sender<Gossip>,
    waiting: FuturesUnordered<BoxFuture<'static, (PeerId, MessageId, MessageAcceptance)>>,
}

impl Gossips {
    /// Returns what hands messages to `service`.
    pub(super) fn new(service: mpsc::Sender<Gossip>) -> Self {
        Self { service, waiting: FuturesUnordered::new() }
    }

    /// Takes a message, to be looked at, or says what becomes of it at once.
    pub(super) fn on_event(&mut self, behaviour: &mut Behaviour, event: gossipsub::Event) {
        let gossipsub::Event::Message { propagation_source, message_id, message } = event else {
            return;
        };
        let (verdict, judged) = oneshot::channel();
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
            let acceptance = match judged.await {
                Ok(Verdict::Pass) => MessageAcceptance::Accept,
                Ok(Verdict::Blame) => MessageAcceptance::Reject,
                Ok(Verdict::Keep) | Err(_) => MessageAcceptance::Ignore,
            };
            (propagation_source, message_id, acceptance)
        }));
    }

    /// Returns whether something waits.
    pub(super) fn are_due(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Returns the next verdict, when there is one. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<(PeerId, MessageId, MessageAcceptance)> {
        self.waiting.next().await
    }
}

/// Tells the mesh what becomes of a message.
pub(super) fn report(
    behaviour: &mut Behaviour,
    (from, id, acceptance): (PeerId, MessageId, MessageAcceptance),
) {
    let _was_remembered = behaviour.report_message_validation_result(&id, &from, acceptance);
}

/// Says whether nobody here listens to a peer any more, for what it told. That is remembered while it is away.
pub(super) fn is_unheard(behaviour: &Behaviour, peer: &PeerId) -> bool {
    behaviour.peer_score(peer).is_some_and(|score| score < UNHEARD)
}

/// Returns the peers that are connected and not listened to any more.
pub(super) fn unheard(behaviour: &Behaviour) -> Vec<PeerId> {
    let connected = behaviour.all_peers().map(|(peer, _)| *peer);
    connected.filter(|peer| is_unheard(behaviour, peer)).collect()
}

/// Tells everybody.
pub(super) fn publish(behaviour: &mut Behaviour, bytes: &Bytes) {
    match behaviour.publish(IdentTopic::new(TOPIC), bytes.to_vec()) {
        Ok(_) | Err(PublishError::Duplicate) => {}
        // It is told again, and can be asked for.
        Err(err) => debug!(%err, "cannot publish gossip message"),
    }
}

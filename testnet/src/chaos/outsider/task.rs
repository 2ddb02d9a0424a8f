//! The task that owns the test peer's swarm and executes its commands.
#![expect(clippy::wildcard_enum_match_arm, reason = "tests ignore most libp2p events")]

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::Transport;
use libp2p::core::upgrade::Version;
use libp2p::gossipsub::{self, IdentTopic, MessageAuthenticity, MessageId, ValidationMode};
use libp2p::identity::Keypair;
use libp2p::kad::store::MemoryStore;
use libp2p::request_response::{self, OutboundRequestId, ProtocolSupport};
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::swarm::{NetworkBehaviour, SwarmEvent};
use libp2p::{Multiaddr, PeerId, StreamProtocol, Swarm, identify, kad, noise, tcp, yamux};
use parking_lot::Mutex;
use protocol_base::{Cid, Codec};
use tokio::sync::{mpsc, oneshot};

use super::super::wait::{Stopwatch, TIMEOUT};
use super::codec::{Frames, RawResponse};
use super::record::{Record, Recorded};
use super::{Handler, Seen};

/// The protocol and topic names that daemons use.
const KAD: StreamProtocol = StreamProtocol::new("/shoal/kad/1.0.0");
const OVERLAY: StreamProtocol = StreamProtocol::new("/shoal/overlay/1");
const IDENTIFY: &str = "/shoal/id/1";
const GOSSIP: &str = "/shoal/gossip";
const TOPIC: &str = "shoal/catalogs/1";

/// Send queue per peer: one second of a flood.
const QUEUE_MAX: usize = 10_000;

/// Larger than any message that a daemon accepts.
const MESSAGE_BYTES_MAX: usize = 64 << 10;

/// A command from the test.
pub(super) enum Command {
    Dial { peer: PeerId, address: Multiaddr, done: oneshot::Sender<()> },
    Request { peer: PeerId, request: Bytes, reply: Reply },
    Publish { messages: Vec<Bytes>, done: oneshot::Sender<usize> },
    Providers { key: Vec<u8>, done: oneshot::Sender<usize> },
}

/// Receives the response and its latency.
type Reply = oneshot::Sender<(Option<Bytes>, Duration)>;

/// The protocols of the overlay.
#[derive(NetworkBehaviour)]
struct Protocols {
    identify: identify::Behaviour,
    kad: kad::Behaviour<MemoryStore>,
    gossip: gossipsub::Behaviour,
    overlay: request_response::Behaviour<Frames>,
}

pub(super) struct Task {
    swarm: Swarm<Protocols>,
    handler: Handler,
    seen: Arc<Mutex<Seen>>,
    asked: HashMap<OutboundRequestId, (Stopwatch, Reply)>,
    looked_up: HashMap<kad::QueryId, (usize, oneshot::Sender<usize>)>,
}

fn gossip() -> anyhow::Result<gossipsub::Behaviour> {
    let config = gossipsub::ConfigBuilder::default()
        .protocol_id_prefix(GOSSIP)
        .validation_mode(ValidationMode::Anonymous)
        // Never forward received messages, so that each test peer sends only its own.
        .validate_messages()
        // Use the daemons' message IDs, or they would be offered messages that no peer has.
        .message_id_fn(|message| {
            MessageId::from(Cid::of(Codec::Raw, &message.data).digest().to_vec())
        })
        .max_transmit_size(MESSAGE_BYTES_MAX)
        .connection_handler_queue_len(QUEUE_MAX)
        .build()?;
    let made = gossipsub::Behaviour::new(MessageAuthenticity::Anonymous, config);
    let mut made = made.map_err(anyhow::Error::msg)?;
    made.subscribe(&IdentTopic::new(TOPIC))?;
    Ok(made)
}

impl Task {
    pub(super) fn new(
        key: &Keypair,
        handler: Handler,
        record: Option<Record>,
        seen: Arc<Mutex<Seen>>,
    ) -> anyhow::Result<Self> {
        let local = key.public().to_peer_id();
        let transport = tcp::tokio::Transport::new(tcp::Config::default().nodelay(true))
            .upgrade(Version::V1Lazy)
            .authenticate(noise::Config::new(key)?)
            .multiplex(yamux::Config::default())
            .map(move |(peer, muxer), _| {
                let muxer = StreamMuxerBox::new(muxer);
                match &record {
                    Some(record) => {
                        (peer, StreamMuxerBox::new(Recorded::new(muxer, record.clone())))
                    }
                    None => (peer, muxer),
                }
            })
            .boxed();
        let mut kad =
            kad::Behaviour::with_config(local, MemoryStore::new(local), kad::Config::new(KAD));
        kad.set_mode(Some(kad::Mode::Server));
        let protocols = Protocols {
            identify: identify::Behaviour::new(identify::Config::new(
                IDENTIFY.to_owned(),
                key.public(),
            )),
            kad,
            gossip: gossip()?,
            overlay: request_response::Behaviour::with_codec(
                Frames,
                [(OVERLAY, ProtocolSupport::Full)],
                request_response::Config::default().with_request_timeout(TIMEOUT),
            ),
        };
        let config =
            libp2p::swarm::Config::with_tokio_executor().with_idle_connection_timeout(TIMEOUT);
        let mut swarm = Swarm::new(transport, protocols, local, config);
        swarm.listen_on("/ip4/127.0.0.1/tcp/0".parse()?)?;
        Ok(Self { swarm, handler, seen, asked: HashMap::new(), looked_up: HashMap::new() })
    }

    /// Runs until the command channel closes. Reports the listen address on `listening`.
    pub(super) async fn run(
        mut self,
        mut commands: mpsc::Receiver<Command>,
        listening: oneshot::Sender<Multiaddr>,
    ) {
        let mut listening = Some(listening);
        loop {
            tokio::select! {
                biased; // swarm events first, so that a flood of commands cannot starve responses
                event = self.swarm.select_next_some() => match event {
                    SwarmEvent::NewListenAddr { address, .. } => {
                        if let Some(listening) = listening.take() {
                            respond(listening, address);
                        }
                    }
                    SwarmEvent::Behaviour(event) => self.on_behaviour(event),
                    SwarmEvent::ConnectionEstablished { peer_id, .. } => {
                        self.seen.lock().connected.insert(peer_id);
                    }
                    SwarmEvent::ConnectionClosed { peer_id, num_established: 0, .. } => {
                        let mut seen = self.seen.lock();
                        seen.connected.remove(&peer_id);
                        seen.listeners.remove(&peer_id);
                        *seen.closed.entry(peer_id).or_default() += 1;
                    }
                    _ => {}
                },
                command = commands.recv() => match command {
                    Some(command) => self.on_command(command),
                    None => return,
                },
            }
        }
    }

    fn on_command(&mut self, command: Command) {
        let protocols = self.swarm.behaviour_mut();
        match command {
            Command::Dial { peer, address, done } => {
                let options = DialOpts::peer_id(peer).addresses(vec![address]).build();
                // This fails if the peer is already connected or being dialled.
                drop(self.swarm.dial(options));
                respond(done, ());
            }
            Command::Request { peer, request, reply } => {
                let id = protocols.overlay.send_request(&peer, request);
                self.asked.insert(id, (Stopwatch::start(), reply));
            }
            Command::Publish { messages, done } => {
                let publish =
                    |message: Bytes| protocols.gossip.publish(IdentTopic::new(TOPIC), message);
                respond(done, messages.into_iter().map(publish).filter(Result::is_ok).count());
            }
            Command::Providers { key, done } => {
                let query = protocols.kad.get_providers(key.into());
                self.looked_up.insert(query, (0, done));
            }
        }
    }

    fn on_behaviour(&mut self, event: ProtocolsEvent) {
        match event {
            ProtocolsEvent::Identify(identify::Event::Received { peer_id, info, .. }) => {
                for address in info.listen_addrs {
                    self.swarm.behaviour_mut().kad.add_address(&peer_id, address);
                }
            }
            ProtocolsEvent::Gossip(gossipsub::Event::Subscribed { peer_id, .. }) => {
                self.seen.lock().listeners.insert(peer_id);
            }
            ProtocolsEvent::Gossip(gossipsub::Event::Message { message, .. }) => {
                self.seen.lock().gossip.push(message.data.into());
            }
            ProtocolsEvent::Kad(kad::Event::OutboundQueryProgressed {
                id, result, step, ..
            }) => {
                self.on_lookup(id, result, step.last);
            }
            ProtocolsEvent::Overlay(event) => self.on_overlay(event),
            _ => {}
        }
    }

    fn on_lookup(&mut self, id: kad::QueryId, result: kad::QueryResult, is_last: bool) {
        let Some((count, _)) = self.looked_up.get_mut(&id) else { return };
        if let kad::QueryResult::GetProviders(Ok(kad::GetProvidersOk::FoundProviders {
            providers,
            ..
        })) = result
        {
            *count += providers.len();
        }
        if is_last && let Some((count, done)) = self.looked_up.remove(&id) {
            respond(done, count);
        }
    }

    fn on_overlay(&mut self, event: request_response::Event<Bytes, RawResponse>) {
        use request_response::{Event, Message};
        match event {
            Event::Message { message: Message::Request { request, channel, .. }, .. } => {
                match (self.handler)(&request) {
                    // Dropping the channel closes the stream.
                    RawResponse::Nothing => drop(channel),
                    given => drop(self.swarm.behaviour_mut().overlay.send_response(channel, given)),
                }
            }
            Event::Message { message: Message::Response { request_id, response }, .. } => {
                let bytes = match response {
                    RawResponse::Bytes(bytes) => Some(bytes),
                    RawResponse::Unfinished | RawResponse::Endless | RawResponse::Nothing => None,
                };
                self.answered(request_id, bytes);
            }
            Event::OutboundFailure { request_id, .. } => self.answered(request_id, None),
            Event::InboundFailure { .. } | Event::ResponseSent { .. } => {}
        }
    }

    fn answered(&mut self, id: OutboundRequestId, answer: Option<Bytes>) {
        if let Some((watch, reply)) = self.asked.remove(&id) {
            respond(reply, (answer, watch.elapsed()));
        }
    }
}

/// Replies to a command, ignoring a dropped receiver.
fn respond<T>(reply: oneshot::Sender<T>, what: T) {
    let _has_gone = reply.send(what).is_err();
}

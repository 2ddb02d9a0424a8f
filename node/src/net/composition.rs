//! The protocols a peer speaks, put together.
//!
//! Never: reacts to what they report; the swarm's task does.

use std::time::Duration;

use libp2p::identity::Keypair;
use libp2p::swarm::NetworkBehaviour;
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::{PeerId, StreamProtocol, autonat, dcutr, identify, kad, mdns, ping, relay};
use protocol::limits::PROVIDER_KEPT;

use super::connection_limits::ConnectionLimits;
use super::gossip;
use super::guests::{Guests, Limits, guests};
use super::members::MemberSet;
use super::nat::{self, MembersOnly};
use super::records::Records;
use super::sessions::Sessions;
use super::settings::{NetSettings, StartError};
use crate::env::GuestProtocol;

/// Kademlia's protocol: our own, so that the public IPFS network and we leave each other alone.
pub(super) const KAD_PROTOCOL: StreamProtocol = StreamProtocol::new("/shoal/kad/1.0.0");

/// Identify's protocol version: what a peer says it is.
const IDENTIFY_PROTOCOL: &str = "/shoal/id/1";

/// libp2p reports only the second failure in a row, so a dead connection is detected after about
/// twice the sum of these.
const PING_INTERVAL: Duration = Duration::from_secs(5);
const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// How long Kademlia looks for peers before it settles for what it found. Where a quarter of those it knows are gone, silent ones hold all
/// places for a while: simulated, only 70 to 92 % of the queries ended within 10 s. Whoever cannot wait takes what is
/// found first. Shorter than [`REFRESH_PERIOD`], so that one refresh ends before the next begins.
const QUERY_PATIENCE: Duration = Duration::from_secs(50);

/// How often Kademlia refreshes its routing table: as often as the library does by itself.
const REFRESH_PERIOD: Duration = Duration::from_secs(300);

/// See the module. The limits stand first, so that they refuse before anything else is asked.
#[derive(NetworkBehaviour)]
pub(super) struct Composition {
    pub(super) limits: ConnectionLimits,
    pub(super) sessions: Sessions,
    pub(super) relay_server: relay::Behaviour,
    pub(super) relay_client: relay::client::Behaviour,
    pub(super) autonat: MembersOnly<autonat::Behaviour>,
    pub(super) dcutr: MembersOnly<dcutr::Behaviour>,
    pub(super) identify: identify::Behaviour,
    pub(super) kad: kad::Behaviour<Records>,
    pub(super) ping: ping::Behaviour,
    pub(super) mdns: Toggle<mdns::tokio::Behaviour>,
    pub(super) guests: Guests,
    pub(super) overlay: Guests,
    pub(super) gossip: gossip::Behaviour,
}

impl Composition {
    /// Puts the protocols together. Must be called within a runtime.
    ///
    /// # Errors
    /// [`StartError::Setup`]
    pub(super) fn new(
        settings: &NetSettings,
        key: &Keypair,
        with_mdns: bool,
        members: &MemberSet,
        relay_client: relay::client::Behaviour,
    ) -> Result<Self, StartError> {
        let local = key.public().to_peer_id();
        let connections_max = settings.connections_max as usize;
        let mdns = with_mdns
            .then(|| mdns::tokio::Behaviour::new(mdns::Config::default(), local))
            .transpose()
            .map_err(|source| StartError::Setup { source: source.into() })?;
        let identify = identify::Config::new(IDENTIFY_PROTOCOL.to_owned(), key.public())
            .with_agent_version(settings.agent_version.clone())
            // The swarm task chooses and pushes this peer's addresses, and `Sessions` stores the others'.
            .with_hide_listen_addrs(true)
            .with_cache_size(0);
        Ok(Self {
            limits: ConnectionLimits::new(
                members.clone(),
                connections_max,
                settings.memory_bytes_max,
            ),
            sessions: Sessions::new(local, connections_max / 4 * 3),
            relay_server: nat::relay_server(local, members),
            relay_client,
            autonat: MembersOnly::new(nat::autonat(local), members),
            dcutr: MembersOnly::new(dcutr::Behaviour::new(local), members),
            identify: identify::Behaviour::new(identify),
            kad: kademlia(local),
            ping: ping::Behaviour::new(
                ping::Config::new().with_interval(PING_INTERVAL).with_timeout(PING_TIMEOUT),
            ),
            mdns: mdns.into(),
            guests: guests(&Limits::of(GuestProtocol::Join, settings.guest_rate)),
            overlay: guests(&Limits::of(GuestProtocol::Overlay, settings.guest_rate)),
            gossip: gossip::behaviour()?,
        })
    }
}

fn kademlia(local: PeerId) -> kad::Behaviour<Records> {
    let mut config = kad::Config::new(KAD_PROTOCOL);
    config
        .set_query_timeout(QUERY_PATIENCE)
        .set_periodic_bootstrap_interval(Some(REFRESH_PERIOD))
        // Who gives a public root is remembered for others, and nothing else: addresses are looked at first.
        .set_record_filtering(kad::StoreInserts::FilterBoth)
        .set_provider_record_ttl(Some(PROVIDER_KEPT))
        // Flows say when.
        .set_provider_publication_interval(None);
    let mut kad = kad::Behaviour::with_config(local, Records::new(local), config);
    // Otherwise a peer serves nobody until it knows an address by which the whole world reaches it.
    kad.set_mode(Some(kad::Mode::Server));
    kad
}

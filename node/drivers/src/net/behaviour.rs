//! Configures the libp2p protocols and combines them into one network behaviour.

use libp2p::identity::Keypair;
use libp2p::swarm::NetworkBehaviour;
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::{autonat, dcutr, identify, mdns, relay};
use node_runtime::env::GuestProtocol;

use super::connection_limits::ConnectionLimits;
use super::connections::Connections;
use super::discovery::kademlia::{self, Kademlia};
use super::gossip;
use super::guests::{GuestBehaviour, Limits, guests};
use super::members::MemberSet;
use super::nat::{self, DialFilter, DialRule};
use super::pings::Pings;
use super::sessions::Sessions;
use super::settings::{NetSettings, StartError};

/// The protocol version that this peer reports through identify.
const IDENTIFY_PROTOCOL: &str = "/shoal/id/1";

/// All protocols of a peer. `limits` comes first so that it rejects a connection before the other
/// behaviours see it.
#[derive(NetworkBehaviour)]
pub(super) struct ShoalBehaviour {
    pub(super) limits: ConnectionLimits,
    pub(super) sessions: Sessions,
    pub(super) relay_server: relay::Behaviour,
    pub(super) relay_client: relay::client::Behaviour,
    pub(super) autonat: DialFilter<autonat::Behaviour>,
    pub(super) dcutr: DialFilter<dcutr::Behaviour>,
    pub(super) identify: identify::Behaviour,
    pub(super) kad: Kademlia,
    pub(super) ping: Pings,
    pub(super) mdns: Toggle<mdns::tokio::Behaviour>,
    pub(super) guests: GuestBehaviour,
    pub(super) overlay: GuestBehaviour,
    pub(super) gossip: gossip::Behaviour,
}

impl ShoalBehaviour {
    /// Must be called within a Tokio runtime.
    ///
    /// # Errors
    /// [`StartError::Setup`]
    pub(super) fn new(
        settings: &NetSettings,
        key: &Keypair,
        with_mdns: bool,
        members: &MemberSet,
        connections: Connections,
        relay_client: relay::client::Behaviour,
    ) -> Result<Self, StartError> {
        let local = key.public().to_peer_id();
        let connections_max = settings.connections_max as usize;
        let mdns = with_mdns
            .then(|| mdns::tokio::Behaviour::new(mdns::Config::default(), local))
            .transpose()
            .map_err(|source| StartError::Setup { source: source.into() })?;
        let identify = identify::Config::new(IDENTIFY_PROTOCOL.to_owned(), key.public())
            .with_agent_version(concat!("shoal/", env!("CARGO_PKG_VERSION")).to_owned())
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
            autonat: DialFilter::new(nat::autonat(local), members, DialRule::Friends),
            dcutr: DialFilter::new(
                dcutr::Behaviour::new(local),
                members,
                DialRule::HolePunching(connections.clone()),
            ),
            identify: identify::Behaviour::new(identify),
            kad: kademlia::behaviour(local),
            ping: Pings::new(members.clone(), connections),
            mdns: mdns.into(),
            guests: guests(&Limits::of(GuestProtocol::Join, settings.guest_rate)),
            overlay: guests(&Limits::of(GuestProtocol::Overlay, settings.guest_rate)),
            gossip: gossip::behaviour()?,
        })
    }
}

//! Connects the relay client and server to the swarm, and recognises relays with small limits.

use std::io;
use std::time::{Duration, Instant};

use libp2p::core::transport::ListenerId;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::{Multiaddr, PeerId, relay};
use tracing::{debug, info};

use super::SwarmTask;
use crate::net::addresses::is_relayed;
use crate::net::members::MemberSet;
use crate::net::nat::NamedRelays;

/// A relay that ends its circuits sooner is used only to punch holes. Kubo allows two minutes and
/// 128 KiB, which is less than one block.
const USEFUL_DURATION_MIN: Duration = Duration::from_secs(600);
const USEFUL_BYTES_MIN: u64 = 64 << 20;

/// The protocol uses zero for "unlimited".
fn is_small(duration: Option<Duration>, bytes: Option<u64>) -> bool {
    duration.is_some_and(|it| !it.is_zero() && it < USEFUL_DURATION_MIN)
        || bytes.is_some_and(|it| (1..USEFUL_BYTES_MIN).contains(&it))
}

/// Returns whether a peer is known only as a named relay, or as a client of this peer's relay.
pub(super) fn is_only_for_relaying(
    members: &MemberSet,
    named: &NamedRelays,
    peer: &PeerId,
) -> bool {
    members.is_stranger(peer) && (members.is_relay_client(peer) || named.contains(peer))
}

impl SwarmTask {
    pub(super) fn reserve_named_relays(&mut self, now: Instant) {
        self.reachability.named_relays.reserve(now, |circuit| self.swarm.listen_on(circuit).ok());
    }

    /// Returns whether a closed listener was the reservation on a named relay.
    pub(super) fn on_named_relay_closed(
        &mut self,
        listener: ListenerId,
        reason: &io::Result<()>,
    ) -> bool {
        // libp2p's error wrappers expose the cause only through `Debug`.
        let causes = ["Refused", "ResourceLimitExceeded", "Unsupported", "NoAddresses"];
        let reason = format!("{reason:?}");
        let is_refusal = causes.iter().any(|cause| reason.contains(&format!("({cause}")));
        self.reachability.named_relays.closed(listener, is_refusal)
    }

    pub(super) fn on_relay_client(&mut self, event: &relay::client::Event) {
        use relay::client::Event::{OutboundCircuitEstablished, ReservationReqAccepted};
        // An inbound circuit has the limits of its reservation.
        let (ReservationReqAccepted { relay_peer_id: relay, limit, .. }
        | OutboundCircuitEstablished { relay_peer_id: relay, limit }) = event
        else {
            return;
        };
        let is_limited = limit.is_some_and(|it| is_small(it.duration(), it.data_in_bytes()));
        if is_limited && self.swarm.is_connected(relay) {
            self.parts.connections.set_limiting(*relay);
        }
        if let ReservationReqAccepted { renewal, .. } = event {
            if !renewal {
                info!(%relay, is_limited, "accepting connections through a relay");
            }
            self.relay_peers.insert(*relay);
            self.reachability.accepted(relay, Instant::now());
            self.reachability.named_relays.accepted(*relay, is_limited);
            self.advertise();
        }
    }

    pub(super) fn on_relay_server(&mut self, event: &relay::Event) {
        debug!(?event, "relay event");
        if let relay::Event::ReservationReqAccepted { src_peer_id, .. }
        | relay::Event::CircuitReqAccepted { src_peer_id, .. } = event
            && self.swarm.is_connected(src_peer_id)
        {
            self.relay_peers.insert(*src_peer_id);
        }
    }

    /// Dials a peer through its other relays, after a limited circuit has led to no hole.
    pub(super) fn dial_unlimited_relays(&mut self, peer: PeerId) {
        let is_limited = |address: &Multiaddr| {
            address.iter().any(|part| {
                matches!(part, Protocol::P2p(relay) if self.parts.connections.is_limiting(&relay))
            })
        };
        let mut circuits = self.swarm.behaviour().sessions.addresses(&peer);
        circuits.retain(|address| is_relayed(address) && !is_limited(address));
        let options = DialOpts::peer_id(peer).condition(PeerCondition::Always);
        if !circuits.is_empty()
            && let Err(err) = self.swarm.dial(options.addresses(circuits).build())
        {
            debug!(%peer, %err, "cannot dial peer through another relay");
        }
    }
}

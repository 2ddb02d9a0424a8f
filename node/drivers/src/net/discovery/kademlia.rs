//! Configures Kademlia, and acts on the peers that it finds.
//!
//! The library keeps the routing table and runs the lookups that refresh it. Every peer is a
//! Kademlia server, even behind NAT. The DHT stores provider records and no values.

use std::time::{Duration, Instant};

use libp2p::core::Endpoint;
use libp2p::swarm::{ConnectionId, NetworkBehaviour as _};
use libp2p::{Multiaddr, PeerId, StreamProtocol, kad};
use protocol_base::limits::PROVIDER_KEPT;

use super::provider_store::ProviderStore;
use super::{Discovery, Swarm};
use crate::net::addresses::without_peer;
use crate::net::behaviour::ShoalBehaviour;
use crate::net::transport::{PunchPorts, is_named};

/// A private protocol name keeps this DHT separate from the public IPFS one.
pub(super) const KAD_PROTOCOL: StreamProtocol = StreamProtocol::new("/shoal/kad/1.0.0");

/// Timeout of a Kademlia query. Offline peers tie up a query's parallel requests: in a simulation
/// with a quarter of the known peers offline, only 70 to 92% of queries finished within 10 s.
/// Callers that cannot wait use the first results. It is shorter than [`REFRESH_PERIOD`], so
/// refreshes do not overlap.
const QUERY_TIMEOUT: Duration = Duration::from_secs(50);

/// Interval between Kademlia routing table refreshes, each of which costs a few kilobytes per
/// peer. The library also refreshes a small table when it gains a peer.
const REFRESH_PERIOD: Duration = Duration::from_secs(600);

/// The largest message. A response names 20 peers, and version 0.5 lists every address that each has had.
const PACKET_BYTES_MAX: usize = 256 << 10;

pub(in crate::net) type Kademlia = kad::Behaviour<ProviderStore>;

pub(in crate::net) fn behaviour(local: PeerId) -> Kademlia {
    let mut config = kad::Config::new(KAD_PROTOCOL);
    config
        .set_query_timeout(QUERY_TIMEOUT)
        .set_max_packet_size(PACKET_BYTES_MAX)
        .set_periodic_bootstrap_interval(Some(REFRESH_PERIOD))
        // Inspect records before storing them: only provider records are kept, and their addresses
        // are filtered.
        .set_record_filtering(kad::StoreInserts::FilterBoth)
        .set_provider_record_ttl(Some(PROVIDER_KEPT))
        // The federation subsystem decides when to republish.
        .set_provider_publication_interval(None);
    let mut kad = kad::Behaviour::with_config(local, ProviderStore::new(local), config);
    // In automatic mode, a peer serves no queries until it has a confirmed external address.
    kad.set_mode(Some(kad::Mode::Server));
    kad
}

/// Replaces a peer's addresses in the routing table with those that it has `reported`, and keeps the one
/// that was `dialled`. The library never forgets one by itself.
pub(super) fn set_addresses(
    kad: &mut Kademlia,
    peer: PeerId,
    reported: &[Multiaddr],
    dialled: Option<&Multiaddr>,
) {
    // The new ones come first, because removing the last address removes the peer.
    for address in reported {
        kad.add_address(&peer, address.clone());
    }
    for address in addresses_of(kad, peer).into_iter().map(without_peer) {
        if !reported.contains(&address) && dialled != Some(&address) {
            kad.remove_address(&peer, &address);
        }
    }
}

/// Returns a peer's addresses in the routing table, and those that responses to running queries have named.
pub(super) fn addresses_of(kad: &mut Kademlia, peer: PeerId) -> Vec<Multiaddr> {
    // The library exposes these addresses only through its dial hook, which ignores every argument
    // but the peer.
    let dial = ConnectionId::new_unchecked(0);
    let addresses = kad.handle_pending_outbound_connection(dial, Some(peer), &[], Endpoint::Dialer);
    addresses.unwrap_or_default()
}

impl Discovery {
    /// Queues a dial to each routable peer that is not connected, and passes the other events to
    /// the provider queries.
    pub(in crate::net) fn on_kademlia(
        &mut self,
        swarm: &mut Swarm,
        event: kad::Event,
        is_only_for_relaying: impl Fn(&PeerId) -> bool,
        now: Instant,
    ) {
        // Kademlia stores every address that was dialled, and passes it on. A punch port is open only
        // during a meeting, and a name that its peer does not advertise is only for friends.
        let ShoalBehaviour { kad, sessions, .. } = swarm.behaviour_mut();
        let is_private = |peer: &PeerId, at: &Multiaddr| {
            PunchPorts::is_target(at)
                || (is_named(at) && !sessions.addresses(peer).contains(&without_peer(at.clone())))
        };
        match event {
            kad::Event::RoutingUpdated { peer, addresses, .. }
                if addresses.iter().any(|at| is_private(&peer, at)) =>
            {
                for address in addresses.iter().filter(|at| is_private(&peer, at)) {
                    kad.remove_address(&peer, address);
                }
            }
            kad::Event::RoutingUpdated { peer, .. }
            | kad::Event::RoutablePeer { peer, .. }
            | kad::Event::PendingRoutablePeer { peer, .. } => {
                // Otherwise a relay would introduce all of its users to each other.
                if is_only_for_relaying(&peer) {
                    swarm.behaviour_mut().kad.remove_peer(&peer);
                } else if !swarm.is_connected(&peer) {
                    self.dial_queue.add(peer, now);
                }
            }
            kad::Event::InboundRequest { .. }
            | kad::Event::OutboundQueryProgressed { .. }
            | kad::Event::UnroutablePeer { .. }
            | kad::Event::ModeChanged { .. } => {
                let own = *swarm.local_peer_id();
                let ShoalBehaviour { kad, sessions, .. } = swarm.behaviour_mut();
                self.providers.on_event(kad, sessions, own, event);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Multiaddr, PeerId, addresses_of, behaviour, set_addresses, without_peer};

    #[tokio::test]
    async fn only_the_reported_and_the_dialled_addresses_remain() {
        let (mut kad, peer) = (behaviour(PeerId::random()), PeerId::random());
        let address = |n| format!("/ip6/2001:db8::{n}/tcp/1").parse::<Multiaddr>().unwrap();
        for number in 0..100 {
            set_addresses(&mut kad, peer, &[address(number)], Some(&address(7)));
        }
        let kept = Vec::from_iter(addresses_of(&mut kad, peer).into_iter().map(without_peer));
        assert_eq!(kept, [address(7), address(99)]);
    }
}

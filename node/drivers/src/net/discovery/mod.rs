//! Peer discovery: how one address becomes a cluster.
//!
//! The peers of all clusters form one *overlay*, with one Kademlia DHT. Discovery finds peers and
//! connects to them, but admits none. A peer is a *member* only once the cluster has committed it
//! through Raft. A *session*, the streams that carry the cluster's traffic, opens only with members.
//! A peer that is joining or lagging also trusts its ticket, its Raft log and other members' lists.
//!
//! 1. A peer needs one contact. [`bootstrap`] schedules dials to the configured addresses, and
//!    multicast DNS finds peers on the local network. The layers above dial the addresses in a
//!    ticket, and those of members, which they save across restarts and gossip within the cluster.
//! 2. On each connection, both sides report their addresses with libp2p's identify protocol.
//!    [`Discovery::on_identified`] adds the [usable](super::addresses) ones to the address book in
//!    `Sessions` and, if the peer supports Kademlia, replaces those in the routing table. A peer that is known only
//!    for relaying leaves that table again.
//! 3. [`kademlia`] refreshes that table periodically, and when a small table gains a peer. A
//!    refresh asks known peers for the peers closest to this peer's id, and then to random ids.
//!    It connects to those that it queries, which repeats step 2.
//! 4. A peer that multicast DNS or the routing table reports waits in the [`dial_queue`]. The swarm
//!    task's tick dials a few at a time, skipping those that are connected.
//! 5. An identified member is reported as [`NetEvent::Discovered`], and the peer table then asks for
//!    a session with it. A non-member with Kademlia support and a usable address becomes one of the
//!    [`overlay_peers`], which federation asks for catalog heads. Non-members known only as relays or
//!    relay clients are left out.
//! 6. If a dial to a member fails, [`member_lookups`] asks the DHT for that member's current addresses.
//!
//! The DHT also finds content: [`provider_queries`] announces and looks up the providers of a key,
//! and [`provider_store`] holds the records. Nothing here is saved to disk. A peer that federates
//! saves a sample of its overlay peers (`saved_contacts` in `node-peer`), and contacts them at a start.
//!
//! Source: Maymounkov and Mazières, "Kademlia: a peer-to-peer information system based on the XOR
//! metric", 2002.

mod bootstrap;
mod dial_queue;
pub(super) mod kademlia;
mod member_lookups;
mod overlay_peers;
mod provider_queries;
mod provider_store;

#[cfg(test)]
mod provider_queries_test;

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Instant;

use libp2p::swarm::{ConnectionId, DialError};
use libp2p::{Multiaddr, PeerId, identify, mdns};
use lru::LruCache;
use node_runtime::env::NetEvent;
use parking_lot::{Mutex, MutexGuard};
use tracing::debug;

use super::addresses::{best_contact, usable, usable_with_relays, without_peer};
use super::behaviour::ShoalBehaviour;
use super::identity::peer_from_libp2p;
use super::transport::is_wrong_peer;
use bootstrap::Bootstrap;
use dial_queue::DialQueue;
use kademlia::{KAD_PROTOCOL, Kademlia};
use member_lookups::MemberLookups;
pub(super) use overlay_peers::OverlayPeers;
use provider_queries::ProviderQueries;

/// Discovered peers are dialled only while fewer than this many dials are pending.
const DISCOVERY_DIALS_MAX: u32 = 8;

const DIALLED_MAX: NonZeroUsize = NonZeroUsize::new(1024).expect("1024 is not zero");

type Swarm = libp2p::Swarm<ShoalBehaviour>;

/// The state of discovery. The swarm task owns it, and supplies the events and the time.
pub(super) struct Discovery {
    bootstrap: Bootstrap,
    dial_queue: DialQueue,
    /// Where each peer was last reached. A peer behind a forwarded port does not report that address.
    dialled: LruCache<PeerId, Multiaddr>,
    /// Shared with `RealNet`, which only reads it.
    overlay_peers: Arc<Mutex<OverlayPeers>>,
    pub(super) members: MemberLookups,
    pub(super) providers: ProviderQueries,
}

impl Discovery {
    pub(super) fn new(
        bootstrap: Vec<Multiaddr>,
        overlay_peers: Arc<Mutex<OverlayPeers>>,
        now: Instant,
    ) -> Self {
        Self {
            bootstrap: Bootstrap::new(bootstrap, now),
            dial_queue: DialQueue::new(),
            dialled: LruCache::new(DIALLED_MAX),
            overlay_peers,
            members: MemberLookups::new(),
            providers: ProviderQueries::default(),
        }
    }

    /// Dials the bootstrap addresses that are due. `is_alone` means that no member is connected.
    pub(super) fn dial_bootstrap(&mut self, swarm: &mut Swarm, is_alone: bool, now: Instant) {
        for dial in self.bootstrap.due(is_alone, now) {
            let connection = dial.connection_id();
            if let Err(err) = swarm.dial(dial) {
                debug!(%err, "cannot dial bootstrap address");
                self.bootstrap.failed(connection, false);
            }
        }
    }

    /// Dials the peers in the dial queue, while there is room for more dials.
    pub(super) fn dial_discovered(&mut self, swarm: &mut Swarm, now: Instant) {
        while swarm.network_info().connection_counters().num_pending_outgoing()
            < DISCOVERY_DIALS_MAX
        {
            let Some(peer) = self.dial_queue.next(now) else { return };
            if !swarm.is_connected(&peer)
                && let Err(err) = swarm.dial(peer)
            {
                debug!(%peer, %err, "cannot dial peer");
            }
        }
    }

    /// `dialled` is the address of an outgoing connection.
    pub(super) fn on_connected(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        dialled: Option<Multiaddr>,
    ) {
        if let Some(address) = dialled {
            self.dialled.put(peer, without_peer(address));
        }
        self.bootstrap.reached(connection, peer);
        self.members.on_connected(&peer);
    }

    pub(super) fn on_dial_error(&mut self, dial: ConnectionId, error: &DialError) {
        if matches!(error, DialError::LocalPeerId { .. }) {
            self.bootstrap.forget_own(dial);
        } else {
            self.bootstrap.failed(dial, is_wrong_peer(error));
        }
    }

    /// Records the address of each peer found on the local network, and queues a dial to it.
    pub(super) fn on_mdns(&mut self, swarm: &mut Swarm, event: mdns::Event, now: Instant) {
        let mdns::Event::Discovered(found) = event else { return };
        for (peer, address) in found {
            swarm.behaviour_mut().sessions.add_addresses(peer, usable([address]));
            self.dial_queue.add(peer, now);
        }
    }

    /// Records the addresses that a peer reported. Returns the event to emit if it is a member.
    pub(super) fn on_identified(
        &mut self,
        behaviour: &mut ShoalBehaviour,
        peer: PeerId,
        info: identify::Info,
        is_only_for_relaying: bool,
    ) -> Option<NetEvent> {
        let has_kademlia = info.protocols.contains(&KAD_PROTOCOL);
        let addresses = usable_with_relays(info.listen_addrs);
        behaviour.sessions.add_addresses(peer, addresses.clone());
        if has_kademlia {
            kademlia::set_addresses(&mut behaviour.kad, peer, &addresses, self.dialled.peek(&peer));
        }
        let is_member = behaviour.sessions.admits(&peer);
        match best_contact(&addresses) {
            Some(address) if has_kademlia && !is_only_for_relaying && !is_member => {
                self.overlay_peers().insert(peer, address.clone());
            }
            Some(_) | None => self.overlay_peers().forget(&peer),
        }
        let peer = peer_from_libp2p(&peer).filter(|_| is_member)?;
        let addresses = addresses.iter().map(Multiaddr::to_string).collect();
        Some(NetEvent::Discovered { peer, addresses })
    }

    /// Removes a peer from the routing table and from the overlay contacts.
    pub(super) fn forget(&mut self, kad: &mut Kademlia, peer: &PeerId) {
        kad.remove_peer(peer);
        self.overlay_peers().forget(peer);
    }

    fn overlay_peers(&self) -> MutexGuard<'_, OverlayPeers> {
        self.overlay_peers.lock()
    }
}

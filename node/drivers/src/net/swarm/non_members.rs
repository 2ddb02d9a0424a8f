//! Connections to other clusters: those kept to friends, and those that guest requests need.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use libp2p::swarm::ConnectionId;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::{Multiaddr, PeerId};
use node_runtime::env::FriendPeers;
use tokio::sync::oneshot;
use tracing::debug;

use super::SwarmTask;
use super::meetings::Wanted;
use crate::net::addresses::{addresses_by_peer, is_relayed};
use crate::net::identity::peer_to_libp2p;
use crate::net::members::Role;
use crate::net::nat::meeting::Part;
use crate::net::pending_connects::notify;

/// Peers of each friend that this peer stays connected to.
const KEPT_PEERS: usize = 2;

/// Friends are dialled only while fewer dials are pending, which leaves room for guest requests.
pub(super) const PENDING_DIALS_MAX: u32 = 24;

const REDIAL_DELAY_MIN: Duration = Duration::from_secs(1);
const REDIAL_DELAY_MAX: Duration = Duration::from_secs(15);

/// How long an attempt to punch a hole may take. It is also the first delay between attempts.
const PUNCH_DURATION: Duration = Duration::from_secs(10);
const PUNCH_DELAY_MAX: Duration = Duration::from_secs(1800);

/// A stranger's circuit closes after this long without a transfer, because relays have few slots.
const CIRCUIT_IDLE_MAX: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct NonMembers {
    friends: Vec<Friend>,
    punches: BTreeMap<PeerId, Punch>,
    /// `ConnectionLimits` bounds these dials.
    guest_dials: BTreeMap<ConnectionId, GuestDial>,
}

struct Friend {
    contacts: Vec<(PeerId, Vec<Multiaddr>)>,
    due: Instant,
    delay: Duration,
}

/// The attempts to replace a friend's circuit with a direct connection.
struct Punch {
    started: Instant,
    delay: Duration,
    extra_circuit: Option<ConnectionId>,
}

struct GuestDial {
    peer: PeerId,
    addresses: Vec<Multiaddr>,
    waiters: Vec<oneshot::Sender<bool>>,
}

impl NonMembers {
    pub(super) fn connected(&mut self, peer: PeerId) {
        for (_, dial) in self.guest_dials.extract_if(.., |_, dial| dial.peer == peer) {
            dial.waiters.into_iter().for_each(|waiter| notify(waiter, true));
        }
    }

    /// Drops the dial's waiters, which they treat as a failure.
    pub(super) fn dial_failed(&mut self, dial: ConnectionId) {
        self.guest_dials.remove(&dial);
    }
}

impl SwarmTask {
    pub(super) fn set_friends(&mut self, friends: Vec<FriendPeers>) {
        let mut before = std::mem::take(&mut self.non_members.friends);
        let mut all_peers = BTreeSet::new();
        for friend in friends {
            let peers: BTreeSet<_> = friend.peers.into_iter().filter_map(peer_to_libp2p).collect();
            let mut contacts = addresses_by_peer(&friend.contacts);
            contacts.retain(|(peer, _)| peers.contains(peer) && peer != self.swarm.local_peer_id());
            all_peers.extend(peers);
            let friend = match before.iter().position(|known| known.contacts == contacts) {
                Some(index) => before.swap_remove(index),
                None => Friend { contacts, due: Instant::now(), delay: REDIAL_DELAY_MIN },
            };
            self.non_members.friends.push(friend);
        }
        for peer in self.parts.members.replace_friends(all_peers) {
            if self.parts.members.is_stranger(&peer) {
                self.stop_relaying(peer);
            }
        }
        self.review_observations();
    }

    /// Connects to `peer` unless it is connected, and sends the result to `waiter`.
    pub(super) fn connect_as_guest(
        &mut self,
        peer: PeerId,
        addresses: Vec<Multiaddr>,
        waiter: oneshot::Sender<bool>,
    ) {
        if self.swarm.is_connected(&peer) {
            return notify(waiter, true);
        }
        let mut dials = self.non_members.guest_dials.values_mut();
        if let Some(dial) = dials.find(|dial| dial.peer == peer && dial.addresses == addresses) {
            dial.waiters.retain(|waiter| !waiter.is_closed());
            dial.waiters.push(waiter);
        } else if let Some(id) = self.dial_at(peer, addresses.clone(), PeerCondition::Disconnected)
        {
            let dial = GuestDial { peer, addresses, waiters: vec![waiter] };
            self.non_members.guest_dials.insert(id, dial);
        }
    }

    /// Dials `addresses` together with those that identify and Kademlia have reported.
    fn dial_at(
        &mut self,
        peer: PeerId,
        addresses: Vec<Multiaddr>,
        condition: PeerCondition,
    ) -> Option<ConnectionId> {
        let options = DialOpts::peer_id(peer).condition(condition).addresses(addresses);
        let options = options.extend_addresses_through_behaviour().build();
        let id = options.connection_id();
        self.swarm.dial(options).inspect_err(|err| debug!(%peer, %err, "cannot dial peer")).ok()?;
        Some(id)
    }

    /// Redials the friend that has been due longest.
    pub(super) fn dial_friend(&mut self, now: Instant) {
        let pending = self.swarm.network_info().connection_counters().num_pending_outgoing();
        let next = self.non_members.friends.iter_mut().min_by_key(|friend| friend.due);
        let Some(friend) = next.filter(|it| it.due <= now && pending < PENDING_DIALS_MAX) else {
            return;
        };
        let mut missing = friend.contacts.clone();
        // The other contacts are a fallback for when the first ones have failed.
        let connected = missing.iter().filter(|(peer, _)| self.swarm.is_connected(peer)).count();
        if friend.delay == REDIAL_DELAY_MIN || connected >= KEPT_PEERS {
            missing.truncate(KEPT_PEERS);
        }
        missing.retain(|(peer, _)| !self.swarm.is_connected(peer));
        friend.delay = if missing.is_empty() {
            REDIAL_DELAY_MIN
        } else {
            (friend.delay * 2).min(REDIAL_DELAY_MAX)
        };
        friend.due = now + friend.delay;
        for (peer, addresses) in missing {
            self.dial_at(peer, addresses, PeerCondition::DisconnectedAndNotDialing);
        }
    }

    /// Returns the friends' peers that are not connected.
    pub(super) fn missing_friend_peers(&self) -> Vec<Wanted> {
        let mut missing = Vec::new();
        for Friend { contacts, .. } in &self.non_members.friends {
            let connected = contacts.iter().filter(|it| self.swarm.is_connected(&it.0)).count();
            for (rank, (peer, addresses)) in contacts.iter().enumerate() {
                if !self.swarm.is_connected(peer) {
                    let is_needed = rank < KEPT_PEERS || connected < KEPT_PEERS;
                    let addresses = addresses.clone();
                    missing.push(Wanted { peer: *peer, addresses, is_needed, part: Part::Friend });
                }
            }
        }
        missing
    }

    /// Closes strangers' idle circuits, and retries hole punching with friends.
    pub(super) fn review_circuits(&mut self, now: Instant) {
        for (id, peer) in self.parts.connections.idle_circuits(CIRCUIT_IDLE_MAX, now) {
            if self.parts.members.is_stranger(&peer) {
                self.swarm.close_connection(id);
            }
        }
        let mut relayed = self.parts.connections.relayed_peers();
        relayed.retain(|peer| self.parts.members.role(peer) == Role::Friend);
        self.non_members.punches.retain(|peer, _| relayed.contains(peer));
        for peer in relayed {
            let first = Punch { started: now, delay: PUNCH_DURATION, extra_circuit: None };
            let punch = self.non_members.punches.entry(peer).or_insert(first);
            if now >= punch.started + PUNCH_DURATION
                && let Some(id) = punch.extra_circuit.take()
            {
                self.swarm.close_connection(id);
            }
            if now < punch.started + punch.delay {
                continue;
            }
            punch.started = now;
            punch.delay = (punch.delay * 4).min(PUNCH_DELAY_MAX);
            // DCUtR runs only when a circuit opens, with the addresses known at that time.
            let mut circuits = self.swarm.behaviour().sessions.addresses(&peer);
            circuits.retain(is_relayed);
            let options = DialOpts::peer_id(peer).condition(PeerCondition::Always);
            let options = options.addresses(circuits).build();
            let id = options.connection_id();
            punch.extra_circuit = self.swarm.dial(options).is_ok().then_some(id);
        }
    }
}

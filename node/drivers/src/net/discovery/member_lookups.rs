//! Looks up the members that cannot be reached at any known address.
//!
//! If two members both get new addresses, neither can dial the other. A third peer that both can reach
//! learns their addresses through identify, and a Kademlia lookup of the member's id asks that peer.
//! Most unreachable members are simply off, so the lookups back off.

use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use libp2p::kad::QueryId;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::{Multiaddr, PeerId};
use lru::LruCache;
use tracing::debug;

use super::Swarm;
use super::kademlia::{Kademlia, addresses_of};
use crate::net::addresses::usable_with_relays;

const RETRY_AFTER_MIN: Duration = Duration::from_secs(4);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);

/// Few lookups run at once, because one member that is found passes on the addresses of the others.
const RUNNING_MAX: usize = 4;

/// The most addresses that one lookup dials. Any peer can name them.
const ADDRESSES_MAX: usize = 32;

const LOST_MAX: NonZeroUsize = NonZeroUsize::new(4096).expect("4096 is not zero");

#[derive(Debug)]
struct Backoff {
    due: Instant,
    retry_after: Duration,
}

#[derive(Debug)]
struct Lookup {
    query: QueryId,
    peer: PeerId,
    dialled: Vec<Multiaddr>,
}

#[derive(Debug)]
pub(in crate::net) struct MemberLookups {
    lost: LruCache<PeerId, Backoff>,
    running: Vec<Lookup>,
}

impl MemberLookups {
    pub(super) fn new() -> Self {
        Self { lost: LruCache::new(LOST_MAX), running: Vec::new() }
    }

    /// Starts a lookup of a member whose dial has failed, if one is due.
    pub(in crate::net) fn start(&mut self, kad: &mut Kademlia, peer: PeerId, now: Instant) {
        let is_busy =
            self.running.len() >= RUNNING_MAX || self.running.iter().any(|it| it.peer == peer);
        if is_busy || !self.take_turn(peer, now) {
            return;
        }
        debug!(%peer, "looking up an unreachable member");
        // A query contacts each peer once, and would otherwise use that on the outdated address.
        kad.remove_peer(&peer);
        self.running.push(Lookup { query: kad.get_closest_peers(peer), peer, dialled: Vec::new() });
    }

    fn take_turn(&mut self, peer: PeerId, now: Instant) -> bool {
        let first = || Backoff { due: now, retry_after: RETRY_AFTER_MIN };
        let backoff = self.lost.get_or_insert_mut(peer, first);
        let is_due = backoff.due <= now;
        if is_due {
            backoff.due = now + backoff.retry_after;
            backoff.retry_after = (backoff.retry_after * 2).min(RETRY_AFTER_MAX);
        }
        is_due
    }

    pub(super) fn on_connected(&mut self, peer: &PeerId) {
        self.lost.pop(peer);
    }

    /// Makes every lookup due, because no member knows this peer's new address.
    pub(in crate::net) fn on_own_address_change(&mut self) {
        self.lost.clear();
    }

    /// Dials the addresses that the lookups have found so far. Kademlia itself does not dial a peer
    /// while a dial to its outdated address is pending. The address book gets only what identify confirms.
    pub(in crate::net) fn dial_found(&mut self, swarm: &mut Swarm) {
        self.running.retain_mut(|Lookup { query, peer, dialled }| {
            let is_found = swarm.is_connected(peer);
            let kad = &mut swarm.behaviour_mut().kad;
            let Some(mut query) = kad.query_mut(query) else { return false };
            if is_found {
                query.finish();
                return false;
            }
            // A routing table lists a peer's newest address last.
            let found = addresses_of(kad, *peer).into_iter().rev();
            let mut new = usable_with_relays(found.collect());
            new.retain(|address| !dialled.contains(address));
            new.truncate(ADDRESSES_MAX - dialled.len());
            if !new.is_empty() {
                dialled.extend_from_slice(&new);
                let dial = DialOpts::peer_id(*peer).condition(PeerCondition::Disconnected);
                if let Err(err) = swarm.dial(dial.addresses(new).build()) {
                    debug!(%peer, %err, "cannot dial peer");
                }
            }
            true
        });
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "the tests need an arbitrary instant")]
    use std::time::{Duration, Instant};

    use libp2p::PeerId;

    use super::MemberLookups;

    #[test]
    fn a_member_that_stays_off_is_looked_up_hourly_until_something_changes() {
        let (mut lookups, peer, start) = (MemberLookups::new(), PeerId::random(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        let turns = Vec::from_iter((0..12_000).filter(|it| lookups.take_turn(peer, at(*it))));
        assert_eq!(turns, [0, 4, 12, 28, 60, 124, 252, 508, 1020, 2044, 4092, 7692, 11_292]);
        lookups.on_own_address_change();
        assert!(lookups.take_turn(peer, at(12_000)));
        lookups.on_connected(&peer);
        assert!(lookups.take_turn(peer, at(12_000)));
        assert!(!lookups.take_turn(peer, at(12_000)));
    }
}

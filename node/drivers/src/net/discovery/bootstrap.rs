//! Schedules dials to the bootstrap addresses.
//!
//! Each address is dialled with exponential backoff until it responds, and again whenever no member
//! is connected. [`Discovery::dial_bootstrap`](super::Discovery::dial_bootstrap) performs the dials.

use std::time::{Duration, Instant};

use libp2p::swarm::ConnectionId;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::{Multiaddr, PeerId};

use crate::net::addresses::{peer_of, without_peer};

/// Initial backoff. It is short so that peers started together connect within a second or two.
const RETRY_AFTER_MIN: Duration = Duration::from_millis(500);

const RETRY_AFTER_MAX: Duration = Duration::from_secs(30);

/// Bootstrap addresses beyond this many are ignored.
const ADDRESSES_MAX: usize = 64;

#[derive(Debug)]
struct BootstrapAddress {
    address: Multiaddr,
    /// The peer at this address, if known.
    peer: Option<PeerId>,
    dial: Option<ConnectionId>,
    was_reached: bool,
    retry_after: Duration,
    due: Instant,
}

/// The dial state of each bootstrap address.
#[derive(Debug)]
pub(super) struct Bootstrap(Vec<BootstrapAddress>);

impl Bootstrap {
    pub(super) fn new(addresses: Vec<Multiaddr>, now: Instant) -> Self {
        let entry = |address: Multiaddr| BootstrapAddress {
            peer: peer_of(&address),
            address: without_peer(address),
            dial: None,
            was_reached: false,
            retry_after: RETRY_AFTER_MIN,
            due: now,
        };
        Self(addresses.into_iter().take(ADDRESSES_MAX).map(entry).collect())
    }

    /// Returns the dials that are due. `is_alone` means that no member is connected.
    pub(super) fn due(&mut self, is_alone: bool, now: Instant) -> Vec<DialOpts> {
        let mut dials = Vec::new();
        for entry in &mut self.0 {
            if entry.dial.is_some() || now < entry.due || (entry.was_reached && !is_alone) {
                continue;
            }
            let options = match entry.peer {
                Some(peer) => DialOpts::peer_id(peer)
                    .condition(PeerCondition::DisconnectedAndNotDialing)
                    .addresses(vec![entry.address.clone()])
                    .build(),
                None => DialOpts::unknown_peer_id().address(entry.address.clone()).build(),
            };
            entry.dial = Some(options.connection_id());
            // Back off even if the dial succeeds, so that a non-member is not redialled in a loop.
            entry.due = now + entry.retry_after;
            entry.retry_after = (entry.retry_after * 2).min(RETRY_AFTER_MAX);
            dials.push(options);
        }
        dials
    }

    /// Records that a dial connected to `peer`.
    pub(super) fn reached(&mut self, dial: ConnectionId, peer: PeerId) {
        if let Some(entry) = self.entry_of(dial) {
            entry.dial = None;
            entry.peer = Some(peer);
            entry.was_reached = true;
            entry.retry_after = RETRY_AFTER_MIN;
        }
    }

    /// Records a failed dial. `wrong_peer` means that a different peer than expected responded.
    pub(super) fn failed(&mut self, dial: ConnectionId, wrong_peer: bool) {
        if let Some(entry) = self.entry_of(dial) {
            entry.dial = None;
            if wrong_peer {
                entry.peer = None;
            }
        }
    }

    /// Forgets the address of a dial that reached this peer itself.
    pub(super) fn forget_own(&mut self, dial: ConnectionId) {
        self.0.retain(|entry| entry.dial != Some(dial));
    }

    fn entry_of(&mut self, dial: ConnectionId) -> Option<&mut BootstrapAddress> {
        self.0.iter_mut().find(|entry| entry.dial == Some(dial))
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "the tests need an arbitrary instant")]
    use super::{Bootstrap, RETRY_AFTER_MAX, RETRY_AFTER_MIN};
    use libp2p::PeerId;
    use std::time::Instant;

    fn one(start: Instant) -> Bootstrap {
        Bootstrap::new(vec!["/ip4/127.0.0.1/tcp/4101".parse().unwrap()], start)
    }

    #[test]
    fn retries_with_backoff_until_reached() {
        let start = Instant::now();
        let mut bootstrap = one(start);
        let mut now = start;
        for _ in 0..20 {
            let dials = bootstrap.due(false, now);
            assert_eq!(dials.len(), 1);
            assert!(bootstrap.due(false, now + RETRY_AFTER_MAX).is_empty(), "one at a time");
            bootstrap.failed(dials[0].connection_id(), false);
            assert!(bootstrap.due(false, now).is_empty(), "backs off after a failure");
            now += RETRY_AFTER_MAX;
        }
        let dials = bootstrap.due(false, now);
        bootstrap.reached(dials[0].connection_id(), PeerId::random());
        assert!(bootstrap.due(false, now + 2 * RETRY_AFTER_MAX).is_empty(), "reached once");
        assert_eq!(bootstrap.due(true, now + 2 * RETRY_AFTER_MAX).len(), 1, "alone again");
    }

    #[test]
    fn accepts_any_peer_id_after_an_identity_change() {
        let start = Instant::now();
        let mut bootstrap = one(start);
        let first = bootstrap.due(true, start).remove(0);
        let peer = PeerId::random();
        bootstrap.reached(first.connection_id(), peer);
        let again = bootstrap.due(true, start + RETRY_AFTER_MIN).remove(0);
        assert_eq!(again.get_peer_id(), Some(peer));
        bootstrap.failed(again.connection_id(), true);
        let any_peer = bootstrap.due(true, start + RETRY_AFTER_MAX).remove(0);
        assert_eq!(any_peer.get_peer_id(), None);
    }

    #[test]
    fn forgets_its_own_address() {
        let start = Instant::now();
        let mut bootstrap = one(start);
        let dial = bootstrap.due(true, start).remove(0);
        bootstrap.forget_own(dial.connection_id());
        assert!(bootstrap.due(true, start + RETRY_AFTER_MAX).is_empty());
    }
}

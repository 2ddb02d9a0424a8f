//! Holds the peers that Kademlia and multicast DNS have reported, until there is room to dial them.

use std::collections::VecDeque;
use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use libp2p::PeerId;
use lru::LruCache;

/// Capacity of the dial queue. Kademlia reports dropped peers again later.
const WAITING_MAX: usize = 256;

/// Number of peers whose last dial time is remembered.
const RECENT_DIALS_MAX: NonZeroUsize = NonZeroUsize::new(4096).expect("4096 is not zero");

/// Minimum interval between dials to one discovered peer, which may be unreachable or in another
/// cluster.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// Discovered peers that are waiting to be dialled.
#[derive(Debug)]
pub(super) struct DialQueue {
    waiting: VecDeque<PeerId>,
    tried: LruCache<PeerId, Instant>,
}

impl DialQueue {
    pub(super) fn new() -> Self {
        Self { waiting: VecDeque::new(), tried: LruCache::new(RECENT_DIALS_MAX) }
    }

    /// Queues a peer, unless it is already queued, was dialled recently, or the queue is full.
    pub(super) fn add(&mut self, peer: PeerId, now: Instant) {
        let is_recent = self
            .tried
            .get(&peer)
            .is_some_and(|at| now.saturating_duration_since(*at) < RETRY_AFTER);
        if !is_recent && self.waiting.len() < WAITING_MAX && !self.waiting.contains(&peer) {
            self.waiting.push_back(peer);
        }
    }

    /// Returns the next peer to dial and records the attempt.
    pub(super) fn next(&mut self, now: Instant) -> Option<PeerId> {
        let peer = self.waiting.pop_front()?;
        self.tried.put(peer, now);
        Some(peer)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "the tests need an arbitrary instant")]
    use super::{DialQueue, RETRY_AFTER, WAITING_MAX};
    use std::time::Instant;

    use libp2p::PeerId;

    #[test]
    fn dial_queue_is_bounded_and_skips_recent_peers() {
        let mut dial_queue = DialQueue::new();
        let start = Instant::now();
        let peer = PeerId::random();
        dial_queue.add(peer, start);
        dial_queue.add(peer, start);
        assert_eq!(dial_queue.next(start), Some(peer));
        dial_queue.add(peer, start);
        assert_eq!(dial_queue.next(start), None);
        dial_queue.add(peer, start + RETRY_AFTER);
        assert_eq!(dial_queue.next(start + RETRY_AFTER), Some(peer));
        for _ in 0..WAITING_MAX + 10 {
            dial_queue.add(PeerId::random(), start);
        }
        assert_eq!(dial_queue.waiting.len(), WAITING_MAX);
    }
}

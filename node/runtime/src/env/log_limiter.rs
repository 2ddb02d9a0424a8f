//! Rate-limits log messages about misbehaving peers.

use std::num::NonZeroUsize;
use std::time::Duration;

use lru::LruCache;
use protocol_base::{Instant, PeerId};

/// Minimum interval between messages about one peer.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Number of peers tracked. An evicted peer can be logged again early.
const PEERS_MAX: NonZeroUsize = NonZeroUsize::new(1024).expect("1024 is not zero");

/// Tracks when each peer was last logged.
#[derive(Debug)]
pub struct LogLimiter {
    last_logged: LruCache<PeerId, Instant>,
}

impl Default for LogLimiter {
    fn default() -> Self {
        Self::new()
    }
}

impl LogLimiter {
    pub fn new() -> Self {
        Self { last_logged: LruCache::new(PEERS_MAX) }
    }

    /// Returns whether `peer` may be logged now, and if so records the time.
    pub fn may_log(&mut self, peer: PeerId, now: Instant) -> bool {
        if self.last_logged.get(&peer).is_some_and(|at| now.since(*at) < LOG_INTERVAL) {
            return false;
        }
        self.last_logged.put(peer, now);
        true
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use protocol_base::{Instant, PeerId};

    use super::{LOG_INTERVAL, LogLimiter};

    #[test]
    fn logs_each_peer_once_a_minute() {
        let mut limiter = LogLimiter::new();
        let start = Instant::ZERO;
        let a = PeerId::from_public_key([1; 32]);
        let b = PeerId::from_public_key([2; 32]);
        assert!(limiter.may_log(a, start));
        assert!(!limiter.may_log(a, start.after(LOG_INTERVAL - Duration::from_millis(1))));
        assert!(limiter.may_log(b, start));
        assert!(limiter.may_log(a, start.after(LOG_INTERVAL)));
    }

    #[test]
    fn memory_is_bounded_for_any_number_of_peers() {
        let mut limiter = LogLimiter::new();
        let start = Instant::ZERO;
        for n in 0..5000_u32 {
            let mut key = [0; 32];
            key[..4].copy_from_slice(&n.to_be_bytes());
            assert!(limiter.may_log(PeerId::from_public_key(key), start));
        }
        assert_eq!(limiter.last_logged.len(), super::PEERS_MAX.get());
    }
}

//! Adaptive timeouts for the replicas that holders forward to each other during an upload.
//!
//! The timeouts grow with the median write time, so no peer is singled out when all are slow, for
//! example on a shared disk. A peer that misses a timeout is not waited for again for a while.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use protocol_base::{Instant, PeerId};

use super::ForwardPolicy;

/// Write times from which the median is taken, a few more than are in flight at once.
const SAMPLES_MAX: usize = 32;

/// A write may take this many times the median.
const MEDIAN_MULTIPLE: u32 = 4;

/// Maximum factor on the timeouts. Both together must end before the upload gives up on the target;
/// see [`protocol_base::limits::BLOCK_REQUEST_TIMEOUT`].
const GROWTH_MAX: u32 = 4;

/// How long a peer counts as slow after a timeout. It is short, because a disk that stalled for
/// housekeeping soon recovers.
const SLOW_FOR: Duration = Duration::from_secs(10);

/// One upload's recent write times and slow peers. Kept for compatibility: the daemon measures its
/// links across all uploads instead.
#[derive(Clone, Debug)]
pub struct ForwardTimeouts {
    rule: ForwardPolicy,
    took: VecDeque<Duration>,
    slow_until: BTreeMap<PeerId, Instant>,
}

impl ForwardTimeouts {
    /// Returns a tracker with no samples.
    #[must_use]
    pub const fn new(rule: ForwardPolicy) -> Self {
        Self { rule, took: VecDeque::new(), slow_until: BTreeMap::new() }
    }

    /// Records the time from the start of a write until it was durable.
    pub fn took(&mut self, elapsed: Duration) {
        if self.took.len() == SAMPLES_MAX {
            self.took.pop_front();
        }
        self.took.push_back(elapsed);
    }

    /// Records that a peer did not store or forward a replica in time.
    pub fn ran_out(&mut self, now: Instant, peer: PeerId) {
        self.slow_until.insert(peer, now.after(SLOW_FOR));
    }

    /// Returns whether the upload should not wait for `peer`.
    #[must_use]
    pub fn is_slow(&self, now: Instant, peer: PeerId) -> bool {
        self.slow_until.get(&peer).is_some_and(|until| now < *until)
    }

    /// Returns how long a block's other replicas wait for the first.
    #[must_use]
    pub fn for_first(&self) -> Duration {
        self.rule.first_patience * self.growth()
    }

    /// Returns how long a holder may take to forward a replica.
    #[must_use]
    pub fn for_brought(&self) -> Duration {
        self.rule.bring_patience * self.growth()
    }

    /// Returns the factor on the configured timeouts, at least 1.
    fn growth(&self) -> u32 {
        let mut took: Vec<Duration> = self.took.iter().copied().collect();
        took.sort_unstable();
        let limit = took.get(took.len() / 2).copied().unwrap_or_default() * MEDIAN_MULTIPLE;
        let growth = limit.as_millis().div_ceil(self.rule.first_patience.as_millis().max(1));
        u32::try_from(growth).unwrap_or(u32::MAX).clamp(1, GROWTH_MAX)
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use protocol_base::limits::BLOCK_REQUEST_TIMEOUT;
    use protocol_base::{Instant, PeerId};

    use super::{ForwardTimeouts, GROWTH_MAX, SAMPLES_MAX, SLOW_FOR};
    use crate::transfer::ForwardPolicy;

    const fn millis(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn timeouts_follow_the_median_write_time() {
        let rule = ForwardPolicy::default();
        let mut timeout = ForwardTimeouts::new(rule);
        assert_eq!((timeout.for_first(), timeout.for_brought()), (millis(500), millis(1_000)));
        (0..20).for_each(|_| timeout.took(millis(20)));
        (0..10).for_each(|_| timeout.took(millis(5_000)));
        assert_eq!(timeout.for_first(), rule.first_patience, "most are fast");
        (0..SAMPLES_MAX).for_each(|_| timeout.took(millis(300)));
        assert_eq!((timeout.for_first(), timeout.for_brought()), (millis(1_500), millis(3_000)));
        (0..SAMPLES_MAX).for_each(|_| timeout.took(millis(60_000)));
        assert!(timeout.for_first() + timeout.for_brought() < BLOCK_REQUEST_TIMEOUT);
        assert_eq!(timeout.for_first(), rule.first_patience * GROWTH_MAX);
        (0..SAMPLES_MAX).for_each(|_| timeout.took(millis(20)));
        assert_eq!(timeout.for_first(), rule.first_patience, "old samples expire");
    }

    #[test]
    fn slow_mark_expires() {
        let [slow, other] = [1, 2].map(|byte| PeerId::from_public_key([byte; 32]));
        let mut timeout = ForwardTimeouts::new(ForwardPolicy::default());
        let now = Instant::from_millis(1_000);
        timeout.ran_out(now, slow);
        assert!(timeout.is_slow(now, slow) && !timeout.is_slow(now, other));
        assert!(!timeout.is_slow(now.after(SLOW_FOR), slow));
    }
}

//! Sizes the messages that bring a lagging member up to date.
//!
//! Log entries and snapshot pages share a stream with heartbeats. A message that occupies a slow
//! link for longer than the heartbeat timeout makes the leader look dead, so the size follows the
//! measured response times.

use core::time::Duration;

use protocol_base::limits::META_PAGE_BYTES;
use protocol_base::timeouts::transfer_time;

const BYTES_MIN: usize = 16 << 10;
const BYTES_INITIAL: usize = 64 << 10;

/// The time that a snapshot of any size gets.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(300);

/// Pages are sent one at a time, so a snapshot may be this many times slower than one request.
const SNAPSHOT_SLOWDOWN: u32 = 8;

/// The size limit for messages to one member.
#[derive(Clone, Copy, Debug)]
pub struct BatchSize {
    bytes: usize,
    /// The fastest response so far. It estimates the delay that does not depend on size.
    fastest: Duration,
}

impl Default for BatchSize {
    fn default() -> Self {
        Self { bytes: BYTES_INITIAL, fastest: Duration::MAX }
    }
}

impl BatchSize {
    /// Returns the limit. A single larger entry is still sent.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Records the response time of a message of `bytes`, or `None` if it failed. `target` is how
    /// long one message may occupy the link.
    pub fn record(&mut self, bytes: usize, elapsed: Option<Duration>, target: Duration) {
        self.fastest = self.fastest.min(elapsed.unwrap_or(Duration::MAX));
        // A small message says nothing about the link's rate.
        if bytes < self.bytes / 2 {
            return;
        }
        let occupied = elapsed.map_or(Duration::MAX, |elapsed| elapsed - self.fastest);
        if occupied > target {
            self.bytes = (self.bytes / 2).max(BYTES_MIN);
        } else if occupied < target / 3 {
            self.bytes = (self.bytes * 2).min(META_PAGE_BYTES);
        }
    }
}

/// Returns whether to abandon a snapshot that has sent `bytes` in `elapsed`. While it runs, the
/// leader defers purging its log and cannot release the frozen state.
#[must_use]
pub fn is_snapshot_overdue(bytes: u64, elapsed: Duration) -> bool {
    elapsed.saturating_sub(SNAPSHOT_TIMEOUT) / SNAPSHOT_SLOWDOWN > transfer_time(bytes)
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::{BYTES_MIN, BatchSize, META_PAGE_BYTES, is_snapshot_overdue};

    const TARGET: Duration = Duration::from_millis(750);

    /// Returns the size that full messages settle at on a link.
    fn settled(round_trip_ms: usize, bytes_per_second: usize) -> usize {
        let mut size = BatchSize::default();
        for _ in 0..20 {
            let millis = round_trip_ms + size.bytes() * 1_000 / bytes_per_second;
            size.record(size.bytes(), Some(Duration::from_millis(millis as u64)), TARGET);
        }
        size.bytes()
    }

    #[test]
    fn the_size_follows_the_rate_and_not_the_distance() {
        assert_eq!(settled(1, 100_000_000), META_PAGE_BYTES);
        assert_eq!(settled(900, 100_000_000), META_PAGE_BYTES);
        assert_eq!(settled(300, 250_000), 128 << 10);
        assert_eq!(settled(300, 60_000), 64 << 10);
    }

    #[test]
    fn only_large_messages_that_fail_reduce_the_size() {
        let mut size = BatchSize::default();
        size.record(100, None, TARGET);
        assert_eq!(size.bytes(), BatchSize::default().bytes());
        (0..10).for_each(|_| size.record(size.bytes(), None, TARGET));
        assert_eq!(size.bytes(), BYTES_MIN);
    }

    #[test]
    fn a_snapshot_is_abandoned_for_being_slow_and_not_for_being_large() {
        let hour = Duration::from_secs(3_600);
        assert!(!is_snapshot_overdue(0, Duration::from_secs(299)));
        assert!(!is_snapshot_overdue(3_600 * 100_000, hour));
        assert!(is_snapshot_overdue(3_600 * 4_000, hour));
    }
}

//! Measures the link to one remote peer, and limits the bytes that all downloads request over it.

use core::time::Duration;

use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Codec, Instant};

use super::BlockPath;

/// Concurrent requests. Several keep the link busy while one opens its stream, and each stream starts
/// with a window of only 256 KiB.
const REQUESTS_MAX: u32 = 6;

/// The smallest slice. The framing of its request adds about 1%.
const SLICE_BYTES_MIN: u32 = 32 << 10;

/// The budget covers this time beyond a round trip. Searches and pings wait in the same queue.
const QUEUE_TIME: Duration = Duration::from_secs(1);

/// The longest round trip that the budget allows for.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(2);

/// The assumed length of an interior node.
const NODE_BYTES: u32 = 4 << 10;

#[derive(Clone, Copy, Debug)]
pub(super) struct Link {
    /// Bytes that may be in flight.
    budget: u32,
    /// Bytes per second, once a response was large or slow enough to measure it.
    pub(super) rate: Option<u64>,
    /// The fastest response time, or `None` until the peer responds.
    round_trip: Option<Duration>,
    /// Bytes received in total.
    pub(super) received: u64,
    /// The length of the last leaf, which predicts that of the next.
    pub(super) leaf_bytes: u32,
    /// The time of the last response, or of the request that ended an idle period.
    pub(super) active_at: Instant,
    /// After a failure, other sources are preferred until this time.
    pub(super) avoided_until: Instant,
}

impl Default for Link {
    fn default() -> Self {
        Self {
            budget: REQUESTS_MAX * SLICE_BYTES_MIN,
            rate: None,
            round_trip: None,
            received: 0,
            leaf_bytes: CHUNK_BYTES,
            active_at: Instant::default(),
            avoided_until: Instant::default(),
        }
    }
}

impl Link {
    pub(super) const fn has_responded(&self) -> bool {
        self.round_trip.is_some()
    }

    /// Returns the size of the next request, or `None` if those in flight fill the budget.
    pub(super) fn room(&self, requests: u32, bytes: u32) -> Option<u32> {
        let is_pipelined = self.has_responded();
        let requests_max = if is_pipelined { REQUESTS_MAX } else { 1 };
        let limit = (self.budget / REQUESTS_MAX).max(SLICE_BYTES_MIN);
        (requests < requests_max && bytes < self.budget).then_some(limit)
    }

    pub(super) fn expected_length(&self, block: &BlockPath) -> u32 {
        let usual = if block.cid().codec() == Codec::Raw { self.leaf_bytes } else { NODE_BYTES };
        block.length_hint.map_or(usual, |hint| hint.min(CHUNK_BYTES))
    }

    /// Returns the time that `bytes` take. An unmeasured link counts as fast, so that it is tried.
    pub(super) fn time_for(&self, bytes: u32) -> Duration {
        Duration::from_millis(self.rate.map_or(0, |rate| u64::from(bytes) * 1_000 / rate.max(1)))
    }

    /// Records a response of `bytes` to a request that was sent when `received` was `before`.
    pub(super) fn measure(&mut self, bytes: u32, before: u64, elapsed: Duration) {
        self.received += u64::from(bytes);
        let round_trip = self.round_trip.unwrap_or(ROUND_TRIP_MAX).min(elapsed);
        self.round_trip = Some(round_trip);
        let target = round_trip + QUEUE_TIME;
        if bytes < SLICE_BYTES_MIN / 2 && elapsed <= target {
            return;
        }
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX).max(1);
        let sample = self.received.saturating_sub(before) * 1_000 / millis(elapsed);
        self.rate = Some(self.rate.map_or(sample, |rate| rate.midpoint(sample)));
        let carried = u32::try_from(sample * millis(target) / 1_000).unwrap_or(u32::MAX);
        // A shaper passes its first bytes at once, so the budget grows only with delivered bytes.
        let earned = self.budget + 3 * bytes;
        self.budget = carried.min(earned).clamp(2 * SLICE_BYTES_MIN, REQUESTS_MAX * CHUNK_BYTES);
    }
}

//! Rate-limits repair in bytes and requests per second, and backs off when client latency rises.
//!
//! Each limit is a token bucket. The rate halves while latency stays above its baseline, grows by
//! 1/32 while latency is normal, and doubles while there are no clients. It has a floor, so repair
//! always finishes, and it grows only while repair uses all of it. A bucket may go into debt, so a
//! block larger than the bucket can still be copied.
//!
//! Sources: Chiu and Jain, "Analysis of the increase and decrease algorithms for congestion
//! avoidance", 1989; RFC 6817 (see [`super::foreground`]); RFC 7661 (no growth without use).

use core::time::Duration;

use protocol_base::Instant;
use protocol_base::limits::REPAIR_RATE;

use super::foreground::{ClientLatency, LatencyMonitor, LatencyVerdict};

/// Nanoseconds per second.
const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// While latency is normal, the rate grows by one over this per sample. Growth is slow because tail
/// latency reveals overload late, so a fast-growing rate would often overshoot.
const GROWTH_DIVISOR: u64 = 32;

/// Blocks of a batch that are charged as one request, because they share round trips and a sync.
const BLOCKS_PER_REQUEST: u64 = 4;

/// How long repair pauses to measure the baseline latency.
const BASELINE_PAUSE: Duration = Duration::from_secs(3);
/// Minimum interval between the pauses in which repair measures the baseline latency.
const BASELINE_PAUSE_INTERVAL: Duration = Duration::from_secs(60);

/// After this long without a repair, the rate is stale and returns to its floor (RFC 7661, 4.4.3).
const RATE_STALE_AFTER: Duration = Duration::from_secs(300);

/// Limits on the repair rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BudgetSettings {
    /// The highest rate, reached when there are no clients.
    pub bytes_per_second_max: u64,
    /// The lowest rate, however busy the peer is. At least 1, so that repair finishes.
    pub bytes_per_second_min: u64,
    /// The lowest rate for urgent repairs: blocks that one more failure could destroy.
    pub bytes_per_second_urgent: u64,
    /// The highest request rate, which accounts for the overhead of small blocks. The request rate
    /// scales with the byte rate, is at least 1, and reaches this value at or before
    /// [`REPAIR_RATE`].
    pub requests_per_second_max: u64,
    /// Bucket capacity, as time at the current rate. This much can start at once after a pause.
    pub burst: Duration,
}

impl Default for BudgetSettings {
    /// Returns [`Self::at_most`] with [`REPAIR_RATE`].
    fn default() -> Self {
        Self::at_most(REPAIR_RATE)
    }
}

impl BudgetSettings {
    /// Returns the default limits, capped at `bytes_per_second_max`.
    ///
    /// The floors are estimates: a constantly busy peer repairs a terabyte in a day and a half, or
    /// in five hours if every block has one replica left.
    #[must_use]
    pub fn at_most(bytes_per_second_max: u64) -> Self {
        Self {
            bytes_per_second_max,
            bytes_per_second_min: bytes_per_second_max.min(8 << 20),
            bytes_per_second_urgent: bytes_per_second_max.min(64 << 20),
            requests_per_second_max: 16_000,
            burst: Duration::from_millis(50),
        }
    }
}

/// A token bucket. It counts billionths of a token, so that refills per nanosecond are exact.
#[derive(Clone, Copy, Debug)]
struct RepairTokenBucket {
    /// The available billionths of a token. Negative when in debt.
    balance: i128,
}

/// Returns the billionths of a token that accrue at `rate` during `time`.
fn earned(rate: u64, time: Duration) -> i128 {
    i128::from(rate).saturating_mul(i128::try_from(time.as_nanos()).unwrap_or(i128::MAX))
}

impl RepairTokenBucket {
    /// Adds billionths of a token, up to a capacity of `burst` at `rate`.
    fn add(&mut self, billionths: i128, rate: u64, burst: Duration) {
        // Keep the existing balance if a lower rate has reduced the capacity.
        let limit = earned(rate, burst).max(self.balance);
        self.balance = self.balance.saturating_add(billionths).min(limit);
    }

    fn pay(&mut self, tokens: u64) {
        self.balance =
            self.balance.saturating_sub(i128::from(tokens) * i128::from(NANOS_PER_SECOND));
    }

    /// Returns the time until the debt is paid off.
    fn wait(&self, rate: u64) -> Duration {
        let debt = u128::try_from(-self.balance.min(0)).unwrap_or(0);
        let nanos = debt.div_ceil(u128::from(rate.max(1)));
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }
}

/// One peer's repair rate limiter.
#[derive(Clone, Debug)]
pub struct Budget {
    settings: BudgetSettings,
    /// The current rate, in bytes per second.
    rate: u64,
    bytes: RepairTokenBucket,
    requests: RepairTokenBucket,
    at: Instant,
    monitor: LatencyMonitor,
    /// When a repair last tried to start.
    last_attempt: Instant,
    /// Whether the last repair that tried to start was urgent.
    is_urgent: bool,
    /// Whether a repair was throttled since the last latency sample.
    was_throttled: bool,
    /// Whether the last sample showed raised latency.
    was_degraded: bool,
    /// End of the current pause for measuring the baseline.
    paused_until: Instant,
    /// Earliest start of the next pause.
    next_pause: Instant,
}

impl Budget {
    /// Returns a budget that starts at the lowest rate, because the source and target of a copy
    /// start together, before either knows the effect on clients. Inconsistent limits are
    /// corrected.
    #[must_use]
    pub fn new(now: Instant, mut settings: BudgetSettings) -> Self {
        settings.bytes_per_second_min = settings.bytes_per_second_min.max(1);
        settings.bytes_per_second_max =
            settings.bytes_per_second_max.max(settings.bytes_per_second_min);
        settings.requests_per_second_max = settings.requests_per_second_max.max(1);
        let empty = RepairTokenBucket { balance: 0 };
        Self {
            settings,
            rate: settings.bytes_per_second_min,
            bytes: empty,
            requests: empty,
            at: now,
            monitor: LatencyMonitor::default(),
            last_attempt: now,
            is_urgent: false,
            was_throttled: false,
            was_degraded: false,
            paused_until: now,
            next_pause: now,
        }
    }

    /// Adjusts the rate to the client latency counters. Call it several times a second.
    pub fn foreground(&mut self, now: Instant, seen: &ClientLatency) {
        let Some(verdict) = self.monitor.sample(now, seen) else { return };
        self.refill(now);
        let BudgetSettings { bytes_per_second_max: max, bytes_per_second_min: min, .. } =
            self.settings;
        // An unused rate says nothing about its effect on clients, so it must not grow.
        let is_used = core::mem::take(&mut self.was_throttled);
        let grown =
            |more: u64| if is_used { self.rate.saturating_add(more).min(max) } else { self.rate };
        // One slow request can spoil a sample by chance, so require two in a row.
        let is_degraded = verdict == LatencyVerdict::Degraded;
        let is_again = core::mem::replace(&mut self.was_degraded, is_degraded) && is_degraded;
        // Urgent repairs may run above `rate`. The latency that they cause must not lower it.
        let urgent = self.settings.bytes_per_second_urgent.clamp(min, self.rate);
        let floor = if self.is_urgent { urgent } else { min };
        self.rate = match verdict {
            LatencyVerdict::Degraded if is_again => (self.rate / 2).max(floor),
            LatencyVerdict::Degraded => self.rate,
            LatencyVerdict::Normal => grown((self.rate / GROWTH_DIVISOR).max(1)),
            LatencyVerdict::NoClients => grown(self.rate),
            LatencyVerdict::Baseline | LatencyVerdict::Unknown => self.rate,
        };
        if self.monitor.needs_baseline() && self.next_pause <= now {
            self.paused_until = now.after(BASELINE_PAUSE);
            self.next_pause = now.after(BASELINE_PAUSE_INTERVAL);
        }
    }

    /// Charges a repair of `bytes` if it may start now. Urgent repairs have a higher floor and
    /// ignore baseline pauses.
    ///
    /// # Errors
    /// The time at which to try again.
    pub fn start(&mut self, now: Instant, bytes: u64, is_urgent: bool) -> Result<(), Instant> {
        self.start_batch(now, 1, bytes, is_urgent)
    }

    /// Like [`Self::start`], for a batch of `blocks` blocks with `bytes` bytes in total.
    ///
    /// # Errors
    /// The time at which to try again.
    pub fn start_batch(
        &mut self,
        now: Instant,
        blocks: u64,
        bytes: u64,
        is_urgent: bool,
    ) -> Result<(), Instant> {
        self.refill(now);
        if now.since(core::mem::replace(&mut self.last_attempt, now)) >= RATE_STALE_AFTER {
            self.rate = self.settings.bytes_per_second_min;
            self.bytes.balance = self.bytes.balance.min(0);
            self.requests.balance = self.requests.balance.min(0);
        }
        self.is_urgent = is_urgent;
        let at = self.next_deadline();
        if at > now {
            self.was_throttled = true;
            return Err(at);
        }
        self.monitor.record_repair();
        self.bytes.pay(bytes);
        self.requests.pay(blocks.div_ceil(BLOCKS_PER_REQUEST));
        Ok(())
    }

    /// Corrects the charge for a finished repair to the bytes that it moved. There is a refund if,
    /// for example, the target had the block and lacked only a reference.
    pub fn settle(&mut self, now: Instant, charged: u64, moved: u64) {
        self.refill(now);
        self.bytes.pay(moved.saturating_sub(charged));
        let back = i128::from(charged.saturating_sub(moved)) * i128::from(NANOS_PER_SECOND);
        self.bytes.add(back, self.bytes_per_second(), self.settings.burst);
    }

    /// Returns whether this peer has served no client request for a few seconds.
    #[must_use]
    pub fn is_peer_idle(&self, now: Instant) -> bool {
        self.monitor.is_idle(now)
    }

    /// Returns when the next repair may start at the current rate.
    #[must_use]
    pub fn next_deadline(&self) -> Instant {
        let rate = self.bytes_per_second();
        let wait = self.bytes.wait(rate).max(self.requests.wait(self.request_rate()));
        let at = self.at.after(wait);
        if self.is_urgent { at } else { at.max(self.paused_until) }
    }

    /// Returns the rate currently allowed.
    #[must_use]
    pub fn bytes_per_second(&self) -> u64 {
        if self.is_urgent {
            let limit = self.settings.bytes_per_second_max;
            self.rate.max(self.settings.bytes_per_second_urgent.min(limit))
        } else {
            self.rate
        }
    }

    fn request_rate(&self) -> u64 {
        let max = u128::from(self.settings.requests_per_second_max);
        // Without this cap, raising the byte limit would lower the request rate at every byte rate.
        let full = self.settings.bytes_per_second_max.min(REPAIR_RATE);
        let rate = max * u128::from(self.bytes_per_second().min(full)) / u128::from(full);
        u64::try_from(rate).unwrap_or(u64::MAX).max(1)
    }

    fn refill(&mut self, now: Instant) {
        let elapsed = now.since(self.at);
        let bytes = self.bytes_per_second();
        let requests = self.request_rate();
        self.bytes.add(earned(bytes, elapsed), bytes, self.settings.burst);
        self.requests.add(earned(requests, elapsed), requests, self.settings.burst);
        self.at = self.at.max(now);
    }
}

#[cfg(test)]
mod tests;

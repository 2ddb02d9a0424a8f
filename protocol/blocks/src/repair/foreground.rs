//! Detects whether background repair is raising client latency.
//!
//! For each type of request, the latency of a short window is compared with a baseline measured
//! while this peer was not repairing. The baseline is the best of the last few minutes, because
//! other peers may have been repairing during the rest. Latency is a quadratic mean, since repair
//! delays a few requests far more than most. A fixed threshold would starve repair between distant
//! peers and hurt clients of nearby ones.
//!
//! Source: RFC 6817 (LEDBAT), which also yields to any delay above a base measured over minutes.

use core::time::Duration;
use std::collections::VecDeque;

use protocol_base::Instant;

/// A window closes once it has this many requests of one type.
const WINDOW_REQUESTS: u64 = 32;
/// A latency window closes after this long, even with fewer than [`WINDOW_REQUESTS`] requests.
const WINDOW: Duration = Duration::from_secs(1);
/// A peer that has served no client request for this long is idle.
const IDLE_AFTER: Duration = Duration::from_secs(3);
/// The measurement window of an idle peer. It is short because there are no samples to wait for.
const IDLE_WINDOW: Duration = Duration::from_millis(200);
/// A window with fewer requests is ignored, since so few clients are affected.
const WINDOW_REQUESTS_MIN: u64 = 4;

/// Baseline samples are pooled in periods of this length.
const BASELINE_PERIOD: Duration = Duration::from_secs(60);
/// Number of baseline periods kept.
const BASELINE_PERIODS: u32 = 10;
/// A baseline period stays open until it has this many requests. With fewer, the best period would
/// just be one that happened to miss the outliers.
const BASELINE_REQUESTS_MIN: u64 = 512;

/// Latency counts as raised when it exceeds the baseline by 40% plus this many tenths of a
/// millisecond. Smaller differences are noise.
const NOISE_TENTHS_MS: u64 = 10;

/// Cumulative latency counters for one type of request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Requests completed.
    pub requests: u64,
    /// Sum of the completed requests' [squared latencies](square_of).
    pub squares: u64,
}

/// Returns the square of a latency in the unit of [`Tally::squares`], (0.1 ms)².
#[must_use]
pub fn square_of(took: Duration) -> u64 {
    let tenths = u64::try_from(took.as_micros() / 100).unwrap_or(u64::MAX);
    tenths.saturating_mul(tenths)
}

impl Tally {
    const fn add(&mut self, other: Self) {
        self.requests += other.requests;
        self.squares = self.squares.saturating_add(other.squares);
    }

    /// Returns the quadratic mean latency, in tenths of a millisecond.
    fn mean(self) -> u64 {
        (self.squares / self.requests.max(1)).isqrt()
    }
}

/// Latency counters for client requests since the peer started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientLatency {
    /// Blocks fetched from any peer for this peer's clients.
    pub fetched: Tally,
    /// Blocks read for clients of other peers.
    pub read: Tally,
    /// Blocks written for clients of any peer.
    pub written: Tally,
}

/// The classification of one latency window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LatencyVerdict {
    /// There were too few client requests.
    NoClients,
    /// No repair ran, so the window was added to the baseline.
    Baseline,
    /// Latency is close to the baseline.
    Normal,
    /// Latency is above the baseline.
    Degraded,
    /// There is no baseline yet.
    Unknown,
}

/// The latency history of one type of request.
#[derive(Clone, Debug, Default)]
struct LatencyHistory {
    /// The cumulative counters at the last update.
    reported: Tally,
    /// The current window.
    open: Tally,
    /// Baseline periods, each with the time at which its first window closed.
    baseline: VecDeque<(Instant, Tally)>,
    /// Whether the last window was compared with too small a baseline, or none.
    needs_baseline: bool,
}

impl LatencyHistory {
    fn take(&mut self, reported: Tally) {
        self.open.add(Tally {
            requests: reported.requests.saturating_sub(self.reported.requests),
            squares: reported.squares.saturating_sub(self.reported.squares),
        });
        self.reported = reported;
    }

    /// Classifies the current window and starts the next.
    fn close_window(&mut self, now: Instant, is_baseline: bool) -> Option<LatencyVerdict> {
        let window = core::mem::take(&mut self.open);
        self.needs_baseline = false;
        if window.requests < WINDOW_REQUESTS_MIN {
            return None;
        }
        let is_old =
            |(at, _): &(Instant, Tally)| now.since(*at) > BASELINE_PERIOD * BASELINE_PERIODS;
        while self.baseline.front().is_some_and(is_old) {
            self.baseline.pop_front();
        }
        if is_baseline {
            let is_open = |(at, minute): &&mut (Instant, Tally)| {
                now.since(*at) < BASELINE_PERIOD || minute.requests < BASELINE_REQUESTS_MIN
            };
            match self.baseline.back_mut().filter(is_open) {
                Some((_, minute)) => minute.add(window),
                None => self.baseline.push_back((now, window)),
            }
            return Some(LatencyVerdict::Baseline);
        }
        let minutes = || self.baseline.iter().map(|(_, minute)| minute);
        let is_complete = |minute: &&Tally| minute.requests >= BASELINE_REQUESTS_MIN;
        let least = minutes().filter(is_complete).map(|minute| minute.mean()).min();
        self.needs_baseline = least.is_none();
        // With few clients, or just after the first pause, no period is complete.
        let Some(least) = least.or_else(|| minutes().map(|minute| minute.mean()).min()) else {
            return Some(LatencyVerdict::Unknown);
        };
        let threshold = (least / 5).saturating_mul(7).saturating_add(NOISE_TENTHS_MS);
        Some(if window.mean() > threshold {
            LatencyVerdict::Degraded
        } else {
            LatencyVerdict::Normal
        })
    }
}

/// Compares client latency with its baseline.
#[derive(Clone, Debug, Default)]
pub(super) struct LatencyMonitor {
    kinds: [LatencyHistory; 3],
    since: Instant,
    /// When a client request was last seen.
    active_at: Instant,
    /// Whether a repair started in this window, and whether one started in the previous window and
    /// may still be running.
    had_repair: [bool; 2],
}

impl LatencyMonitor {
    /// Records that a repair started.
    pub(super) const fn record_repair(&mut self) {
        self.had_repair[0] = true;
    }

    /// Returns whether this peer has served no client request recently.
    pub(super) fn is_idle(&self, now: Instant) -> bool {
        now.since(self.active_at) >= IDLE_AFTER
    }

    /// Returns whether repair should pause so that the baseline can be measured.
    pub(super) fn needs_baseline(&self) -> bool {
        self.kinds.iter().any(|kind| kind.needs_baseline)
    }

    /// Updates the counters, and returns a verdict if that closes a window.
    pub(super) fn sample(&mut self, now: Instant, seen: &ClientLatency) -> Option<LatencyVerdict> {
        let ClientLatency { fetched, read, written } = *seen;
        for (kind, reported) in self.kinds.iter_mut().zip([fetched, read, written]) {
            if reported.requests != kind.reported.requests {
                self.active_at = now;
            }
            kind.take(reported);
        }
        let window = if self.is_idle(now) { IDLE_WINDOW } else { WINDOW };
        let is_complete = self.kinds.iter().any(|kind| kind.open.requests >= WINDOW_REQUESTS);
        if !is_complete && now.since(self.since) < window {
            return None;
        }
        self.since = now;
        let is_baseline = self.had_repair == [false; 2];
        self.had_repair = [false, self.had_repair[0]];
        let verdicts = self.kinds.iter_mut().filter_map(|kind| kind.close_window(now, is_baseline));
        // Use the worst verdict, because fast requests of one type do not make up for slow ones of
        // another.
        let worst = |verdict: &LatencyVerdict| match verdict {
            LatencyVerdict::NoClients => 0,
            LatencyVerdict::Baseline => 1,
            LatencyVerdict::Normal => 2,
            LatencyVerdict::Unknown => 3,
            LatencyVerdict::Degraded => 4,
        };
        Some(verdicts.max_by_key(worst).unwrap_or(LatencyVerdict::NoClients))
    }
}

//! Schedules repair rounds and the time that each peer gets in one.
//!
//! A round runs periodically, shortly after a change, and again once that change has settled. An
//! incomplete round is retried with exponential backoff.

use core::time::Duration;

use protocol_base::Instant;

/// Delay before a triggered round, so that other peers can learn of the same change.
const TRIGGER_DELAY: Duration = Duration::from_secs(1);

/// Delay before the second round after a change. Until then, writes in flight may still arrive at
/// the previous holders.
const SETTLE_DELAY: Duration = Duration::from_secs(60);

/// The longest scan time that delays and timeouts are derived from. A scan that seems longer was
/// interrupted by a suspended machine or a hung disk, and must not stop repair for a multiple of that.
pub const SCAN_TIME_MAX: Duration = Duration::from_secs(300);

/// Minimum pause between rounds.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The pause between rounds is at least this multiple of the last scan's duration, so that scanning a large store never
/// takes more than a fifth of the time.
const PAUSE_SCANS: u32 = 4;

/// A round sends a request to every other peer, so in a large cluster a round that found nothing is
/// followed by this pause for each peer beyond [`PEERS_WITHOUT_PAUSE`]. A series of joins then costs
/// each peer a few requests a second, whatever the cluster's size.
const PAUSE_PER_PEER: Duration = Duration::from_millis(500);
const PEERS_WITHOUT_PAUSE: usize = 16;

/// Initial backoff after an incomplete round or a failed repair. It doubles each time.
const RETRY_MIN: Duration = Duration::from_secs(2);
/// Maximum backoff after an incomplete round or a failed repair.
const RETRY_MAX: Duration = Duration::from_secs(64);

/// Minimum time that another peer gets for its part of a round. The timeout bounds how long a slow
/// peer delays the repair of others.
const PEER_TIMEOUT_MIN: Duration = Duration::from_secs(10);
/// A peer's timeout in a round is at least this multiple of the local scan's duration, because the other peer may have
/// to scan too.
const PEER_TIMEOUT_SCANS: u32 = 4;

/// The per-peer timeout of a round; see [`Rounds::patience`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoundTimeout(Duration);

impl RoundTimeout {
    /// Returns the timeout for a round whose local scan took `scan`.
    #[must_use]
    pub fn beside(self, scan: Duration) -> Duration {
        self.0.max(scan.min(SCAN_TIME_MAX) * PEER_TIMEOUT_SCANS)
    }
}

/// The result of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoundEnd {
    /// Duration of the local store scan.
    pub scan: Duration,
    /// Whether the round made progress or found nothing to do. This resets the backoff.
    pub has_advanced: bool,
    /// Whether comparisons or drops remain.
    pub is_unfinished: bool,
}

/// The schedule of one peer's repair rounds.
#[derive(Clone, Debug)]
pub struct Rounds {
    interval: Duration,
    next: Instant,
    /// When the follow-up round for the last change is due, if it has not run yet.
    settled: Option<Instant>,
    /// No round starts before this time, whatever triggers it.
    paused_until: Instant,
    is_due: bool,
    retry: Duration,
}

impl Rounds {
    /// Returns a schedule with a first round soon and later ones every `interval`.
    #[must_use]
    pub fn new(now: Instant, interval: Duration) -> Self {
        let next = now.after(TRIGGER_DELAY);
        Self { interval, next, settled: None, paused_until: now, is_due: true, retry: RETRY_MIN }
    }

    /// Starts a round if one is due, and returns whether it did. Do not call it during a round.
    pub fn begin(&mut self, now: Instant) -> bool {
        let next = self.settled.map_or(self.next, |settled| settled.min(self.next));
        let is_time = now >= next.max(self.paused_until);
        if is_time {
            self.settled = self.settled.filter(|settled| now < *settled);
            self.next = now.after(self.interval);
            self.is_due = false;
        }
        is_time
    }

    /// Returns the per-peer timeout for the next round. It grows after rounds without progress,
    /// because a slow peer would otherwise never be compared.
    #[must_use]
    pub fn patience(&self) -> RoundTimeout {
        RoundTimeout(PEER_TIMEOUT_MIN.max(self.retry))
    }

    /// Schedules a round soon after a change, and another once it has settled. The backoff is
    /// reset, because unreachable peers may now respond.
    pub fn call(&mut self, now: Instant) {
        self.retry = RETRY_MIN;
        self.settled = Some(now.after(SETTLE_DELAY));
        self.schedule_by(now.after(TRIGGER_DELAY));
    }

    /// Schedules an immediate round to verify completed repairs.
    pub fn confirm(&mut self, now: Instant) {
        self.schedule_by(now);
    }

    /// Records the result of the current round.
    pub fn ended(&mut self, now: Instant, end: RoundEnd) {
        self.paused_until = now.after(PAUSE_MIN.max(end.scan.min(SCAN_TIME_MAX) * PAUSE_SCANS));
        if end.has_advanced {
            self.retry = RETRY_MIN;
        }
        if end.is_unfinished {
            self.try_again(now);
        }
    }

    /// Lengthens the pause after a round that found nothing to copy among `peers` peers.
    pub fn found_nothing(&mut self, now: Instant, peers: usize) {
        let beyond = u32::try_from(peers.saturating_sub(PEERS_WITHOUT_PAUSE)).unwrap_or(u32::MAX);
        self.paused_until = self.paused_until.max(now.after(PAUSE_PER_PEER.saturating_mul(beyond)));
    }

    /// Records a successful repair, which resets the backoff.
    pub const fn repaired(&mut self) {
        self.retry = RETRY_MIN;
    }

    /// Records a failed repair and schedules a retry round. One round covers all failures until
    /// then.
    pub fn repair_failed(&mut self, now: Instant) {
        if !self.is_due {
            self.try_again(now);
        }
    }

    /// Returns whether a round is pending ahead of the regular interval.
    #[must_use]
    pub const fn is_due(&self) -> bool {
        self.is_due
    }

    fn try_again(&mut self, now: Instant) {
        self.schedule_by(now.after(self.retry));
        self.retry = (self.retry * 2).min(RETRY_MAX);
    }

    fn schedule_by(&mut self, at: Instant) {
        self.is_due = true;
        self.next = self.next.min(at);
    }
}

#[cfg(test)]
mod tests;

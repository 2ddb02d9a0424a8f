//! When the next repair may start: bytes and requests per second, fewer while clients wait longer than they do without.
//!
//! A bucket of tokens for each. Its rate halves while clients are found again and again to wait longer than in calm times, grows by a
//! thirty-second while they are not, and doubles while nobody is there; down to a least rate at which repair always ends, and never
//! beyond what repair makes use of. Large blocks go into debt, so that a small bucket never stops one for good. Owns no
//! repair. Never: reads a clock; measures what clients see (whoever serves them tells).
//! Source: Chiu and Jain, "Analysis of the increase and decrease algorithms for congestion avoidance", 1989; RFC 6817 (see
//! [`super::foreground`]); RFC 7661 (no growth without use).

use core::time::Duration;

use super::foreground::{Foreground, Verdict, Watcher};
use crate::Instant;
use crate::limits::REPAIR_RATE;

/// Nanoseconds of a second.
const SECOND: u64 = 1_000_000_000;

/// The part of the rate that it grows by at a time, while clients do not notice: the slowest of a hundred requests show what is
/// too fast later than most do, and a rate that grows fast is too fast often.
const GROWTH: u64 = 32;

/// Blocks of a batch that are charged as one request, because they share round trips and a sync.
const BLOCKS_PER_REQUEST: u64 = 4;

/// How long repair rests at most, to learn how clients fare without it.
const REST: Duration = Duration::from_secs(3);
/// How often it rests for that at most.
const REST_EVERY: Duration = Duration::from_secs(60);

/// After so long without a repair, the rate that was reached says nothing of the clients of now (RFC 7661, 4.4.3).
const IDLE: Duration = Duration::from_secs(300);

/// Bounds of the rate of repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BudgetSettings {
    /// Bytes per second while nobody is served.
    pub bytes_per_second_max: u64,
    /// Bytes per second however busy the peer is; at least 1, so that repair ends.
    pub bytes_per_second_min: u64,
    /// The same for what is urgent: blocks that may be lost with one more peer.
    pub bytes_per_second_urgent: u64,
    /// Requests per second while nobody is served: small blocks cost what bytes do not show. Falls and rises
    /// with the bytes, to no less than one per second, and is reached at [`REPAIR_RATE`] at the latest.
    pub requests_per_second_max: u64,
    /// How much may be saved up, in time at the present rate: so much begins at once after a pause.
    pub burst: Duration,
}

impl Default for BudgetSettings {
    /// As [`Self::at_most`] the usual rate.
    fn default() -> Self {
        Self::at_most(REPAIR_RATE)
    }
}

impl BudgetSettings {
    /// Returns the bounds where nothing may be faster than `bytes_per_second_max`.
    ///
    /// Guess: a terabyte in a day and a half while always busy, in five hours where each block has one copy left.
    /// Measured beside readers: `testnet bench --only repair`.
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

/// One bucket: tokens times 2^30 or so would do; nanoseconds of the rate are exact.
#[derive(Clone, Copy, Debug)]
struct Bucket {
    /// Tokens, in billionths. Negative: in debt.
    saved: i128,
}

/// Returns what a rate brings in a time, in billionths of a token.
fn earned(rate: u64, time: Duration) -> i128 {
    i128::from(rate).saturating_mul(i128::try_from(time.as_nanos()).unwrap_or(i128::MAX))
}

impl Bucket {
    /// Adds billionths of tokens, up to what the rate brings in `burst`.
    fn add(&mut self, billionths: i128, rate: u64, burst: Duration) {
        // What is saved already stays, when a lower rate makes the burst smaller.
        let most = earned(rate, burst).max(self.saved);
        self.saved = self.saved.saturating_add(billionths).min(most);
    }

    fn pay(&mut self, tokens: u64) {
        self.saved = self.saved.saturating_sub(i128::from(tokens) * i128::from(SECOND));
    }

    /// Returns how long it takes until the debt is paid.
    fn wait(&self, rate: u64) -> Duration {
        let debt = u128::try_from(-self.saved.min(0)).unwrap_or(0);
        let nanos = debt.div_ceil(u128::from(rate.max(1)));
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }
}

/// The budget of one peer's repairs.
#[derive(Clone, Debug)]
pub struct Budget {
    settings: BudgetSettings,
    /// Bytes per second at present.
    rate: u64,
    bytes: Bucket,
    requests: Bucket,
    at: Instant,
    watcher: Watcher,
    /// When a repair was to start last.
    asked_at: Instant,
    /// Whether what was to start last is urgent.
    is_urgent: bool,
    /// Whether a repair had to wait since the rate was last changed.
    was_short: bool,
    /// Whether clients were found to wait longer when it was last looked.
    was_disturbed: bool,
    /// Until when repair rests.
    rest_until: Instant,
    /// When it may rest again.
    next_rest: Instant,
}

impl Budget {
    /// Returns a budget that begins at the least rate: sources and targets of one copy have a budget each, and begin together,
    /// before anybody knows what clients notice. Bounds that contradict each other are brought into order.
    #[must_use]
    pub fn new(now: Instant, mut settings: BudgetSettings) -> Self {
        settings.bytes_per_second_min = settings.bytes_per_second_min.max(1);
        settings.bytes_per_second_max =
            settings.bytes_per_second_max.max(settings.bytes_per_second_min);
        settings.requests_per_second_max = settings.requests_per_second_max.max(1);
        let empty = Bucket { saved: 0 };
        Self {
            settings,
            rate: settings.bytes_per_second_min,
            bytes: empty,
            requests: empty,
            at: now,
            watcher: Watcher::default(),
            asked_at: now,
            is_urgent: false,
            was_short: false,
            was_disturbed: false,
            rest_until: now,
            next_rest: now,
        }
    }

    /// Takes what clients have seen. Tell it several times a second.
    pub fn foreground(&mut self, now: Instant, seen: &Foreground) {
        let Some(verdict) = self.watcher.look(now, seen) else { return };
        self.pass(now);
        let BudgetSettings { bytes_per_second_max: max, bytes_per_second_min: min, .. } =
            self.settings;
        // What it had no use for says nothing of what clients would notice.
        let is_used = core::mem::take(&mut self.was_short);
        let grown =
            |more: u64| if is_used { self.rate.saturating_add(more).min(max) } else { self.rate };
        // A request of hundreds that takes long by chance makes one look bad, and not the next one.
        let is_disturbed = verdict == Verdict::Disturbed;
        let is_again = core::mem::replace(&mut self.was_disturbed, is_disturbed) && is_disturbed;
        // What is urgent may be faster than the rate, which is not to blame then.
        let urgent = self.settings.bytes_per_second_urgent.clamp(min, self.rate);
        let floor = if self.is_urgent { urgent } else { min };
        self.rate = match verdict {
            Verdict::Disturbed if is_again => (self.rate / 2).max(floor),
            Verdict::Disturbed => self.rate,
            Verdict::Calm => grown((self.rate / GROWTH).max(1)),
            Verdict::Nobody => grown(self.rate),
            Verdict::Rested | Verdict::Unknown => self.rate,
        };
        if self.watcher.is_unsure() && self.next_rest <= now {
            self.rest_until = now.after(REST);
            self.next_rest = now.after(REST_EVERY);
        }
    }

    /// Lets a repair of so many bytes start, and charges it, if it may start now. What is urgent is not stopped by clients
    /// who wait longer.
    ///
    /// # Errors
    /// When to try again.
    pub fn start(&mut self, now: Instant, bytes: u64, is_urgent: bool) -> Result<(), Instant> {
        self.start_batch(now, 1, bytes, is_urgent)
    }

    /// Like [`Self::start`], for `blocks` blocks of `bytes` bytes in total that are copied together.
    ///
    /// # Errors
    /// When to try again.
    pub fn start_batch(
        &mut self,
        now: Instant,
        blocks: u64,
        bytes: u64,
        is_urgent: bool,
    ) -> Result<(), Instant> {
        self.pass(now);
        if now.since(core::mem::replace(&mut self.asked_at, now)) >= IDLE {
            self.rate = self.settings.bytes_per_second_min;
            self.bytes.saved = self.bytes.saved.min(0);
            self.requests.saved = self.requests.saved.min(0);
        }
        self.is_urgent = is_urgent;
        let at = self.next_deadline();
        if at > now {
            self.was_short = true;
            return Err(at);
        }
        self.watcher.disturb();
        self.bytes.pay(bytes);
        self.requests.pay(blocks.div_ceil(BLOCKS_PER_REQUEST));
        Ok(())
    }

    /// Takes how many bytes a repair moved that was charged so many when it started: the next one waits for what was more, and has what
    /// was less, as where the block was there and lacked a reference only.
    pub fn settle(&mut self, now: Instant, charged: u64, moved: u64) {
        self.pass(now);
        self.bytes.pay(moved.saturating_sub(charged));
        let back = i128::from(charged.saturating_sub(moved)) * i128::from(SECOND);
        self.bytes.add(back, self.bytes_per_second(), self.settings.burst);
    }

    /// Returns whether this peer has served no client request for a few seconds.
    #[must_use]
    pub fn is_peer_idle(&self, now: Instant) -> bool {
        self.watcher.is_idle(now)
    }

    /// Returns when the next repair may start, at the present rate.
    #[must_use]
    pub fn next_deadline(&self) -> Instant {
        let rate = self.bytes_per_second();
        let wait = self.bytes.wait(rate).max(self.requests.wait(self.request_rate()));
        let at = self.at.after(wait);
        if self.is_urgent { at } else { at.max(self.rest_until) }
    }

    /// Returns the bytes per second that it allows at present.
    #[must_use]
    pub fn bytes_per_second(&self) -> u64 {
        if self.is_urgent {
            let most = self.settings.bytes_per_second_max;
            self.rate.max(self.settings.bytes_per_second_urgent.min(most))
        } else {
            self.rate
        }
    }

    fn request_rate(&self) -> u64 {
        let max = u128::from(self.settings.requests_per_second_max);
        // Or a higher bound of bytes would mean fewer requests at every rate below it.
        let full = self.settings.bytes_per_second_max.min(REPAIR_RATE);
        let rate = max * u128::from(self.bytes_per_second().min(full)) / u128::from(full);
        u64::try_from(rate).unwrap_or(u64::MAX).max(1)
    }

    fn pass(&mut self, now: Instant) {
        let elapsed = now.since(self.at);
        let (bytes, requests) = (self.bytes_per_second(), self.request_rate());
        self.bytes.add(earned(bytes, elapsed), bytes, self.settings.burst);
        self.requests.add(earned(requests, elapsed), requests, self.settings.burst);
        self.at = self.at.max(now);
    }
}

#[cfg(test)]
#[path = "budget_test.rs"]
mod tests;

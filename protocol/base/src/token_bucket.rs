//! The rate limiter behind the limits on strangers, guests and password guesses.

use core::time::Duration;

use crate::Instant;

/// A token bucket, stored as the time at which it is full again.
///
/// It measures tokens in time: a cost is the time that the bucket needs to regain it, and `burst` is
/// its capacity. It can go into debt, for work whose cost is known only after it is done.
#[derive(Clone, Copy, Debug)]
pub struct TokenBucket {
    burst: Duration,
    full_at: Instant,
}

impl TokenBucket {
    /// Returns a full bucket.
    #[must_use]
    pub const fn new(burst: Duration) -> Self {
        Self { burst, full_at: Instant::ZERO }
    }

    pub fn charge(&mut self, now: Instant, cost: Duration) {
        self.full_at = self.full_at.max(now).after(cost);
    }

    pub fn refund(&mut self, cost: Duration) {
        self.full_at = Instant::ZERO.after(self.full_at.since(Instant::ZERO).saturating_sub(cost));
    }

    /// Returns how long it takes until the bucket can pay `cost` without going into debt.
    #[must_use]
    pub const fn wait(&self, now: Instant, cost: Duration) -> Duration {
        self.full_at.since(now).saturating_add(cost).saturating_sub(self.burst)
    }

    /// Returns the time from which the bucket is out of debt.
    #[must_use]
    pub fn open_at(&self) -> Instant {
        Instant::ZERO.after(self.wait(Instant::ZERO, Duration::ZERO))
    }

    /// Charges `cost` unless the bucket is in debt, and returns whether it did.
    pub fn take(&mut self, now: Instant, cost: Duration) -> bool {
        let is_open = self.open_at() <= now;
        if is_open {
            self.charge(now, cost);
        }
        is_open
    }
}

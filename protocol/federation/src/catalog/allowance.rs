//! A rate limit for work whose cost is known only after it is done.

use core::time::Duration;

use protocol_base::Instant;

/// A token bucket that can go into debt. A cost is the time that the bucket needs to regain it.
#[derive(Clone, Copy, Debug)]
pub struct Allowance {
    burst: Duration,
    repaid_at: Instant,
}

impl Allowance {
    #[must_use]
    pub const fn new(burst: Duration) -> Self {
        Self { burst, repaid_at: Instant::ZERO }
    }

    pub fn charge(&mut self, now: Instant, cost: Duration) {
        self.repaid_at = self.repaid_at.max(now).after(cost);
    }

    /// Returns the time from which more work may start.
    #[must_use]
    pub fn open_at(&self) -> Instant {
        Instant::ZERO.after(self.repaid_at.since(Instant::ZERO).saturating_sub(self.burst))
    }
}

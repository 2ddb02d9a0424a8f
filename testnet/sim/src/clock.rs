//! Virtual time with sub-millisecond resolution, built on Tokio's paused clock.
//!
//! The paused clock jumps to the next timer as soon as no task can run, so nothing waits in real
//! time. Its timers fire on whole milliseconds. One virtual second is therefore [`TIME_SCALE`]
//! Tokio seconds, which keeps the order of events that are less than a millisecond apart.
#![expect(
    clippy::disallowed_methods,
    reason = "the simulated clock is a driver over tokio's paused time"
)]

use std::time::Duration;

use super::rng::nanos;

/// Tokio seconds per virtual second. This gives timers a resolution of 100 virtual microseconds.
const TIME_SCALE: u64 = 10;

/// The clock of a run. Copies show the same time.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: tokio::time::Instant,
}

impl Clock {
    /// Starts a clock at zero. Must be called inside the run's runtime.
    pub(crate) fn start() -> Self {
        Self { start: tokio::time::Instant::now() }
    }

    /// Returns the virtual nanoseconds since the run began.
    #[must_use]
    pub fn nanos(self) -> u64 {
        nanos(self.start.elapsed()) / TIME_SCALE
    }

    /// Sleeps until the clock reads at least `at` nanoseconds, or forever if `at` is out of range.
    /// Cancel-safe.
    pub async fn sleep_until_nanos(self, at: u64) {
        let scaled = Duration::from_nanos(at.saturating_mul(TIME_SCALE));
        match self.start.checked_add(scaled) {
            Some(deadline) if at < u64::MAX / TIME_SCALE => {
                tokio::time::sleep_until(deadline).await
            }
            Some(_) | None => std::future::pending().await,
        }
    }

    /// Sleeps for `duration`. Cancel-safe.
    pub async fn sleep(self, duration: Duration) {
        self.sleep_until_nanos(self.nanos().saturating_add(nanos(duration))).await;
    }
}

//! Times the swarm's periodic work, such as due dials: often after any activity, and rarely otherwise.

use std::pin::Pin;
use std::time::Duration;

use tokio::time::{Instant, Sleep};

use crate::env::timers::sleep;

const INTERVAL: Duration = Duration::from_millis(200);
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// The swarm is idle after this many ticks without activity. Only work that has already waited for
/// ten seconds can then become due.
const ACTIVE_TICKS: u32 = 50;

pub(super) struct Ticker {
    timer: Pin<Box<Sleep>>,
    quick_ticks_left: u32,
}

impl Ticker {
    /// The first tick is due at once.
    pub(super) fn new() -> Self {
        Self { timer: Box::pin(sleep(Duration::ZERO)), quick_ticks_left: ACTIVE_TICKS }
    }

    /// Waits for the next tick. Cancel-safe.
    pub(super) async fn tick(&mut self) {
        self.timer.as_mut().await;
        self.quick_ticks_left = self.quick_ticks_left.saturating_sub(1);
        self.timer.set(sleep(if self.quick_ticks_left > 0 { INTERVAL } else { IDLE_INTERVAL }));
    }

    /// Returns to the short interval. It never postpones a tick.
    pub(super) fn note_activity(&mut self) {
        if std::mem::replace(&mut self.quick_ticks_left, ACTIVE_TICKS) == 0 {
            let due = self.timer.deadline().min(Instant::now() + INTERVAL);
            self.timer.as_mut().reset(due);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{ACTIVE_TICKS, IDLE_INTERVAL, INTERVAL, Instant, Ticker};

    #[tokio::test(start_paused = true)]
    async fn ticks_slow_down_only_without_activity() {
        let next = async |ticker: &mut Ticker| {
            let start = Instant::now();
            ticker.tick().await;
            start.elapsed()
        };
        let mut ticker = Ticker::new();
        for _ in 0..2 {
            for _ in 0..ACTIVE_TICKS {
                assert!(next(&mut ticker).await < INTERVAL * 11 / 10);
            }
            assert!(next(&mut ticker).await >= IDLE_INTERVAL);
            ticker.note_activity();
        }
    }
}

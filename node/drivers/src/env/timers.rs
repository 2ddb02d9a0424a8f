//! Timers that may end slightly late, so that an idle peer's periodic checks share one wake-up.
//!
//! A timer ends on a multiple of [`GRID`] if that lengthens it by at most a 32nd. The checks repeat
//! after multiples of 250 ms, so each drifts towards the grid within seconds and then stays on it.
#![expect(clippy::disallowed_methods, reason = "this module provides the real clock")]

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::{Instant, Sleep};

/// Tokio wakes once for a timer on a multiple of 64 ms since the runtime's start, and twice for any other.
const GRID: Duration = Duration::from_millis(256);

const SLACK_DIVISOR: u32 = 32;

static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Starts the grid. Call it just before building the runtime, so that the grid matches Tokio's.
pub fn start_timer_grid() {
    LazyLock::force(&ORIGIN);
}

pub(crate) fn sleep(time: Duration) -> Sleep {
    sleep_until(Instant::now() + time)
}

pub(super) fn sleep_until(at: Instant) -> Sleep {
    let delay = slack(at.duration_since(*ORIGIN), at.duration_since(Instant::now()));
    tokio::time::sleep_until(at.checked_add(delay).unwrap_or(at))
}

/// Returns how much later a timer of this `length` ends than at `end`, which counts from the origin.
fn slack(end: Duration, length: Duration) -> Duration {
    let to_grid = end.as_nanos().next_multiple_of(GRID.as_nanos()) - end.as_nanos();
    let to_grid = Duration::from_nanos_u128(to_grid);
    if to_grid <= length / SLACK_DIVISOR { to_grid } else { Duration::ZERO }
}

#[cfg(test)]
mod tests {
    use super::{Duration, GRID, SLACK_DIVISOR, slack};

    #[test]
    fn periodic_checks_reach_the_grid_from_any_phase_and_stay_on_it() {
        let work = Duration::from_millis(2);
        for period in [250, 500, 1_000, 2_000, 5_000].map(Duration::from_millis) {
            for phase in 0..256 {
                let mut now = Duration::from_millis(phase);
                for round in 0..100 {
                    let delay = slack(now + work + period, period);
                    assert!(delay <= period / SLACK_DIVISOR);
                    now += work + period + delay;
                    let is_on_grid = now.as_nanos().is_multiple_of(GRID.as_nanos());
                    assert!(round < 64 || is_on_grid, "{period:?} from {phase} ms");
                }
            }
        }
    }
}

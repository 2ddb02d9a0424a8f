//! Sets the refresh interval and issue time of catalog heads.
//!
//! Gossip delivers every head to every peer several times, so the cost per peer grows with the
//! number of clusters. The interval grows with it to keep that cost within a budget.

use core::time::Duration;

use protocol_base::WallTime;
use protocol_base::limits::{
    CATALOG_CLOCK_SKEW_MAX, CATALOG_REFRESH, CATALOG_REFRESH_MAX, HEAD_BUDGET_BYTES,
    HEAD_COST_BYTES,
};

/// Returns the interval between a cluster's heads, given the number of known clusters including
/// itself. It never decreases as that number grows. Until it reaches [`CATALOG_REFRESH_MAX`], no
/// peer sends more than [`HEAD_BUDGET_BYTES`] per second for heads.
#[must_use]
pub fn refresh_period(clusters: usize) -> Duration {
    let clusters = u64::try_from(clusters).unwrap_or(u64::MAX);
    let seconds = clusters.saturating_mul(HEAD_COST_BYTES).div_ceil(HEAD_BUDGET_BYTES);
    Duration::from_secs(seconds).clamp(CATALOG_REFRESH, CATALOG_REFRESH_MAX)
}

/// Returns how long without a head makes a cluster silent: three refreshes plus a margin.
#[must_use]
pub(super) fn silent_after(clusters: usize) -> Duration {
    refresh_period(clusters) * 3 + Duration::from_secs(5)
}

/// Returns the issue time for a new head, given the latest known one (`issued`) and the local clock
/// (`wall`).
///
/// It must follow `issued` even if that came from another member's clock. Otherwise remote peers
/// would ignore the head and consider the cluster silent. `is_gossiping` is true on the member that
/// gossips heads. The others, which only respond to requests, follow its clock for as long as they
/// hear from it.
#[must_use]
pub fn next_issued(issued: WallTime, wall: WallTime, is_gossiping: bool) -> WallTime {
    let next = issued.after_millis(1);
    if next.since(wall) > CATALOG_CLOCK_SKEW_MAX {
        // Remote peers rejected a head that far in the future, so it need not be exceeded.
        wall
    } else if !is_gossiping && wall.since(issued) <= 2 * CATALOG_REFRESH_MAX {
        next
    } else {
        wall.max(next)
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use proptest::prelude::*;
    use protocol_base::WallTime;
    use protocol_base::limits::{
        CATALOG_CLOCK_SKEW_MAX, CATALOG_REFRESH, CATALOG_REFRESH_MAX, HEAD_BUDGET_BYTES,
        HEAD_COST_BYTES,
    };

    use super::{next_issued, refresh_period, silent_after};

    fn after(time: WallTime, more: Duration) -> WallTime {
        time.after_millis(u64::try_from(more.as_millis()).unwrap())
    }

    #[test]
    fn issue_times_increase_despite_clock_skew() {
        let issued = WallTime::from_unix_millis(1 << 40);
        let next = issued.after_millis(1);
        let hour = Duration::from_secs(3600);
        // The gossiping member uses its own clock, unless that is behind.
        assert_eq!(next_issued(issued, after(issued, hour), true), after(issued, hour));
        assert_eq!(
            next_issued(after(issued, CATALOG_CLOCK_SKEW_MAX / 2), issued, true),
            after(next, CATALOG_CLOCK_SKEW_MAX / 2)
        );
        // A member that only responds must not make the next gossiped head look stale.
        assert_eq!(next_issued(issued, after(issued, hour), false), next);
        // It uses its own clock if no member has gossiped for a long time.
        let days = 3 * CATALOG_REFRESH_MAX;
        assert_eq!(next_issued(issued, after(issued, days), false), after(issued, days));
        // A time too far in the future is ignored.
        for is_gossiping in [false, true] {
            let ahead = after(issued, 2 * CATALOG_CLOCK_SKEW_MAX);
            assert_eq!(next_issued(ahead, issued, is_gossiping), issued);
        }
    }

    #[test]
    fn refresh_period_is_clamped() {
        assert_eq!((refresh_period(0), refresh_period(5)), (CATALOG_REFRESH, CATALOG_REFRESH));
        assert_eq!(refresh_period(usize::MAX), CATALOG_REFRESH_MAX);
        assert!(silent_after(1) > 3 * CATALOG_REFRESH);
    }

    proptest! {
        #[test]
        fn refresh_period_keeps_gossip_within_budget(clusters in 0_usize..20_000) {
            let period = refresh_period(clusters);
            prop_assert!(period <= refresh_period(clusters + 1));
            prop_assert!(clusters as u64 * HEAD_COST_BYTES <= HEAD_BUDGET_BYTES * period.as_secs());
        }
    }
}

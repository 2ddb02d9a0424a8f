//! Slows a long background scan down, so that it leaves most of the CPU and disk to clients.

use core::mem;
use core::time::Duration;

/// A scan works for this long before its first rest, so a small store is not delayed.
const WORK_BEFORE_FIRST_REST: Duration = Duration::from_secs(1);
/// Work between two rests. Much shorter rests would be distorted by the timer's resolution.
const WORK_BETWEEN_RESTS: Duration = Duration::from_millis(10);
/// A rest is this many times as long as the work before it.
const REST_FACTOR: u32 = 3;
/// The longest rest, so that a stalled disk does not also delay the scan once it has recovered.
const REST_MAX: Duration = Duration::from_secs(1);

/// Computes the rests of one scan.
#[derive(Clone, Debug, Default)]
pub struct ScanPacer {
    worked: Duration,
    /// Paced work since the last rest.
    slice: Duration,
    rested: Duration,
}

impl ScanPacer {
    /// Records a step that lasted for `took`. Returns how long to rest now, if at all.
    pub fn rest_after(&mut self, took: Duration) -> Option<Duration> {
        self.worked += took;
        self.slice += took.min(self.worked.saturating_sub(WORK_BEFORE_FIRST_REST));
        if self.slice < WORK_BETWEEN_RESTS {
            return None;
        }
        let rest = (mem::take(&mut self.slice) * REST_FACTOR).min(REST_MAX);
        self.rested += rest;
        Some(rest)
    }

    /// Returns the total of all rests so far.
    #[must_use]
    pub const fn rested(&self) -> Duration {
        self.rested
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::{REST_MAX, ScanPacer};

    #[test]
    fn a_scan_works_a_quarter_of_the_time_after_its_first_second() {
        let mut pacer = ScanPacer::default();
        let mut work_a_second = || -> Duration {
            (0..1_000).filter_map(|_| pacer.rest_after(Duration::from_millis(1))).sum()
        };
        assert_eq!(work_a_second(), Duration::ZERO);
        assert_eq!(work_a_second(), Duration::from_secs(3));
        assert_eq!(pacer.rested(), Duration::from_secs(3));
        assert_eq!(pacer.rest_after(Duration::from_secs(60)), Some(REST_MAX));
    }
}

//! A compact description of a peer's backlog and throughput.
//!
//! It is small enough to attach to other messages. It is always slightly stale, so peers treat it
//! only as a reason to request work.

use core::time::Duration;

use serde::{Deserialize, Serialize};

/// Assumed throughput before any job has finished, in bytes per second. An estimate for a slow disk
/// or a 100 Mbit/s link.
const BYTES_PER_S_UNKNOWN: u64 = 10_000_000;

/// The latest job has a weight of one over this in the moving average of throughput.
const SMOOTHING_JOBS: u64 = 8;

/// A peer's backlog and throughput.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// Ready jobs that another peer could run.
    pub jobs: u32,
    /// Total weight, in bytes, of the ready jobs that another peer could run.
    pub bytes: u64,
    /// Throughput; 0 if unknown.
    pub bytes_per_s: u64,
}

impl Load {
    /// Returns the time needed to clear the backlog if no jobs are added or stolen.
    #[must_use]
    pub fn wait(&self) -> Duration {
        let rate = if self.bytes_per_s == 0 { BYTES_PER_S_UNKNOWN } else { self.bytes_per_s };
        Duration::from_millis(self.bytes.saturating_mul(1_000) / rate.max(1))
    }
}

/// Measures the service rate of one peer.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RateMeter {
    bytes_per_s: u64,
}

impl RateMeter {
    /// Records that a job of `weight` bytes completed in `took`.
    pub(super) fn note(&mut self, weight: u64, took: Duration) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX).max(1);
        let rate = (weight.saturating_mul(1_000_000) / micros).max(1);
        self.bytes_per_s = match self.bytes_per_s {
            0 => rate,
            before => {
                (before / SMOOTHING_JOBS).saturating_mul(SMOOTHING_JOBS - 1) + rate / SMOOTHING_JOBS
            }
        }
        .max(1);
    }

    /// Returns the throughput with `slots` concurrent jobs; 0 if unknown.
    pub(super) const fn bytes_per_s(&self, slots: usize) -> u64 {
        self.bytes_per_s.saturating_mul(slots as u64)
    }
}

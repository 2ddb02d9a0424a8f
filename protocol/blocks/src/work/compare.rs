//! Schedules load comparisons, which even out the queues of busy peers.
//!
//! When work starts at several peers, their shares pile up unevenly, and idle peers would find the
//! long queues only by chance, near the end. A peer that receives eight or more jobs therefore
//! compares its load with a few random peers, at growing intervals. Work moves if one load is over 1.5
//! times the other.
//!
//! Source: Rudolph, Slivkin-Allalouf and Upfal, "A simple load balancing scheme for task allocation
//! in parallel machines", 1991.

use core::time::Duration;

use protocol_base::{Instant, Prng};

/// Delay from a share to the first comparison. Each later one doubles the time since the share. An
/// estimate of how long all shares of a burst take to arrive.
const FIRST_DELAY: Duration = Duration::from_millis(200);

/// The schedule of load comparisons.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Comparisons {
    next: Option<Instant>,
    /// Comparisons made since the last share.
    made: u32,
}

impl Comparisons {
    /// Restarts the schedule after this peer receives a share.
    pub(super) fn begin(&mut self, now: Instant, prng: &mut Prng) {
        self.made = 0;
        let first = now.after(prng.about(FIRST_DELAY));
        self.next = Some(self.next.map_or(first, |next| next.min(first)));
    }

    /// Returns whether a comparison is due, and if so schedules the next, up to `max_comparisons` in total.
    pub(super) fn is_due(&mut self, now: Instant, max_comparisons: u32, prng: &mut Prng) -> bool {
        if self.next.is_none_or(|next| next > now) {
            return false;
        }
        let pause = FIRST_DELAY * 2u32.saturating_pow(self.made);
        self.made += 1;
        self.next = (self.made < max_comparisons).then(|| now.after(prng.about(pause)));
        true
    }

    pub(super) const fn next_deadline(&self) -> Option<Instant> {
        self.next
    }
}

/// Returns whether `one` exceeds `other` by more than half. Below that, balancing is not worth a
/// message.
pub(super) const fn has_more_work(one: u64, other: u64) -> bool {
    one / 3 > other / 2
}

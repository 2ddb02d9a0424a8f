//! The released way to inject bugs into [`Queue`]. New code uses [`protocol_base::fault_injection`].

use protocol_base::fault_injection::{Bug, Bugs};

use super::Queue;

/// The bugs that a test injects into a [`Queue`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkPlanted {
    pub lease_not_checked: bool,
    pub job_dropped_on_steal: bool,
    pub ask_not_checked: bool,
    pub numbers_reused: bool,
}

impl Queue {
    /// Replaces the bugs of this queue.
    pub const fn plant(&mut self, planted: WorkPlanted) {
        self.bugs = Bugs::NONE
            .with(Bug::JobLeaseUnchecked, planted.lease_not_checked)
            .with(Bug::JobDroppedOnSteal, planted.job_dropped_on_steal)
            .with(Bug::DuplicateGrantAccepted, planted.ask_not_checked)
            .with(Bug::JobNumbersReused, planted.numbers_reused);
    }
}

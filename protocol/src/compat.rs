//! Adapters that keep released public paths working. New code must use [`crate::fault_injection`].

use crate::fault_injection::{Bug, Bugs};
use crate::repair::Summary;
use crate::transfer::UploadConfig;
use crate::work::Queue;

/// Exported as `repair::Planted`.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RepairPlanted {
    pub inventory_skips_a_partition: bool,
    pub drops_early: bool,
}

impl Summary {
    /// Returns an empty summary with these bugs.
    #[doc(hidden)]
    #[must_use]
    pub fn planted(planted: RepairPlanted) -> Self {
        Self::with_bugs(
            Bugs::NONE
                .with(Bug::SkipPartitions, planted.inventory_skips_a_partition)
                .with(Bug::DropEarly, planted.drops_early),
        )
    }
}

/// Exported as `work::Planted`.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkPlanted {
    pub lease_not_checked: bool,
    pub job_dropped_on_steal: bool,
    pub ask_not_checked: bool,
    pub numbers_reused: bool,
}

impl Queue {
    /// Replaces the bugs of this queue.
    #[doc(hidden)]
    pub const fn plant(&mut self, planted: WorkPlanted) {
        self.bugs = Bugs::NONE
            .with(Bug::JobLeaseUnchecked, planted.lease_not_checked)
            .with(Bug::JobDroppedOnSteal, planted.job_dropped_on_steal)
            .with(Bug::DuplicateGrantAccepted, planted.ask_not_checked)
            .with(Bug::JobNumbersReused, planted.numbers_reused);
    }
}

impl UploadConfig {
    pub(crate) fn bugs(&self) -> Bugs {
        Bugs::injected().with(Bug::CountTwice, self.counts_duplicates)
    }
}

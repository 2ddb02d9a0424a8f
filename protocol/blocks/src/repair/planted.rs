//! The released way to inject bugs into [`Summary`]. New code uses [`protocol_base::fault_injection`].

use protocol_base::fault_injection::{Bug, Bugs};

use super::Summary;

/// The bugs that a test injects into a [`Summary`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RepairPlanted {
    pub inventory_skips_a_partition: bool,
    pub drops_early: bool,
}

impl Summary {
    /// Returns an empty summary with these bugs.
    #[must_use]
    pub fn planted(planted: RepairPlanted) -> Self {
        Self::with_bugs(
            Bugs::NONE
                .with(Bug::SkipPartitions, planted.inventory_skips_a_partition)
                .with(Bug::DropEarly, planted.drops_early),
        )
    }
}

//! Scrub metrics.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

/// Scrub counters. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub struct ScrubMetrics {
    /// Blocks verified.
    pub blocks: Counter,
    /// Bytes in those blocks.
    pub bytes: Counter,
    /// Blocks found corrupt.
    pub corrupt_blocks: Counter,
    /// Completed passes.
    pub passes: Counter,
    /// Corrupt replicas rewritten, however they were detected.
    pub repaired_blocks: Counter,
    /// Corrupt replicas that could not be rewritten immediately.
    pub repair_failures: Counter,
}

impl ScrubMetrics {
    /// Adds these metrics to a registry.
    pub fn register(&self, registry: &mut Registry) {
        let rows = [
            ("scrub_blocks", "Blocks verified by scrub", &self.blocks),
            ("scrub_bytes", "Bytes verified by scrub", &self.bytes),
            ("scrub_corrupt_blocks", "Corrupt blocks found by scrub", &self.corrupt_blocks),
            ("scrub_passes", "Completed scrub passes", &self.passes),
            (
                "scrub_repaired_blocks",
                "Corrupt replicas rewritten from another peer",
                &self.repaired_blocks,
            ),
            (
                "scrub_repair_failures",
                "Corrupt replicas that could not be rewritten immediately",
                &self.repair_failures,
            ),
        ];
        for (name, help, counter) in rows {
            registry.register(name, help, counter.clone());
        }
    }
}

/// Counters of the checks of this peer's fragments against their blocks. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub(super) struct FragmentCheckMetrics {
    pub(super) correct: Counter,
    pub(super) wrong: Counter,
    pub(super) postponed: Counter,
}

impl FragmentCheckMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        let rows = [
            (
                "scrub_correct_fragments",
                "Fragments that scrub found to fit their block",
                &self.correct,
            ),
            (
                "scrub_wrong_fragments",
                "Fragments with a valid checksum that scrub found not to fit their block",
                &self.wrong,
            ),
            (
                "scrub_postponed_fragments",
                "Fragments left to the next scrub pass because their block could not be decoded",
                &self.postponed,
            ),
        ];
        for (name, help, counter) in rows {
            registry.register(name, help, counter.clone());
        }
    }
}

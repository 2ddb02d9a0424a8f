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

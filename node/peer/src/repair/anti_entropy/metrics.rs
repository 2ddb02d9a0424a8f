//! Repair metrics.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

use crate::repair::jobs::RestoreOutcome;

/// Counters for the copies and comparisons that this peer performed. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub struct HealMetrics {
    /// Blocks that this peer copied, to itself or to another peer.
    pub blocks: Counter,
    /// Bytes in those blocks.
    pub bytes: Counter,
    /// References restored on peers that already had the block.
    pub references: Counter,
    /// Failed background jobs.
    pub failures: Counter,
    /// Completed anti-entropy rounds.
    pub rounds: Counter,
    /// Rounds that did not reach every peer.
    pub rounds_incomplete: Counter,
    /// Full inventory scans.
    pub scans: Counter,
    /// Surplus partitions deleted.
    pub dropped_partitions: Counter,
    /// Blocks deleted with those partitions.
    pub dropped_blocks: Counter,
    /// Bytes in those blocks.
    pub dropped_bytes: Counter,
}

impl HealMetrics {
    /// Records the result of a job that sent `bytes`.
    pub(crate) fn note(&self, restored: RestoreOutcome, bytes: u64) {
        match restored {
            RestoreOutcome::Block => {
                self.blocks.inc();
                self.bytes.inc_by(bytes);
            }
            RestoreOutcome::Reference => {
                self.references.inc();
            }
            RestoreOutcome::Unwanted => {}
        }
    }

    /// Adds these metrics to a registry.
    pub fn register(&self, registry: &mut Registry) {
        let rows = [
            ("repair_blocks", "Blocks copied to restore missing replicas", &self.blocks),
            ("repair_bytes", "Bytes copied to restore missing replicas", &self.bytes),
            (
                "repair_references",
                "References restored on peers that already had the block",
                &self.references,
            ),
            ("repair_failures", "Failed background jobs", &self.failures),
            ("repair_rounds", "Completed anti-entropy rounds", &self.rounds),
            (
                "repair_rounds_incomplete",
                "Anti-entropy rounds that did not reach every peer",
                &self.rounds_incomplete,
            ),
            ("repair_scans", "Full scans of the local inventory", &self.scans),
            (
                "repair_dropped_partitions",
                "Surplus partitions deleted after handoff",
                &self.dropped_partitions,
            ),
            (
                "repair_dropped_blocks",
                "Surplus replicas deleted after handoff",
                &self.dropped_blocks,
            ),
            (
                "repair_dropped_bytes",
                "Bytes of surplus replicas deleted after handoff",
                &self.dropped_bytes,
            ),
        ];
        for (name, help, counter) in rows {
            registry.register(name, help, counter.clone());
        }
    }
}

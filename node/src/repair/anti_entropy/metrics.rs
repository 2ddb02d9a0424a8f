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
    /// Inventory scans.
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
            ("repair_blocks", "Blocks copied to peers that lacked them", &self.blocks),
            ("repair_bytes", "Bytes of blocks copied to peers that lacked them", &self.bytes),
            (
                "repair_references",
                "References given to peers that held the block",
                &self.references,
            ),
            ("repair_failures", "Jobs that copy blocks that failed", &self.failures),
            ("repair_rounds", "Comparisons with all other peers", &self.rounds),
            (
                "repair_rounds_incomplete",
                "Comparisons that did not reach every peer",
                &self.rounds_incomplete,
            ),
            ("repair_scans", "Scans of the inventory of this peer", &self.scans),
            (
                "repair_dropped_partitions",
                "Partitions dropped that others hold in this peer's stead",
                &self.dropped_partitions,
            ),
            ("repair_dropped_blocks", "Blocks dropped that others hold", &self.dropped_blocks),
            (
                "repair_dropped_bytes",
                "Bytes of blocks dropped that others hold",
                &self.dropped_bytes,
            ),
        ];
        for (name, help, counter) in rows {
            registry.register(name, help, counter.clone());
        }
    }
}

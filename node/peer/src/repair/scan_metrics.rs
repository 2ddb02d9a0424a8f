//! Counts the index reads of anti-entropy and garbage collection.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

/// Counters that increase on an idle peer only during the daily scans. Clones share the values.
#[derive(Clone, Debug, Default)]
pub struct ScanMetrics {
    /// References read to compute inventory summaries.
    pub summary_rows: Counter,
    /// Owners that garbage collection looked up in the metadata.
    pub gc_owners: Counter,
    /// Completed garbage collection sweeps over all owners.
    pub gc_sweeps: Counter,
}

impl ScanMetrics {
    pub(crate) fn register(&self, registry: &mut Registry) {
        let rows = [
            ("repair_summary_rows", "References read for inventory summaries", &self.summary_rows),
            ("collect_owners", "Block owners checked by garbage collection", &self.gc_owners),
            ("collect_sweeps", "Full garbage collection sweeps", &self.gc_sweeps),
        ];
        for (name, help, counter) in rows {
            registry.register(name, help, counter.clone());
        }
    }
}

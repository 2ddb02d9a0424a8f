//! Prometheus metrics of the block store.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// The metrics of one store. Clones share the counters.
#[derive(Clone, Debug, Default)]
pub struct StoreMetrics {
    /// Bytes of blocks made durable.
    pub block_bytes: Counter,
    /// Blocks made durable.
    pub puts: Counter,
    /// Bytes of blocks read and verified.
    pub read_bytes: Counter,
    /// Blocks found corrupt on disk.
    pub corrupt_blocks: Counter,
    /// Puts and claims rejected for lack of space.
    pub full: Counter,
    /// Syncs of segment files.
    pub syncs: Counter,
    /// Bytes copied by segment compaction.
    pub moved_bytes: Counter,
    /// Bytes of segment files reclaimed.
    pub reclaimed_bytes: Counter,
    /// Bytes cut from the ends of segments after a crash.
    pub torn_bytes: Counter,
    /// Blocks held.
    pub blocks: Gauge,
    /// Disk space used by blocks.
    pub used_bytes: Gauge,
    /// Configured storage capacity.
    pub capacity_bytes: Gauge,
}

impl StoreMetrics {
    /// Adds the metrics to `registry`, which appends `_total` to counter names.
    pub fn register(&self, registry: &mut Registry) {
        let counters = [
            ("store_block_bytes", "Bytes of blocks made durable", &self.block_bytes),
            ("store_puts", "Blocks made durable", &self.puts),
            ("store_read_bytes", "Bytes of blocks read and verified", &self.read_bytes),
            ("store_corrupt_blocks", "Blocks found corrupt on disk", &self.corrupt_blocks),
            ("store_full", "Puts and claims rejected for lack of space", &self.full),
            ("store_syncs", "Syncs of segment files", &self.syncs),
            ("store_moved_bytes", "Bytes copied by segment compaction", &self.moved_bytes),
            ("store_reclaimed_bytes", "Bytes of segment files reclaimed", &self.reclaimed_bytes),
            ("store_torn_bytes", "Bytes truncated from segments after a crash", &self.torn_bytes),
        ];
        for (name, help, counter) in counters {
            registry.register(name, help, counter.clone());
        }
        let gauges = [
            ("store_blocks", "Blocks stored", &self.blocks),
            ("store_used_bytes", "Disk space used by blocks", &self.used_bytes),
            ("store_capacity_bytes", "Configured storage capacity", &self.capacity_bytes),
        ];
        for (name, help, gauge) in gauges {
            registry.register(name, help, gauge.clone());
        }
    }
}

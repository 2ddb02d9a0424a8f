//! Prometheus metrics of the block cache.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// The metrics of one cache. Clones share the counters.
#[derive(Clone, Debug, Default)]
pub struct CacheMetrics {
    /// Lookups that found their block.
    pub hits: Counter,
    /// Lookups that did not find their block.
    pub misses: Counter,
    /// Memory in use, including the overhead per entry.
    pub held_bytes: Gauge,
    /// The configured capacity.
    pub capacity_bytes: Gauge,
}

impl CacheMetrics {
    /// Adds the metrics to `registry`, which appends `_total` to counter names.
    pub fn register(&self, registry: &mut Registry) {
        let counters = [
            ("cache_hits", "Block reads served from the cache", &self.hits),
            ("cache_misses", "Block reads that missed the cache", &self.misses),
        ];
        for (name, help, counter) in counters {
            registry.register(name, help, counter.clone());
        }
        let gauges = [
            ("cache_held_bytes", "Bytes in the block cache", &self.held_bytes),
            ("cache_capacity_bytes", "Capacity of the block cache in bytes", &self.capacity_bytes),
        ];
        for (name, help, gauge) in gauges {
            registry.register(name, help, gauge.clone());
        }
    }
}

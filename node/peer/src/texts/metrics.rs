//! Metrics of text extraction and of the text cache.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// One peer's text metrics. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub(crate) struct TextMetrics {
    pub(super) extractions: Counter,
    pub(super) skipped: Family<[(&'static str, &'static str); 1], Counter>,
    pub(super) failures: Counter,
    pub(super) fetched: Counter,
    pub(super) cache_bytes: Gauge,
}

impl TextMetrics {
    /// Adds these metrics to a registry.
    pub(crate) fn register(&self, registry: &mut Registry) {
        let rows = [
            ("text_extractions", "Files parsed by this peer", &self.extractions),
            ("text_failures", "Extraction jobs that failed and will be retried", &self.failures),
            ("text_fetched", "Texts received from other peers", &self.fetched),
        ];
        for (name, help, counter) in rows {
            registry.register(name, help, counter.clone());
        }
        let help = "Files parsed by this peer that gave no text, by reason";
        registry.register("text_skipped", help, self.skipped.clone());
        let help = "Size of the compressed texts on this peer";
        registry.register("text_cache_bytes", help, self.cache_bytes.clone());
    }
}

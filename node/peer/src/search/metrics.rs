//! Search metrics.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

/// Search counters. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub(crate) struct SearchMetrics {
    pub(crate) searches: Counter,
    pub(crate) searches_micros: Counter,
    pub(crate) indexed: Counter,
}

impl SearchMetrics {
    /// Adds these metrics to a registry.
    pub(crate) fn register(&self, registry: &mut Registry) {
        let rows = [
            ("search_answers", "Searches completed", &self.searches),
            ("search_microseconds", "Total search time in microseconds", &self.searches_micros),
            (
                "search_indexed_objects",
                "Objects added to or removed from the search index",
                &self.indexed,
            ),
        ];
        for (name, help, counter) in rows {
            registry.register(name, help, counter.clone());
        }
    }
}

/// Counters of the indexer's expensive operations. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub(crate) struct IndexerMetrics {
    pub(crate) commits: Counter,
    pub(crate) comparisons: Counter,
}

impl IndexerMetrics {
    /// Adds these metrics to a registry.
    pub(crate) fn register(&self, registry: &mut Registry) {
        let help = "Commits of the search index";
        registry.register("search_index_commits", help, self.commits.clone());
        let help = "Comparisons of the whole search index with the metadata";
        registry.register("search_index_comparisons", help, self.comparisons.clone());
    }
}

//! Search metrics.

use node_services::index::ContentCounts;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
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
    pub(crate) date_reads: Counter,
    pub(crate) date_failures: Counter,
}

impl IndexerMetrics {
    /// Adds these metrics to a registry.
    pub(crate) fn register(&self, registry: &mut Registry) {
        let help = "Commits of the search index";
        registry.register("search_index_commits", help, self.commits.clone());
        let help = "Comparisons of the whole search index with the metadata";
        registry.register("search_index_comparisons", help, self.comparisons.clone());
        let help = "Photos and videos that were read for their date taken";
        registry.register("photo_date_reads", help, self.date_reads.clone());
        let help = "Failed attempts to read a photo or video for its date taken";
        registry.register("photo_date_failures", help, self.date_failures.clone());
    }
}

/// The objects in the content index at its last commit. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub(crate) struct ContentMetrics {
    pending: Gauge,
    indexed: Gauge,
    skipped: Gauge,
}

impl ContentMetrics {
    /// Adds these metrics to a registry.
    pub(crate) fn register(&self, registry: &mut Registry) {
        let help = "Objects whose contents are waiting to be indexed";
        registry.register("content_pending_objects", help, self.pending.clone());
        let help = "Objects whose contents are searchable";
        registry.register("content_indexed_objects", help, self.indexed.clone());
        let help = "Objects in indexed buckets that have no readable text";
        registry.register("content_skipped_objects", help, self.skipped.clone());
    }

    pub(super) fn set(&self, counts: ContentCounts) {
        self.pending.set(counts.pending.cast_signed());
        self.indexed.set(counts.indexed.cast_signed());
        self.skipped.set(counts.skipped.cast_signed());
    }
}

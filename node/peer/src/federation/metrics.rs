//! Federation metrics.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

/// Federation counters. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub(crate) struct FederationMetrics {
    pub(crate) indexed_entries: Counter,
    pub(crate) pull_request_bytes: Counter,
    pub(crate) pulled_bytes: Counter,
    pub(crate) heads_refused: Counter,
    pub(crate) requests: Counter,
    pub(crate) response_bytes: Counter,
    pub(crate) passed_on_bytes: Counter,
    pub(crate) roots_announced: Counter,
    pub(crate) fetches: Counter,
    pub(crate) fetches_failed: Counter,
    pub(crate) fetched_bytes: Counter,
    pub(crate) mirrored_bytes: Counter,
}

impl FederationMetrics {
    /// Adds these metrics to a registry.
    pub(crate) fn register(&self, registry: &mut Registry) {
        let rows = [
            (
                "catalog_entries",
                "Remote entries added to or removed from the catalog index",
                &self.indexed_entries,
            ),
            (
                "catalog_pull_asked_bytes",
                "Bytes sent while pulling remote catalogs",
                &self.pull_request_bytes,
            ),
            (
                "catalog_pulled_bytes",
                "Bytes received while pulling remote catalogs",
                &self.pulled_bytes,
            ),
            (
                "catalog_heads_refused",
                "Gossip messages rejected as invalid catalog heads",
                &self.heads_refused,
            ),
            ("catalog_questions", "Requests received from remote clusters", &self.requests),
            ("catalog_told_bytes", "Response bytes sent to remote clusters", &self.response_bytes),
            (
                "catalog_passed_on_bytes",
                "Bytes of other clusters' catalogs sent to remote clusters",
                &self.passed_on_bytes,
            ),
            (
                "catalog_roots_announced",
                "Provider announcements of public roots, including renewals",
                &self.roots_announced,
            ),
            ("catalog_fetches", "Fetches of remote content started", &self.fetches),
            ("catalog_fetch_failures", "Failed fetches of remote content", &self.fetches_failed),
            ("catalog_fetched_bytes", "Bytes of remote content delivered", &self.fetched_bytes),
            (
                "catalog_mirrored_bytes",
                "Bytes of followed files received from other mirrors",
                &self.mirrored_bytes,
            ),
        ];
        for (name, help, counter) in rows {
            registry.register(name, help, counter.clone());
        }
    }
}

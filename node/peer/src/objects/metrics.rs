//! Upload and download metrics.

use node_runtime::rpc::RequestLatency;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

/// Upload and download counters. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub struct ObjectMetrics {
    /// Uploads acknowledged.
    pub uploads: Counter,
    /// Bytes in acknowledged uploads.
    pub upload_bytes: Counter,
    /// Failed uploads.
    pub uploads_failed: Counter,
    /// Upload replicas relayed from one peer to another.
    pub copies_relayed: Counter,
    /// Downloads started.
    pub downloads: Counter,
    /// Bytes delivered by downloads.
    pub download_bytes: Counter,
    /// Failed downloads.
    pub downloads_failed: Counter,
    /// Block requests sent to replicas.
    pub block_requests: Counter,
    /// Hedged block requests sent because the first replica was slow.
    pub hedges: Counter,
    /// Blocks received from replicas.
    pub block_responses: RequestLatency,
    /// Blocks from any source that did not match their CID.
    pub corrupt_blocks: Counter,
    /// Corrupt replicas rewritten during downloads.
    pub repaired_blocks: Counter,
}

impl ObjectMetrics {
    /// Adds these metrics to a registry.
    pub fn register(&self, registry: &mut Registry) {
        let rows = [
            ("upload_objects", "Uploads acknowledged", &self.uploads),
            ("upload_bytes", "Bytes in acknowledged uploads", &self.upload_bytes),
            ("upload_failures", "Failed uploads", &self.uploads_failed),
            (
                "upload_copies_brought",
                "Upload replicas relayed from one peer to another",
                &self.copies_relayed,
            ),
            ("download_objects", "Downloads started", &self.downloads),
            ("download_bytes", "Bytes delivered by downloads", &self.download_bytes),
            ("download_failures", "Failed downloads", &self.downloads_failed),
            ("download_block_requests", "Block requests sent to replicas", &self.block_requests),
            (
                "download_hedges",
                "Hedged block requests sent because the first replica was slow",
                &self.hedges,
            ),
            ("download_blocks", "Blocks received from replicas", &self.block_responses.requests),
            (
                "download_blocks_microseconds",
                "Total latency of received blocks in microseconds",
                &self.block_responses.micros,
            ),
            (
                "download_corrupt_blocks",
                "Blocks from any source that did not match their CID",
                &self.corrupt_blocks,
            ),
            (
                "download_repaired_blocks",
                "Corrupt replicas rewritten during downloads",
                &self.repaired_blocks,
            ),
        ];
        for (name, help, counter) in rows {
            registry.register(name, help, counter.clone());
        }
    }
}

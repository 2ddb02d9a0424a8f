//! Erasure coding metrics.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

/// Counters of what this peer coded and decoded. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub(crate) struct CodingMetrics {
    pub(crate) decoded_blocks: Counter,
    pub(crate) wrong_fragments: Counter,
    pub(crate) built_fragments: Counter,
    pub(crate) direct_blocks: Counter,
    pub(crate) delegated_blocks: Counter,
    pub(crate) fallback_blocks: Counter,
    pub(crate) converted_versions: Counter,
    pub(crate) converted_bytes: Counter,
    pub(crate) conversion_failures: Counter,
}

impl CodingMetrics {
    pub(crate) fn register(&self, registry: &mut Registry) {
        let rows = [
            ("coding_decoded_blocks", "Blocks decoded from fragments", &self.decoded_blocks),
            (
                "coding_wrong_fragments",
                "Received fragments that did not fit their block",
                &self.wrong_fragments,
            ),
            (
                "coding_built_fragments",
                "Fragments computed and stored for uploads, conversion or repair",
                &self.built_fragments,
            ),
            (
                "coding_direct_blocks",
                "Uploaded blocks that this gateway stored as fragments",
                &self.direct_blocks,
            ),
            (
                "coding_delegated_blocks",
                "Uploaded blocks whose fragments a holder distributed for this gateway",
                &self.delegated_blocks,
            ),
            (
                "coding_fallback_blocks",
                "Blocks uploaded to coded buckets that this gateway replicated instead",
                &self.fallback_blocks,
            ),
            (
                "conversion_versions",
                "Object versions that this peer converted to another class as the leader",
                &self.converted_versions,
            ),
            ("conversion_bytes", "Bytes in those versions", &self.converted_bytes),
            (
                "conversion_failures",
                "Conversions that failed and will be retried",
                &self.conversion_failures,
            ),
        ];
        for (name, help, counter) in rows {
            registry.register(name, help, counter.clone());
        }
    }
}

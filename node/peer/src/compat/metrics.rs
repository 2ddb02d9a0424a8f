//! `FlowMetrics`: one flat view of the per-subsystem metrics.

use node_runtime::rpc::RequestLatency;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

use crate::federation::FederationMetrics;
use crate::objects::ObjectMetrics;
use crate::repair::GcMetrics;
use crate::search::SearchMetrics;

/// Defines the struct and its conversions from rows of `flat field: type = subsystem field`.
macro_rules! flow_metrics {
    ($($group:ident: $metrics:ident { $($flat:ident: $kind:ty = $field:ident,)* })*) => {
        /// Transfer, garbage collection, search and federation counters of one peer.
        #[derive(Clone, Debug, Default)]
        pub struct FlowMetrics {
            $($(pub $flat: $kind,)*)*
        }

        impl FlowMetrics {
            pub(super) fn sharing($($group: &$metrics),*) -> Self {
                Self { $($($flat: $group.$field.clone(),)*)* }
            }

            $(#[allow(clippy::needless_update, reason = "only some subsystems have newer metrics")]
            pub(super) fn $group(&self) -> $metrics {
                $metrics { $($field: self.$flat.clone(),)* ..Default::default() }
            })*

            /// Adds these metrics to a registry.
            pub fn register(&self, registry: &mut Registry) {
                $(self.$group().register(registry);)*
            }
        }
    };
}

flow_metrics! {
    objects: ObjectMetrics {
        uploads: Counter = uploads,
        upload_bytes: Counter = upload_bytes,
        uploads_failed: Counter = uploads_failed,
        copies_brought: Counter = copies_relayed,
        downloads: Counter = downloads,
        download_bytes: Counter = download_bytes,
        downloads_failed: Counter = downloads_failed,
        block_requests: Counter = block_requests,
        hedges: Counter = hedges,
        block_answers: RequestLatency = block_responses,
        corrupt_blocks: Counter = corrupt_blocks,
        repaired_blocks: Counter = repaired_blocks,
    }
    gc: GcMetrics {
        collected_blocks: Counter = collected_blocks,
        collected_bytes: Counter = collected_bytes,
    }
    search: SearchMetrics {
        searches: Counter = searches,
        searches_micros: Counter = searches_micros,
        indexed: Counter = indexed,
    }
    federation: FederationMetrics {
        listed: Counter = indexed_entries,
        pull_asked_bytes: Counter = pull_request_bytes,
        pulled_bytes: Counter = pulled_bytes,
        heads_refused: Counter = heads_refused,
        strangers_asked: Counter = requests,
        strangers_bytes: Counter = response_bytes,
        roots_announced: Counter = roots_announced,
        fetches: Counter = fetches,
        fetches_failed: Counter = fetches_failed,
        fetched_bytes: Counter = fetched_bytes,
    }
}

//! Counters of requests between peers.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

use crate::foreground::Served;

/// What is counted of requests, over all peers and classes.
#[derive(Clone, Debug, Default)]
pub struct RpcMetrics {
    /// Requests sent.
    pub requests_sent: Counter,
    /// Requests sent that were not answered in time.
    pub requests_timed_out: Counter,
    /// Requests served.
    pub requests_served: Counter,
    /// Blocks that were read for others whose clients wait for them.
    pub reads_served: Served,
    /// The same of blocks that were written.
    pub writes_served: Served,
    /// Requests refused as `busy`.
    pub requests_refused: Counter,
    /// Requests left unanswered because their sender ignores every bound.
    pub requests_dropped: Counter,
    /// Frames that were no message.
    pub malformed: Counter,
}

impl RpcMetrics {
    /// Adds these metrics to a registry.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("rpc");
        registry.register(
            "requests_sent",
            "Requests sent to other peers",
            self.requests_sent.clone(),
        );
        registry.register(
            "requests_timed_out",
            "Requests to other peers that timed out",
            self.requests_timed_out.clone(),
        );
        registry.register(
            "requests_served",
            "Requests from other peers served",
            self.requests_served.clone(),
        );
        registry.register(
            "reads_served",
            "Blocks read for client requests on other peers",
            self.reads_served.requests.clone(),
        );
        registry.register(
            "reads_served_microseconds",
            "Time spent reading blocks for client requests on other peers",
            self.reads_served.micros.clone(),
        );
        registry.register(
            "writes_served",
            "Blocks written for client requests on other peers",
            self.writes_served.requests.clone(),
        );
        registry.register(
            "writes_served_microseconds",
            "Time spent writing blocks for client requests on other peers",
            self.writes_served.micros.clone(),
        );
        registry.register(
            "requests_refused",
            "Requests from other peers rejected as busy",
            self.requests_refused.clone(),
        );
        registry.register(
            "requests_dropped",
            "Requests dropped without a response because the sender exceeded its limits",
            self.requests_dropped.clone(),
        );
        registry.register(
            "malformed_messages",
            "Messages from other peers that could not be decoded",
            self.malformed.clone(),
        );
    }
}

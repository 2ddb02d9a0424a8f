//! Prometheus metrics of requests between peers.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

use super::latency::RequestLatency;

/// RPC counters, summed over all peers and classes.
#[derive(Clone, Debug, Default)]
pub struct RpcMetrics {
    pub requests_sent: Counter,
    /// Outbound requests that timed out.
    pub requests_timed_out: Counter,
    pub requests_served: Counter,
    /// Block reads served for other peers' client requests.
    pub reads_served: RequestLatency,
    /// Block writes served for other peers' client requests.
    pub writes_served: RequestLatency,
    /// Requests refused as `busy`.
    pub requests_refused: Counter,
    /// Requests dropped without a response because their sender ignored the limits.
    pub requests_dropped: Counter,
    /// Frames that could not be decoded.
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

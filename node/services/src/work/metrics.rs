//! Prometheus metrics of the job queue.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// The metrics of one peer's queue. Clones share the counters.
#[derive(Clone, Debug, Default)]
pub struct WorkMetrics {
    /// Jobs added to this peer's queue.
    pub enqueued: Counter,
    /// Jobs from this peer's queue that any peer completed.
    pub done: Counter,
    /// Jobs from this peer's queue that failed permanently.
    pub died: Counter,
    /// Jobs started on this peer, from any queue.
    pub begun: Counter,
    /// Jobs started on this peer that came from other queues.
    pub stolen: Counter,
    /// Job queue messages sent.
    pub messages: Counter,
    /// Messages that were dropped, or could not be sent or decoded.
    pub messages_lost: Counter,
    /// Jobs in this peer's queue, excluding dead letters.
    pub depth: Gauge,
}

impl WorkMetrics {
    /// Adds these metrics to a registry.
    pub fn register(&self, registry: &mut Registry) {
        let rows = [
            ("work_enqueued", "Jobs added to this peer's queue", &self.enqueued),
            ("work_done", "Jobs from this peer's queue completed by any peer", &self.done),
            ("work_died", "Jobs from this peer's queue that failed permanently", &self.died),
            ("work_begun", "Jobs started on this peer, from any queue", &self.begun),
            (
                "work_stolen",
                "Jobs started on this peer that were stolen from other queues",
                &self.stolen,
            ),
            ("work_messages", "Job queue messages sent", &self.messages),
            (
                "work_messages_lost",
                "Job queue messages that could not be sent or decoded",
                &self.messages_lost,
            ),
        ];
        for (name, help, counter) in rows {
            registry.register(name, help, counter.clone());
        }
        registry.register("work_depth", "Jobs in this peer's queue", self.depth.clone());
    }
}

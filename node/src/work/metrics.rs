//! What the queue counts.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// Counters of one peer's queue. Clones count together.
#[derive(Clone, Debug, Default)]
pub struct WorkMetrics {
    /// Jobs put into this peer's queue.
    pub enqueued: Counter,
    /// Jobs of this peer's queue that were done, here or elsewhere.
    pub done: Counter,
    /// Jobs of this peer's queue that were given up.
    pub died: Counter,
    /// Jobs that this peer began, its own and those of others.
    pub begun: Counter,
    /// Those of others.
    pub stolen: Counter,
    /// Messages about work that were sent.
    pub messages: Counter,
    /// Messages that could not be sent, or were none.
    pub messages_lost: Counter,
    /// Jobs in this peer's queue, dead letters aside.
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

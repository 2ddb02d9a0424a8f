//! Prometheus metrics of Raft and the metadata state machine.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

/// Histogram buckets for proposal latency, in seconds: from a fast disk's sync to a client's
/// timeout.
const LATENCY_SECONDS: [f64; 12] =
    [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1.0, 3.0, 10.0];

/// One peer's Raft metrics.
#[derive(Clone, Debug)]
pub struct MetaMetrics {
    /// The current term.
    pub term: Gauge<u64, AtomicU64>,
    /// The position up to which the log is applied.
    pub applied: Gauge<u64, AtomicU64>,
    /// Whether this peer leads.
    pub is_leader: Gauge<u64, AtomicU64>,
    /// Leader changes that this peer observed.
    pub leader_changes: Counter,
    /// Commands that this peer proposed, for its own clients.
    pub proposals: Counter,
    /// Attempts to forward a proposal to the leader.
    pub proposals_forwarded: Counter,
    /// Proposals that ended with an unknown outcome.
    pub proposals_in_doubt: Counter,
    /// Proposal latency.
    pub proposal_seconds: Histogram,
    /// Linearizable reads.
    pub reads_latest: Counter,
    /// Read index requests, each of which can serve several reads.
    pub read_indexes: Counter,
    /// Entries applied since startup.
    pub entries_applied: Counter,
    /// Snapshots installed from other peers.
    pub snapshots_installed: Counter,
    /// Messages rejected for a wrong cluster, recipient or sender.
    pub messages_refused: Counter,
}

impl Default for MetaMetrics {
    fn default() -> Self {
        Self {
            term: Gauge::default(),
            applied: Gauge::default(),
            is_leader: Gauge::default(),
            leader_changes: Counter::default(),
            proposals: Counter::default(),
            proposals_forwarded: Counter::default(),
            proposals_in_doubt: Counter::default(),
            proposal_seconds: Histogram::new(LATENCY_SECONDS),
            reads_latest: Counter::default(),
            read_indexes: Counter::default(),
            entries_applied: Counter::default(),
            snapshots_installed: Counter::default(),
            messages_refused: Counter::default(),
        }
    }
}

impl MetaMetrics {
    /// Adds these metrics to a registry.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("meta");
        registry.register("term", "Current Raft term", self.term.clone());
        registry.register(
            "applied_entries",
            "Position up to which the Raft log is applied",
            self.applied.clone(),
        );
        registry.register(
            "is_leader",
            "1 if this peer is the Raft leader, otherwise 0",
            self.is_leader.clone(),
        );
        registry.register("leader_changes", "Leader changes observed", self.leader_changes.clone());
        registry.register(
            "proposals",
            "Commands proposed through this peer",
            self.proposals.clone(),
        );
        registry.register(
            "proposals_forwarded",
            "Attempts to forward a proposal to the leader",
            self.proposals_forwarded.clone(),
        );
        registry.register(
            "proposals_in_doubt",
            "Proposals that ended with an unknown outcome",
            self.proposals_in_doubt.clone(),
        );
        registry.register("proposal_seconds", "Proposal latency", self.proposal_seconds.clone());
        registry.register("reads_latest", "Linearizable reads", self.reads_latest.clone());
        registry.register(
            "read_indexes",
            "Read-index requests sent to a quorum",
            self.read_indexes.clone(),
        );
        registry.register(
            "applied_entries_counted",
            "Log entries applied since startup",
            self.entries_applied.clone(),
        );
        registry.register(
            "snapshots_installed",
            "Snapshots installed from other peers",
            self.snapshots_installed.clone(),
        );
        registry.register(
            "messages_refused",
            "Raft messages rejected for a wrong cluster, recipient or sender",
            self.messages_refused.clone(),
        );
    }
}

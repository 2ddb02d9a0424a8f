//! Spaces out the heartbeats to learners, so that a read costs the same in a cluster of any size.
//!
//! openraft sends every member a heartbeat at each tick and for each read index, although only the
//! voters' responses count. The leader therefore delays a learner's heartbeat, and openraft merges
//! those that become due meanwhile. To Raft this looks like a slow link. Entries and commit notices
//! use another client, and are not delayed.
//!
//! No response is ever invented, because that could promote a dead learner or confirm a stale read.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use node_runtime::env::Env;
use protocol_base::Instant;

use super::types::Metrics;
use super::watch::FairReceiver;

/// Raft's metrics, which exist only once Raft has started with its clients. Clones share them.
pub(super) type SharedMetrics = Arc<OnceLock<FairReceiver<Metrics>>>;

/// The pace of the heartbeats to one member.
pub(super) struct HeartbeatPace {
    metrics: SharedMetrics,
    last_sent: Option<Instant>,
}

impl HeartbeatPace {
    pub(super) const fn new(metrics: SharedMetrics) -> Self {
        Self { metrics, last_sent: None }
    }

    /// Waits until `interval` has passed since the last heartbeat, if `target` is a learner.
    pub(super) async fn wait(&mut self, env: &impl Env, target: u64, interval: Duration) {
        if let Some(last_sent) = self.last_sent.filter(|_| self.is_learner(target)) {
            env.sleep_until(last_sent.after(interval)).await;
        }
        self.last_sent = Some(env.now());
    }

    /// The members of either half of a joint configuration are voters.
    fn is_learner(&self, target: u64) -> bool {
        self.metrics.get().is_some_and(|metrics| {
            metrics.value().membership_config.membership().voter_ids().all(|id| id != target)
        })
    }
}

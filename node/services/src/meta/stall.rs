//! Detects metadata writes that make no progress, because the disk is full or hangs.
//!
//! Heartbeats need no disk, so Raft itself cannot tell such a peer from a healthy one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use node_runtime::env::Env;
use openraft::async_runtime::watch::WatchReceiver;
use protocol_base::{Fault, Kind};
use tracing::{info, warn};

use super::handle::Meta;

/// How often a pending write is checked. Counting checks instead of elapsed time keeps a suspended
/// or starved process from blaming its disk.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Checks without progress after which the disk counts as stuck: 5 s. With the election that
/// follows, that stays below the 10 s for which a read waits for a leader.
const STUCK_POLLS: u32 = 10;

/// Counts the checks for which one task's current write has made no progress. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct StallTimer(Arc<AtomicU32>);

impl StallTimer {
    /// Runs `write`, including its retries, and times it.
    pub(super) async fn time<E: Env, T>(&self, env: &E, write: impl Future<Output = T>) -> T {
        let count_polls = async {
            loop {
                env.sleep_until(env.now().after(POLL_INTERVAL)).await;
                if self.0.fetch_add(1, Ordering::Relaxed) == STUCK_POLLS - 1 {
                    warn!("a metadata write is stuck: the data disk is full or does not respond");
                }
            }
        };
        let outcome = tokio::select! {
            biased; // a finished write is not stalled
            outcome = write => outcome,
            never = count_polls => never,
        };
        if self.polls() >= STUCK_POLLS {
            info!("the stuck metadata write has ended");
        }
        self.note_progress();
        outcome
    }

    pub(super) fn note_progress(&self) {
        self.0.store(0, Ordering::Relaxed);
    }

    fn polls(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }
}

impl<E: Env> Meta<E> {
    fn stalled_polls(&self) -> u32 {
        self.log().stall_timer().polls().max(self.machine().stall_timer().polls())
    }

    pub(super) fn is_disk_stuck(&self) -> bool {
        self.stalled_polls() >= STUCK_POLLS
    }

    /// Describes a stuck disk, if this peer has one.
    pub(super) fn stuck_disk_reason(&self) -> Option<&'static str> {
        self.is_disk_stuck().then_some("this peer's data disk is full or does not respond")
    }

    /// Checks that the disk does not keep this peer from serving requests. A cluster's only member
    /// passes, because it still serves reads and clients have no alternative.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] while a metadata write is stuck.
    pub fn check_disk_progress(&self) -> Result<(), Fault> {
        match self.stuck_disk_reason() {
            Some(reason) if !self.has_only_state() => Err(Fault::new(Kind::Unavailable, reason)),
            Some(_) | None => Ok(()),
        }
    }

    /// Waits until a write stalls on a peer whose reads need not wait for it. Cancel-safe.
    pub(super) async fn until_stalled_alone(&self) {
        while self.stalled_polls() == 0 || !self.has_only_state() {
            self.env().sleep_until(self.env().now().after(POLL_INTERVAL)).await;
        }
    }

    /// Returns whether this peer is the only member and has applied all entries of earlier terms.
    ///
    /// No client can then have seen an entry that it has not applied, so its local state is
    /// linearizable. That does not hold with a learner, which may apply an entry first.
    fn has_only_state(&self) -> bool {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        metrics.state.is_leader()
            && metrics.membership_config.membership().nodes().count() == 1
            && metrics.last_applied.is_some_and(|applied| {
                applied.leader_id == metrics.vote.leader_id
                    && Some(applied) >= *metrics.membership_config.log_id()
            })
    }
}

//! The state that searches share with the indexer, and the rule for deferring a commit.
//!
//! A commit syncs every file of a new segment, which competes with the syncs of client writes. The
//! indexer therefore batches changes, and defers commits while there are no searches. A search asks
//! for a commit and waits for it, so that it finds what was written just before.

use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::Meta;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::Instant;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The longest that a change waits for a deferred commit.
const DEFER_MAX: Duration = Duration::from_secs(10);

/// No commit is deferred for this long after a search, so later ones have less to wait for.
const SEARCH_ACTIVE: Duration = Duration::from_secs(60);

/// How long a search waits for a commit. It then uses the last one and reports its age.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(2);

/// The freshness of the local index.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct IndexStatus {
    /// Whether the initial build has finished.
    pub(super) is_built: bool,
    /// When the oldest change arrived that is not yet searchable.
    pub(super) waits_since: Option<Instant>,
    searched_at: Option<Instant>,
    /// The log position that the last commit covers. `None` during a comparison and after a failure,
    /// when the next commit is too far off to wait for.
    committed: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct IndexProgress {
    status: Mutex<IndexStatus>,
    /// Signalled by a search that waits for a commit.
    pub(super) commit_wanted: Notify,
    commit_ended: Notify,
    /// Cancelled once Raft has stopped.
    pub(super) stopping: CancellationToken,
    /// Cancelled once the indexer has ended.
    pub(super) stopped: CancellationToken,
}

impl IndexProgress {
    pub(super) fn status(&self) -> MutexGuard<'_, IndexStatus> {
        self.status.lock()
    }

    /// Returns whether a commit may be deferred.
    pub(super) fn may_defer(&self, now: Instant) -> bool {
        let status = self.status();
        status.committed.is_some()
            && status.waits_since.is_some_and(|since| now.since(since) < DEFER_MAX)
            && status.searched_at.is_none_or(|at| now.since(at) >= SEARCH_ACTIVE)
    }

    /// Records the position of a commit, or that none is near, and wakes the searches that wait.
    pub(super) fn set_committed(&self, position: Option<u64>) {
        self.status().committed = position;
        self.commit_ended.notify_waiters();
    }

    /// Waits until the index has every change that this peer has applied so far.
    pub(super) async fn prepare_search<E: Env>(&self, meta: &Meta<E>) {
        let (env, applied) = (meta.env(), meta.applied());
        self.status().searched_at = Some(env.now());
        let caught_up = async {
            loop {
                // Create the future first, so that it sees a commit that ends right after the check.
                let ended = self.commit_ended.notified();
                // The indexer sets `waits_since` before it takes the changes, so read them first.
                let has_changes = !meta.changed_objects().is_empty();
                let IndexStatus { waits_since, committed, .. } = *self.status();
                let is_behind = committed.is_some_and(|position| position < applied);
                if !(is_behind && (has_changes || waits_since.is_some())) {
                    return;
                }
                self.commit_wanted.notify_one();
                ended.await;
            }
        };
        env.within(COMMIT_TIMEOUT, caught_up).await;
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::Instant;

    use super::{DEFER_MAX, IndexProgress, SEARCH_ACTIVE};

    #[test]
    fn commits_are_deferred_for_a_bounded_time_and_only_without_searches() {
        let progress = IndexProgress::default();
        let start = Instant::from_nanos(0);
        progress.status().waits_since = Some(start);
        assert!(!progress.may_defer(start), "the first update is committed");
        progress.set_committed(Some(1));
        assert!(progress.may_defer(start));
        assert!(!progress.may_defer(start.after(DEFER_MAX)));

        progress.status().searched_at = Some(start);
        assert!(!progress.may_defer(start));

        let later = start.after(SEARCH_ACTIVE);
        progress.status().waits_since = Some(later);
        assert!(progress.may_defer(later));
    }
}

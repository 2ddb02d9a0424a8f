//! The state that searches share with the indexer, and the rule for deferring a commit.
//!
//! A commit syncs every file of a new segment, which competes with the syncs of client writes. The
//! indexer therefore defers commits while there are no searches. The next search waits for one.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use node_runtime::env::Env;
use protocol_base::Instant;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The longest that a change waits for a deferred commit.
const DEFER_MAX: Duration = Duration::from_secs(10);

/// No commit is deferred for this long after a search, so only the first of a series waits.
const SEARCH_ACTIVE: Duration = Duration::from_secs(60);

/// How long a search waits for a deferred commit. It then uses the last one and reports its age.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(2);

/// The freshness of the local index.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct IndexStatus {
    /// Whether the initial build has finished.
    pub(super) is_built: bool,
    /// When the oldest change arrived that is not yet searchable.
    pub(super) waits_since: Option<Instant>,
    searched_at: Option<Instant>,
    is_deferred: bool,
}

#[derive(Debug, Default)]
pub(super) struct IndexProgress {
    status: Mutex<IndexStatus>,
    /// Signalled by a search that waits for a deferred commit.
    pub(super) commit_wanted: Notify,
    deferral_ended: Notify,
    /// Cancelled once Raft has stopped.
    pub(super) stopping: CancellationToken,
    /// Cancelled once the indexer has ended.
    pub(super) stopped: CancellationToken,
}

impl IndexProgress {
    pub(super) fn status(&self) -> MutexGuard<'_, IndexStatus> {
        // A poisoned lock still holds consistent data.
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Defers a commit if that is allowed, and returns whether it did.
    pub(super) fn try_defer(&self, now: Instant) -> bool {
        let mut status = self.status();
        let may_defer = status.is_built
            && status.waits_since.is_some_and(|since| now.since(since) < DEFER_MAX)
            && status.searched_at.is_none_or(|at| now.since(at) >= SEARCH_ACTIVE);
        status.is_deferred |= may_defer;
        may_defer
    }

    /// Releases the searches that wait for a commit, because it has finished or failed.
    pub(super) fn end_deferral(&self) {
        self.status().is_deferred = false;
        self.deferral_ended.notify_waiters();
    }

    /// Waits until a search would see what it could have seen without deferred commits.
    pub(super) async fn prepare_search(&self, env: &impl Env) {
        // Create the future first, so that it sees a commit that ends right after the check.
        let ended = self.deferral_ended.notified();
        if self.note_search(env.now()) {
            self.commit_wanted.notify_one();
            env.within(COMMIT_TIMEOUT, ended).await;
        }
    }

    /// Records a search, and returns whether a commit is deferred.
    fn note_search(&self, now: Instant) -> bool {
        let mut status = self.status();
        status.searched_at = Some(now);
        status.is_deferred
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
        assert!(!progress.try_defer(start), "the first update is committed");
        progress.status().is_built = true;
        assert!(progress.try_defer(start));
        assert!(!progress.try_defer(start.after(DEFER_MAX)));

        assert!(progress.note_search(start), "a search waits for the deferred commit");
        assert!(!progress.try_defer(start));
        progress.end_deferral();
        assert!(!progress.note_search(start));

        let later = start.after(SEARCH_ACTIVE);
        progress.status().waits_since = Some(later);
        assert!(progress.try_defer(later));
    }
}

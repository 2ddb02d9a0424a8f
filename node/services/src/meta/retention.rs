//! Keeps the leader's log while a follower catches up from a snapshot, within a bound.
//!
//! openraft purges the log during a snapshot transfer. Under steady writes, the follower would then
//! need another snapshot as soon as it has installed one. The leader therefore defers compaction
//! from the first page until the follower has also received the entries that followed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use protocol_base::Instant;

/// The most compactions in a row that are deferred. openraft attempts one per `snapshot_entries`.
const DEFERRALS_MAX: u64 = 50;

/// How long the log is kept for a follower that accepts nothing.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Decides when the log may be compacted. Clones share the state.
#[derive(Clone, Debug)]
pub(super) struct LogRetention {
    entries_kept: u64,
    /// How far behind the last compaction a follower may still be served from the log.
    lag_max: u64,
    state: Arc<Mutex<RetentionState>>,
}

#[derive(Debug, Default)]
struct RetentionState {
    /// The followers that are catching up, and when each last accepted data.
    catching_up: BTreeMap<u64, Instant>,
    /// Compactions deferred since the last one.
    deferrals: u64,
    /// The applied index at the last compaction since startup.
    compacted: u64,
}

impl LogRetention {
    pub(super) fn new(snapshot_entries: u64, entries_kept: u64) -> Self {
        // A compaction leaves fewer than twice `entries_kept` entries.
        let lag_max = snapshot_entries
            .saturating_mul(DEFERRALS_MAX)
            .saturating_add(entries_kept.saturating_mul(2));
        Self { entries_kept, lag_max, state: Arc::default() }
    }

    fn state(&self) -> MutexGuard<'_, RetentionState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that `follower` stored a snapshot page.
    pub(super) fn page_stored(&self, follower: u64, now: Instant) {
        self.state().catching_up.insert(follower, now);
    }

    /// Records that `follower` stored entries and still lacks `lag` committed ones.
    pub(super) fn entries_stored(&self, follower: u64, lag: u64, now: Instant) {
        let mut state = self.state();
        if lag <= self.entries_kept {
            state.catching_up.remove(&follower);
        } else if let Some(active_at) = state.catching_up.get_mut(&follower) {
            *active_at = now;
        }
    }

    /// Returns whether to compact the log at index `applied`, and records the decision.
    pub(super) fn try_compact(&self, applied: u64, now: Instant) -> bool {
        let mut state = self.state();
        state.catching_up.retain(|_, active_at| now.since(*active_at) < STALL_TIMEOUT);
        if !state.catching_up.is_empty() && state.deferrals < DEFERRALS_MAX {
            state.deferrals += 1;
            return false;
        }
        (state.deferrals, state.compacted) = (0, applied);
        true
    }

    /// Returns whether replication from entry `index` must fail, which makes openraft send a
    /// snapshot. It never purges entries that it is replicating, however slow the follower is.
    pub(super) fn is_too_old(&self, index: u64) -> bool {
        index.saturating_add(self.lag_max) < self.state().compacted
    }
}

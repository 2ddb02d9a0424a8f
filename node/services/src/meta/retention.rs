//! Keeps the leader's log while a follower catches up from a snapshot, as [`CatchUp`] decides.
//!
//! openraft purges the log during a snapshot transfer. Under steady writes, the follower would then
//! need another snapshot as soon as it has installed one.

use std::sync::Arc;

use node_runtime::env::{Disk, Env};
use parking_lot::{Mutex, MutexGuard};
use protocol_metadata::raft::CatchUp;

use super::handle::Meta;

/// A log that is extended for a joiner leaves one part in this many of the disk free, up to
/// [`FREE_BYTES_MAX`]. That is twice the block store's reserve.
const FREE_DIVISOR: u64 = 50;
const FREE_BYTES_MAX: u64 = 2 << 30;

/// Decides when the log may be compacted. Clones share the state.
#[derive(Clone, Debug)]
pub(super) struct LogRetention(Arc<Mutex<CatchUp>>);

impl LogRetention {
    pub(super) fn new(snapshot_entries: u64, entries_kept: u64) -> Self {
        Self(Arc::new(Mutex::new(CatchUp::new(snapshot_entries, entries_kept))))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, CatchUp> {
        self.0.lock()
    }

    /// Returns whether to compact the log at index `applied`, and records the decision.
    pub(super) async fn try_compact<E: Env>(&self, env: &E, applied: u64) -> bool {
        let is_extended = self.lock().is_extended();
        let has_room = !is_extended
            || env.disk().metadata_space().await.is_ok_and(|space| {
                space.free_bytes > (space.total_bytes / FREE_DIVISOR).min(FREE_BYTES_MAX)
            });
        self.lock().try_compact(applied, !has_room, env.now())
    }
}

impl<E: Env> Meta<E> {
    /// Delays one log entry if a joining peer could not catch up otherwise.
    pub(super) async fn wait_for_joiners(&self) {
        let start = self.machine().retention().lock().schedule_proposal(self.env().now());
        if let Some(start) = start {
            self.env().sleep_until(start).await;
        }
    }
}

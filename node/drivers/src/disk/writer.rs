//! Group commit for one database: queued batches share one WAL write and one sync.
//!
//! Batches are written in queue order, and a buffered batch completes as soon as it is written. One
//! thread writes new batches while the other syncs, so applying a committed Raft entry does not
//! wait for an unrelated sync. A failed sync is never retried.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use node_runtime::env::{Batch, Database, DiskError, Durability, Space};
use parking_lot::Mutex;
use protocol_base::limits::{
    DISK_GROUP_BYTES_MAX, DISK_LANE_CALLS_MAX, DISK_RESERVE_BYTES_MAX, DISK_RESERVE_BYTES_MIN,
};
use tokio::sync::{mpsc, oneshot};

use super::file::space_at;
use super::index::{self, Index};
use super::thread_pool::Health;

/// Batches up to this size may use half of the reserve, because freeing space needs them.
const SMALL_BATCH_BYTES_MAX: usize = 64 << 10;

type Reply = oneshot::Sender<Result<(), DiskError>>;

/// A queued batch.
pub(super) struct Write {
    pub(super) batch: Batch,
    pub(super) durability: Durability,
    pub(super) reply: Reply,
    pub(super) queued: QueuedGuard,
}

/// The number of batches that are queued or being written. Clones share the count.
#[derive(Clone, Debug, Default)]
pub(super) struct Queued(Arc<AtomicUsize>);

/// Counts one batch in [`Queued`] until it is dropped.
pub(super) struct QueuedGuard(Queued);

impl Queued {
    /// Call this before queueing a batch, so that the count is never zero while one is queued.
    pub(super) fn enter(&self) -> QueuedGuard {
        self.0.fetch_add(1, Ordering::SeqCst);
        QueuedGuard(self.clone())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.load(Ordering::SeqCst) == 0
    }
}

impl Drop for QueuedGuard {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::SeqCst);
    }
}

/// The state that the two writer threads of a database share.
pub(super) struct Writer {
    pub(super) database: Database,
    pub(super) index: Arc<Index>,
    pub(super) health: Health,
    /// The database directory.
    pub(super) dir: PathBuf,
    /// Wakes one idle thread. A sender rings it after queueing a batch.
    pub(super) doorbell: async_channel::Receiver<()>,
    /// The thread that holds this lock writes the next batches.
    pub(super) queue: Mutex<mpsc::Receiver<Write>>,
    /// Serialises syncs. A thread that wrote during the other's sync then runs its own.
    pub(super) syncing: Mutex<()>,
}

impl Writer {
    /// Writes until all senders are gone.
    pub(super) fn run(&self) {
        loop {
            let is_open = self.doorbell.recv_blocking().is_ok();
            while let Some(written) = self.write_until_sync() {
                self.sync(written);
            }
            if !is_open {
                return;
            }
        }
    }

    /// Writes groups until one contains batches that need a sync, and returns their callers.
    /// Returns `None` when the queue is empty.
    fn write_until_sync(&self) -> Option<Vec<Reply>> {
        let mut queue = self.queue.lock();
        loop {
            let first = queue.try_recv().ok()?;
            let mut bytes = put_bytes(&first.batch);
            let mut group = vec![first];
            while group.len() < DISK_LANE_CALLS_MAX && bytes < DISK_GROUP_BYTES_MAX {
                let Ok(write) = queue.try_recv() else { break };
                bytes += put_bytes(&write.batch);
                group.push(write);
            }
            let unsynced = self.write_group(group);
            if !unsynced.is_empty() {
                return Some(unsynced);
            }
        }
    }

    /// Writes a group atomically, and returns the callers that wait for a sync.
    fn write_group(&self, group: Vec<Write>) -> Vec<Reply> {
        let (accepted, refused): (Vec<_>, Vec<_>) = match space_at(&self.dir, &self.health) {
            Ok(space) => group
                .into_iter()
                .partition(|write| has_room_for(&write.batch, self.database, space)),
            Err(_) => (group, Vec::new()),
        };
        reply_to_all(callers(refused), &Err(DiskError::Full), &self.health);
        if accepted.is_empty() {
            return Vec::new();
        }
        let batches = accepted.iter().map(|write| &write.batch);
        let written = self.health.check().and_then(|()| self.index.write(batches));
        if written.is_err() {
            reply_to_all(callers(accepted), &written, &self.health);
            return Vec::new();
        }
        let is_synced = |write: &Write| write.durability == Durability::Synced;
        let (synced, buffered): (Vec<_>, Vec<_>) = accepted.into_iter().partition(is_synced);
        reply_to_all(callers(buffered), &written, &self.health);
        callers(synced)
    }

    /// Syncs all earlier writes and replies to `written`.
    fn sync(&self, written: Vec<Reply>) {
        let _syncing = self.syncing.lock();
        // If the other thread's sync failed, a successful one here would prove nothing.
        let synced = self.health.check().and_then(|()| self.index.sync());
        reply_to_all(written, &synced, &self.health);
    }
}

/// Stops counting the batches as queued, and returns their callers.
fn callers(writes: Vec<Write>) -> Vec<Reply> {
    let caller = |Write { reply, queued, .. }| {
        drop(queued);
        reply
    };
    writes.into_iter().map(caller).collect()
}

fn reply_to_all(callers: Vec<Reply>, outcome: &Result<(), DiskError>, health: &Health) {
    for reply in callers {
        let result = match outcome {
            Ok(()) => Ok(()),
            Err(DiskError::Full) => Err(DiskError::Full),
            Err(error) => Err(health.fail(error.to_string())),
        };
        // The caller may have been cancelled.
        reply.send(result).ok();
    }
}

/// Writes a buffered batch on the current thread. Use it only when no earlier batch is queued.
pub(super) fn write_now(
    database: Database,
    index: &Index,
    health: &Health,
    dir: &Path,
    batch: &Batch,
) -> Result<(), DiskError> {
    if space_at(dir, health).is_ok_and(|space| !has_room_for(batch, database, space)) {
        return Err(DiskError::Full);
    }
    index.write(std::iter::once(batch))
}

fn has_room_for(batch: &Batch, database: Database, space: Space) -> bool {
    let reserve = reserve_bytes(space.total_bytes);
    let is_small = put_bytes(batch) <= SMALL_BATCH_BYTES_MAX;
    space.free_bytes
        >= match database {
            Database::Blocks if !is_small => reserve,
            Database::Blocks => deletion_floor_bytes(space.total_bytes),
            // Metadata is refused last, because deleting anything needs Raft.
            Database::Metadata => reserve / 4,
        }
}

/// Returns the free space to keep in reserve, so that RocksDB never hits a full disk. When version
/// 11.8.1 did, it refused writes for a measured 20 s after space was freed. The binding has no
/// resume call, so only reopening would clear that sooner.
fn reserve_bytes(device_bytes: u64) -> u64 {
    (device_bytes / 128).clamp(DISK_RESERVE_BYTES_MIN, DISK_RESERVE_BYTES_MAX)
}

/// Returns the free space below which the block index refuses even the small batches that free space.
#[must_use]
pub fn deletion_floor_bytes(device_bytes: u64) -> u64 {
    reserve_bytes(device_bytes) / 2
}

fn put_bytes(batch: &Batch) -> usize {
    batch.changes.iter().map(index::put_bytes).sum()
}

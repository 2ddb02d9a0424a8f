//! Serialises the retries of conflicting edits to one object.
//!
//! Each peer has its own queue per object, and the metadata arbitrates between peers. An edit that
//! waits longer than [`QUEUE_TIMEOUT`] proceeds without the lock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::Env;
use parking_lot::{Mutex, MutexGuard};
use protocol_metadata::metadata::ObjectName;
use tokio::sync::OwnedMutexGuard;

/// How long an edit waits for those ahead of it.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(15);

type ObjectQueue = Arc<tokio::sync::Mutex<()>>;

/// The per-object queues, at most one per active edit. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct EditQueues(Arc<Mutex<BTreeMap<ObjectName, ObjectQueue>>>);

impl EditQueues {
    fn queues(&self) -> MutexGuard<'_, BTreeMap<ObjectName, ObjectQueue>> {
        self.0.lock()
    }

    /// Waits for the object's lock. Returns `None` on timeout.
    pub(super) async fn take<E: Env>(&self, env: &E, name: &ObjectName) -> Option<EditGuard> {
        let queue = Arc::clone(self.queues().entry(name.clone()).or_default());
        let entry =
            QueueEntry { edit_queues: self.clone(), name: name.clone(), queue: Arc::clone(&queue) };
        let guard = env.within(QUEUE_TIMEOUT, queue.lock_owned()).await?;
        Some(EditGuard { _guard: guard, _entry: entry })
    }
}

/// Membership in a queue. The last member to leave removes the queue.
#[derive(Debug)]
struct QueueEntry {
    edit_queues: EditQueues,
    name: ObjectName,
    queue: ObjectQueue,
}

impl Drop for QueueEntry {
    fn drop(&mut self) {
        let mut queues = self.edit_queues.queues();
        // Only the map and this entry hold the queue.
        if Arc::strong_count(&self.queue) <= 2 {
            queues.remove(&self.name);
        }
    }
}

/// The local lock on an object. Field order matters: the guard must drop first.
#[derive(Debug)]
pub(super) struct EditGuard {
    _guard: OwnedMutexGuard<()>,
    _entry: QueueEntry,
}

//! Serialises the retries of conflicting edits to one object.
//!
//! Each peer has its own queue per object, and the metadata arbitrates between peers. An edit that
//! waits longer than [`PATIENCE`] proceeds without the lock.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use protocol::metadata::ObjectName;
use tokio::sync::OwnedMutexGuard;

use crate::env::Env;

/// How long an edit waits for those ahead of it.
const PATIENCE: Duration = Duration::from_secs(15);

type Line = Arc<tokio::sync::Mutex<()>>;

/// The per-object queues, at most one per active edit. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Turns(Arc<Mutex<BTreeMap<ObjectName, Line>>>);

impl Turns {
    fn lines(&self) -> MutexGuard<'_, BTreeMap<ObjectName, Line>> {
        // No update spans a possible panic, so a poisoned map is still valid.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for the object's lock. Returns `None` on timeout.
    pub(super) async fn take<E: Env>(&self, env: &E, name: &ObjectName) -> Option<Turn> {
        let line = Arc::clone(self.lines().entry(name.clone()).or_default());
        let place = Place { turns: self.clone(), name: name.clone(), line: Arc::clone(&line) };
        let guard = env.within(PATIENCE, line.lock_owned()).await?;
        Some(Turn { _guard: guard, _place: place })
    }
}

/// Membership in a queue. The last member to leave removes the queue.
#[derive(Debug)]
struct Place {
    turns: Turns,
    name: ObjectName,
    line: Line,
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut lines = self.turns.lines();
        // Only the map and this entry hold the queue.
        if Arc::strong_count(&self.line) <= 2 {
            lines.remove(&self.name);
        }
    }
}

/// The local lock on an object. Field order matters: the guard must drop first.
#[derive(Debug)]
pub(super) struct Turn {
    _guard: OwnedMutexGuard<()>,
    _place: Place,
}

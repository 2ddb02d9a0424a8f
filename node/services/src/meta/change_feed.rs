//! This peer's ring of recent changes, shared by the state machine and the HTTP API.
//!
//! Readers poll it, so a write wakes none of them, however many are waiting.

use std::sync::Arc;

use node_runtime::env::Env;
use parking_lot::{Mutex, MutexGuard};
use protocol_metadata::metadata::feed::Ring;

use super::handle::Meta;

/// A handle to the ring. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct ChangeFeed(Arc<Mutex<Ring>>);

impl ChangeFeed {
    pub(super) fn new(applied: u64) -> Self {
        Self(Arc::new(Mutex::new(Ring::new(applied))))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Ring> {
        self.0.lock()
    }
}

impl<E: Env> Meta<E> {
    /// Calls `read` with the ring, which blocks the state machine meanwhile. The ring covers
    /// every entry that [`Meta::applied`] counts, and none that a read cannot see yet.
    pub fn with_change_feed<T>(&self, read: impl FnOnce(&Ring) -> T) -> T {
        read(&self.machine().feed().lock())
    }

    /// Sets the memory that the change feed may use.
    pub fn resize_change_feed(&self, bytes_max: u64) {
        self.machine().feed().lock().resize(bytes_max);
    }
}

//! Records the operations of one history, with logical start and end times.

use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// Long enough for operations to conflict, and short enough to check quickly.
const OPERATIONS_MAX: u64 = 240;

/// Each unknown outcome can double the cost of the check.
const UNKNOWN_MAX: u64 = 5;

/// A logical clock shared by all clients.
#[derive(Debug, Default)]
pub(super) struct Clock(AtomicU64);

impl Clock {
    /// Returns a timestamp later than all previous ones.
    pub(super) fn tick(&self) -> u64 {
        self.0.fetch_add(1, Ordering::SeqCst)
    }
}

/// One recorded operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Event<T> {
    /// The operation took effect after this time.
    pub(super) begin: u64,
    /// The operation took effect before this time. `None` means that it may still take effect.
    pub(super) end: Option<u64>,
    /// The request and its result.
    pub(super) operation: T,
}

/// The operations of one history.
#[derive(Debug)]
pub(super) struct Record<T> {
    events: Mutex<Vec<Event<T>>>,
    begun: AtomicU64,
    unknown: AtomicU64,
}

impl<T> Default for Record<T> {
    fn default() -> Self {
        Self { events: Mutex::default(), begun: AtomicU64::new(0), unknown: AtomicU64::new(0) }
    }
}

impl<T: Clone> Record<T> {
    pub(super) fn is_full(&self) -> bool {
        self.begun.load(Ordering::Relaxed) >= OPERATIONS_MAX
            || self.unknown.load(Ordering::Relaxed) >= UNKNOWN_MAX
    }

    /// Counts an operation that is about to be sent, and returns its start time.
    pub(super) fn begin(&self, clock: &Clock) -> u64 {
        self.begun.fetch_add(1, Ordering::Relaxed);
        clock.tick()
    }

    /// Records an operation whose response has just arrived.
    pub(super) fn answered(&self, clock: &Clock, begin: u64, operation: T) {
        self.push(Event { begin, end: Some(clock.tick()), operation });
    }

    /// Records an operation that may take effect at any time after `begin`, or never.
    pub(super) fn unknown(&self, begin: u64, operation: T) {
        self.unknown.fetch_add(1, Ordering::Relaxed);
        self.push(Event { begin, end: None, operation });
    }

    fn push(&self, event: Event<T>) {
        self.events.lock().push(event);
    }

    pub(super) fn events(&self) -> Vec<Event<T>> {
        self.events.lock().clone()
    }
}

//! Whether the writer gets on, for whoever watches it from outside.
//!
//! Owns a count of its steps. Never: touches the disk, or says how long a step may take.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The steps of a writer, each of which is a bounded amount of work.
#[derive(Debug, Default)]
pub(super) struct Pulse {
    steps: AtomicU64,
    is_at_work: AtomicBool,
}

impl Pulse {
    /// Notes that a step begins.
    pub(super) fn begin(&self) {
        self.advance();
        self.is_at_work.store(true, Ordering::Relaxed);
    }

    /// Notes that the disk has done something.
    pub(super) fn advance(&self) {
        self.steps.fetch_add(1, Ordering::Relaxed);
    }

    /// Notes that what comes now may take any time.
    pub(super) fn rest(&self) {
        self.is_at_work.store(false, Ordering::Relaxed);
    }

    /// Returns the number of the step under way, if one is.
    pub(super) fn step(&self) -> Option<u64> {
        self.is_at_work.load(Ordering::Relaxed).then(|| self.steps.load(Ordering::Relaxed))
    }
}

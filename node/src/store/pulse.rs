//! A progress counter that lets the watchdog detect a stalled writer.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Counts the writer's steps, each of which is a bounded amount of work.
#[derive(Debug, Default)]
pub(super) struct Pulse {
    steps: AtomicU64,
    is_at_work: AtomicBool,
}

impl Pulse {
    /// Records the start of a step.
    pub(super) fn begin(&self) {
        self.advance();
        self.is_at_work.store(true, Ordering::Relaxed);
    }

    /// Records progress within a step.
    pub(super) fn advance(&self) {
        self.steps.fetch_add(1, Ordering::Relaxed);
    }

    /// Records that the writer is idle or doing unbounded work, so that it does not count as
    /// stalled.
    pub(super) fn rest(&self) {
        self.is_at_work.store(false, Ordering::Relaxed);
    }

    /// Returns the counter, or `None` if no step is running.
    pub(super) fn step(&self) -> Option<u64> {
        self.is_at_work.load(Ordering::Relaxed).then(|| self.steps.load(Ordering::Relaxed))
    }
}

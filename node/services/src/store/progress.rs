//! A progress counter that lets the watchdog detect a stalled writer.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Counts the writer's steps, each of which is a bounded amount of work.
#[derive(Debug, Default)]
pub(super) struct Progress {
    steps: AtomicU64,
    is_busy: AtomicBool,
}

impl Progress {
    /// Records the start of a step.
    pub(super) fn begin(&self) {
        self.advance();
        self.is_busy.store(true, Ordering::Relaxed);
    }

    /// Records progress within a step.
    pub(super) fn advance(&self) {
        self.steps.fetch_add(1, Ordering::Relaxed);
    }

    /// Records that the writer is idle or doing unbounded work, so that it does not count as
    /// stalled.
    pub(super) fn pause(&self) {
        self.is_busy.store(false, Ordering::Relaxed);
    }

    /// Returns the counter, or `None` if no step is running.
    pub(super) fn step(&self) -> Option<u64> {
        self.is_busy.load(Ordering::Relaxed).then(|| self.steps.load(Ordering::Relaxed))
    }
}

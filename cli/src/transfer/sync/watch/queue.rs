//! Shares the schedule between the observers of changes and the loop that runs the passes.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use super::schedule::{POLL_INTERVAL, Schedule};
use crate::output;

/// How long to collect changes after the first, so that a burst wakes the loop once.
const GATHER_TIME: Duration = Duration::from_millis(10);

#[derive(Debug)]
pub(super) struct Queue {
    schedule: Mutex<Schedule>,
    changed: Notify,
}

impl Queue {
    pub(super) fn new(settle: Duration) -> Self {
        Self { schedule: Mutex::new(Schedule::new(settle, Instant::now())), changed: Notify::new() }
    }

    /// Calls `act` with the schedule and the current time.
    pub(super) fn with<T>(&self, act: impl FnOnce(&mut Schedule, Instant) -> T) -> T {
        act(&mut self.schedule.lock().unwrap_or_else(PoisonError::into_inner), Instant::now())
    }

    pub(super) fn change(&self, path: &str) {
        self.with(|schedule, now| schedule.change(path, now));
        self.changed.notify_one();
    }

    pub(super) fn rename(&self, from: &str, to: &str) {
        self.with(|schedule, now| schedule.rename(from, to, now));
        self.changed.notify_one();
    }

    pub(super) fn rescan(&self) {
        self.with(|schedule, now| schedule.rescan(now));
        self.changed.notify_one();
    }

    /// Falls back to frequent full passes. Prints `reason` unless the watch already polls.
    pub(super) fn start_polling(&self, reason: &str) {
        if self.with(|schedule, now| schedule.set_polling(true, now)) {
            let seconds = POLL_INTERVAL.as_secs();
            output::warning(&format!(
                "{reason}; until changes can be observed, rescanning every {seconds} s"
            ));
        }
        self.changed.notify_one();
    }

    /// Returns whether the watch was polling.
    pub(super) fn stop_polling(&self) -> bool {
        self.with(|schedule, now| schedule.set_polling(false, now))
    }

    /// Waits until `deadline` or the next change.
    pub(super) async fn wait(&self, deadline: Instant) {
        if tokio::time::timeout_at(deadline.into(), self.changed.notified()).await.is_ok() {
            tokio::time::sleep(GATHER_TIME).await;
        }
    }
}

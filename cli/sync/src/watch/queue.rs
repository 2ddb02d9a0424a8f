//! Shares the schedule, the backlog and the open files between the observers of changes and the passes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cli_base::output;
use cli_plan::backlog::{Backlog, Tick};
use cli_plan::one_way::SyncState;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::schedule::{POLL_INTERVAL, Schedule};
use super::writers::{OpenFile, Writers};

/// How long to collect changes after the first, so that a burst wakes the loop once.
const GATHER_TIME: Duration = Duration::from_millis(10);

#[derive(Debug)]
pub(crate) struct Queue {
    backlog: Mutex<Backlog>,
    writers: Mutex<Writers>,
    schedule: Mutex<Schedule>,
    changed: Notify,
}

impl Queue {
    pub(crate) fn new(settle: Duration) -> Self {
        Self {
            backlog: Mutex::default(),
            writers: Mutex::new(Writers::new(settle)),
            schedule: Mutex::new(Schedule::new(settle, Instant::now())),
            changed: Notify::new(),
        }
    }

    /// Calls `act` with the schedule and the current time.
    pub(super) fn with<T>(&self, act: impl FnOnce(&mut Schedule, Instant) -> T) -> T {
        act(&mut self.schedule.lock(), Instant::now())
    }

    pub(super) fn change(&self, path: &str) {
        self.backlog().change(path);
        self.with(|schedule, now| schedule.change(path, now));
        self.changed.notify_one();
    }

    pub(super) fn rename(&self, from: &str, to: &str) {
        self.backlog().moves(&[from], &[to]);
        self.writers().rename(from, to);
        self.with(|schedule, now| schedule.rename(from, to, now));
        self.changed.notify_one();
    }

    pub(crate) fn rescan(&self) {
        self.backlog().lose_track();
        self.with(|schedule, now| schedule.rescan(now));
        self.changed.notify_one();
    }

    pub(crate) fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock()
    }

    pub(super) fn writers(&self) -> MutexGuard<'_, Writers> {
        self.writers.lock()
    }

    /// Calls [`Backlog::settle`], and schedules the deletions that it releases.
    pub(crate) fn settle<'a>(
        &self,
        state: &SyncState<'a>,
        covers: Option<&dyn Fn(&str) -> bool>,
        started: Tick,
    ) -> Vec<&'a str> {
        let (waiting, released) = self.backlog().settle(state, covers, started);
        self.with(|schedule, now| {
            released.paths.iter().for_each(|path| schedule.revisit(path, now, now));
            if released.needs_rescan {
                schedule.rescan(now);
            }
        });
        waiting
    }

    pub(crate) fn is_open(&self, path: &str) -> bool {
        self.writers().next_upload(path).is_some()
    }

    /// Returns the open files of a pass, and schedules another pass for those that must wait.
    pub(crate) fn open_files(
        &self,
        is_in_pass: impl Fn(&str) -> bool,
    ) -> BTreeMap<String, OpenFile> {
        let files = self.writers().take(is_in_pass, Instant::now());
        let waiting = files.iter().filter(|(_, state)| **state == OpenFile::Waiting);
        waiting.for_each(|(path, _)| self.postpone(path));
        files
    }

    /// Schedules a pass for the next upload of an open file.
    pub(crate) fn postpone(&self, path: &str) {
        let at = self.writers().next_upload(path);
        self.with(|schedule, now| schedule.revisit(path, at.unwrap_or(now), now));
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

    pub(crate) fn is_pending(&self, path: &str) -> bool {
        self.with(|schedule, _| schedule.is_pending(path))
    }

    pub(crate) fn changing(&self, limit: usize, is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
        self.with(|schedule, _| {
            schedule.changing().filter(|it| is_wanted(it)).take(limit).cloned().collect()
        })
    }

    /// Waits until `deadline` or the next change.
    pub(super) async fn wait(&self, deadline: Instant) {
        if tokio::time::timeout_at(deadline.into(), self.changed.notified()).await.is_ok() {
            tokio::time::sleep(GATHER_TIME).await;
        }
    }
}

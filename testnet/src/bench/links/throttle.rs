//! Models a slower processor by stopping processes for part of every few milliseconds. Unlike a cgroup's quota, this
//! needs no privileges, and also slows a process that is mostly idle.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

/// Short compared with the time that a block takes on a link.
const PERIOD: Duration = Duration::from_millis(10);

/// Dropping it lets the processes run freely again.
#[derive(Debug)]
pub(super) struct Throttle {
    stop: SyncSender<()>,
    thread: Option<JoinHandle<()>>,
}

impl Throttle {
    /// Lets the processes run for `percent` of the time.
    pub(super) fn start(pids: impl Iterator<Item = u32>, percent: u32) -> Self {
        let pids: Vec<Pid> = pids.filter_map(|pid| Pid::from_raw(pid.try_into().ok()?)).collect();
        let signal_all = move |signal| {
            for pid in &pids {
                // The benchmark itself reports a server that has ended.
                kill_process(*pid, signal).ok();
            }
        };
        let running = PERIOD * percent / 100;
        let (stop, stopped) = mpsc::sync_channel(1);
        let thread = thread::spawn(move || {
            while stopped.recv_timeout(running) == Err(RecvTimeoutError::Timeout) {
                signal_all(Signal::STOP);
                thread::sleep(PERIOD.saturating_sub(running));
                signal_all(Signal::CONT);
            }
        });
        Self { stop, thread: Some(thread) }
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        self.stop.send(()).ok();
        drop(self.thread.take().map(JoinHandle::join));
    }
}

//! Decides when a child process has run out of time.
//!
//! Elapsed time says nothing about a file, because the child has a low priority. The watchdog
//! therefore counts the time that the child computes or sleeps, but not the time that it waits for
//! a CPU or a disk, or is suspended.

use std::fs;
use std::pin::pin;
use std::time::Duration;

use protocol_federation::text::SkipReason;

use super::Failure;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// The unit of CPU times in `/proc`.
const CLOCK_TICK: Duration = Duration::from_millis(10);

/// The most threads of a media decoder. Some start one per CPU.
const THREADS_MAX: usize = 512;

pub(super) struct Watchdog {
    process: u32,
    time_limit: Duration,
    cpu_time: Duration,
    /// How long the child has slept since it last accepted a chunk of the file.
    sleep_time: Duration,
    peak_memory_bytes: u64,
    threads: usize,
}

impl Watchdog {
    pub(super) fn new(process: u32, time_limit: Duration) -> Self {
        Self {
            process,
            time_limit,
            cpu_time: Duration::ZERO,
            sleep_time: Duration::ZERO,
            peak_memory_bytes: 0,
            threads: 1,
        }
    }

    /// Waits for `step`, unless the child runs out of time first.
    pub(super) async fn guard<F: Future>(&mut self, step: F) -> Result<F::Output, Failure> {
        let mut step = pin!(step);
        self.sleep_time = Duration::ZERO;
        while self.cpu_time + self.sleep_time < self.time_limit {
            if let Ok(output) = tokio::time::timeout(SAMPLE_INTERVAL, step.as_mut()).await {
                return Ok(output);
            }
            self.sample()
                .ok_or_else(|| Failure::retry("cannot read the parser's state in /proc"))?;
            if self.threads > THREADS_MAX {
                return Err(Failure::Skip(SkipReason::OutOfMemory));
            }
        }
        Err(Failure::Skip(SkipReason::Timeout))
    }

    /// Returns the time that the child has used, rounded up to the next sample.
    pub(super) fn time_used(&self) -> Duration {
        self.cpu_time + self.sleep_time + SAMPLE_INTERVAL
    }

    pub(super) fn peak_memory_bytes(&self) -> u64 {
        self.peak_memory_bytes
    }

    fn sample(&mut self) -> Option<()> {
        let read = |name: &str| fs::read_to_string(format!("/proc/{}/{name}", self.process)).ok();
        let stat = read("stat")?;
        let status = read("status")?;
        self.threads =
            status.split_once("\nThreads:")?.1.split_whitespace().next()?.parse().ok()?;
        // See proc_pid_stat(5). The state follows the program's name, which is in parentheses.
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
        if fields.next()? == "S" && self.are_all_threads_asleep() {
            self.sleep_time += SAMPLE_INTERVAL;
        }
        let user_ticks: u32 = fields.nth(10)?.parse().ok()?;
        let system_ticks: u32 = fields.next()?.parse().ok()?;
        self.cpu_time = CLOCK_TICK * (user_ticks + system_ticks);
        // A process that is exiting has no such line.
        if let Some((_, peak)) = status.split_once("VmHWM:") {
            self.peak_memory_bytes = peak.split_whitespace().next()?.parse::<u64>().ok()? << 10;
        }
        Some(())
    }

    /// The main thread of a media decoder sleeps while its workers compute or wait for a CPU.
    fn are_all_threads_asleep(&self) -> bool {
        let Ok(threads) = fs::read_dir(format!("/proc/{}/task", self.process)) else { return true };
        threads.flatten().take(THREADS_MAX).all(|thread| {
            let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
            stat.rsplit_once(") ").is_some_and(|(_, fields)| fields.starts_with('S'))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::process::{Command, Stdio};

    use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_sleeping_process_times_out_but_one_that_cannot_run_does_not() {
        let limit = Duration::from_secs(5);
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let mut watchdog = Watchdog::new(child.id(), limit);
        assert_eq!(watchdog.guard(pending::<()>()).await, Err(Failure::Skip(SkipReason::Timeout)));

        kill_process(Pid::from_child(&child), Signal::STOP).unwrap();
        waitpid(Some(Pid::from_child(&child)), WaitOptions::UNTRACED).unwrap();
        let outcome = watchdog.guard(tokio::time::sleep(limit * 10)).await;
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(outcome, Ok(()));
    }
}

//! Decides when a child process has run out of time or memory.
//!
//! Elapsed time says nothing about a file, because the child has a low priority. The watchdog
//! therefore counts the time that the child computes or sleeps, but not the time that it waits for
//! a CPU or a disk, or is suspended.
//!
//! It also enforces the memory limit. A resource limit would make allocations fail, after which
//! Tesseract and Poppler report success without output, and libheif and ffmpeg blame the file.

use std::fs;
use std::pin::pin;
use std::time::Duration;

use protocol_federation::text::SkipReason;
use tokio::time::{Instant, timeout_at};

use super::Failure;
use crate::child::{OUTER_NAME_PREFIX, THREADS_MAX};

/// A process can fill about 20 MiB in this time.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);

/// The time that each process counts beyond its samples, which bounds the processes for one file.
const START_TIME: Duration = Duration::from_millis(100);

/// The unit of CPU times in `/proc`.
const CLOCK_TICK: Duration = Duration::from_millis(10);

pub(super) struct Watchdog {
    process: u32,
    time_limit: Duration,
    memory_bytes_max: u64,
    next_sample: Instant,
    cpu_time: Duration,
    /// How long the child has slept since it last accepted a chunk of the file.
    sleep_time: Duration,
    peak_memory_bytes: u64,
    threads: usize,
}

impl Watchdog {
    pub(super) fn new(process: u32, time_limit: Duration, memory_bytes_max: u64) -> Self {
        Self {
            process,
            time_limit,
            memory_bytes_max,
            next_sample: Instant::now() + SAMPLE_INTERVAL,
            cpu_time: Duration::ZERO,
            sleep_time: Duration::ZERO,
            peak_memory_bytes: 0,
            threads: 1,
        }
    }

    /// Waits for `step`, unless the child runs out of time or memory first.
    pub(super) async fn guard<F: Future>(&mut self, step: F) -> Result<F::Output, Failure> {
        let mut step = pin!(step);
        self.sleep_time = Duration::ZERO;
        while self.cpu_time + self.sleep_time < self.time_limit {
            // A series of quick steps must not keep the child from being sampled.
            if Instant::now() < self.next_sample
                && let Ok(output) = timeout_at(self.next_sample, step.as_mut()).await
            {
                return Ok(output);
            }
            self.inner_process()
                .and_then(|inner| self.sample(inner))
                .or_else(|| self.sample(self.process))
                .ok_or_else(|| Failure::retry("cannot read the parser's state in /proc"))?;
            self.next_sample = Instant::now() + SAMPLE_INTERVAL;
            if self.threads > THREADS_MAX || self.peak_memory_bytes > self.memory_bytes_max {
                return Err(Failure::Skip(SkipReason::OutOfMemory));
            }
        }
        Err(Failure::Skip(SkipReason::Timeout))
    }

    /// Returns the time that the child has used.
    pub(super) fn time_used(&self) -> Duration {
        self.cpu_time + self.sleep_time + START_TIME
    }

    pub(super) fn peak_memory_bytes(&self) -> u64 {
        self.peak_memory_bytes
    }

    /// Returns the process that does the work, if the child has started one in new namespaces.
    fn inner_process(&self) -> Option<u32> {
        let name = fs::read_to_string(format!("/proc/{}/comm", self.process)).ok()?;
        let inner: u32 = name.trim_end().strip_prefix(OUTER_NAME_PREFIX)?.parse().ok()?;
        // A parser could give itself such a name, and the id could have been reused.
        let status = fs::read_to_string(format!("/proc/{inner}/status")).ok()?;
        status.contains(&format!("\nPPid:\t{}\n", self.process)).then_some(inner)
    }

    fn sample(&mut self, process: u32) -> Option<()> {
        let read = |name: &str| fs::read_to_string(format!("/proc/{process}/{name}")).ok();
        let stat = read("stat")?;
        let status = read("status")?;
        self.threads =
            status.split_once("\nThreads:")?.1.split_whitespace().next()?.parse().ok()?;
        // See proc_pid_stat(5). The state follows the program's name, which is in parentheses.
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
        if fields.next()? == "S" && Self::are_all_threads_asleep(process) {
            self.sleep_time += SAMPLE_INTERVAL;
        }
        let user_ticks: u32 = fields.nth(10)?.parse().ok()?;
        let system_ticks: u32 = fields.next()?.parse().ok()?;
        self.cpu_time = self.cpu_time.max(CLOCK_TICK * (user_ticks + system_ticks));
        // A process that is exiting has no such lines.
        let kibibytes = |field: &str| -> Option<u64> {
            status.split_once(field)?.1.split_whitespace().next()?.parse().ok()
        };
        let [resident, swapped, files] =
            ["VmRSS:", "VmSwap:", "RssFile:"].map(|field| kibibytes(field).unwrap_or(0) << 10);
        // The kernel can drop the pages of programs and libraries.
        let bytes = (resident + swapped).saturating_sub(files);
        // A child that has hardly run may still be inside `exec`, and show the daemon's memory.
        if !self.cpu_time.is_zero() {
            self.peak_memory_bytes = self.peak_memory_bytes.max(bytes);
        }
        Some(())
    }

    /// The main thread of a media decoder sleeps while its workers compute or wait for a CPU.
    fn are_all_threads_asleep(process: u32) -> bool {
        let Ok(threads) = fs::read_dir(format!("/proc/{process}/task")) else { return true };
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
        let mut watchdog = Watchdog::new(child.id(), limit, u64::MAX);
        assert_eq!(watchdog.guard(pending::<()>()).await, Err(Failure::Skip(SkipReason::Timeout)));

        kill_process(Pid::from_child(&child), Signal::STOP).unwrap();
        waitpid(Some(Pid::from_child(&child)), WaitOptions::UNTRACED).unwrap();
        let outcome = watchdog.guard(tokio::time::sleep(limit * 10)).await;
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(outcome, Ok(()));
    }
}

//! Decides how many files are transferred at once.
//!
//! A small file mostly waits for a round trip and the peer's disk syncs, which concurrent requests share. By default,
//! small files may therefore take extra slots. They get those only while transfers end promptly, because more requests
//! would only queue on a slow link or at a busy peer.
#![expect(clippy::disallowed_methods, reason = "the client is not simulated")]

use std::task::{Poll, ready};
use std::time::Duration;

use futures::stream::{self, FuturesUnordered, Stream, StreamExt};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::JOBS_DEFAULT;

/// The largest file that may take an extra slot.
const SMALL_BYTES_MAX: u64 = 64 << 10;
const EXTRA_SLOTS_MAX: usize = 24;
/// A transfer that ends within this time allows [`EXTRA_SLOTS_STEP`] more slots. A slower one halves them.
const PROMPT_TIME_MAX: Duration = Duration::from_millis(500);
const EXTRA_SLOTS_STEP: usize = 4;

/// All folders and batches of a process share the extra slots, which bounds their open files and connections.
static EXTRA_SLOTS: Semaphore = Semaphore::const_new(EXTRA_SLOTS_MAX);

/// The concurrency of a command.
#[derive(Clone, Copy, Debug)]
pub struct Jobs {
    /// The slots for files of any size, and for other requests.
    pub slots: usize,
    extra_slots_max: usize,
}

impl Default for Jobs {
    fn default() -> Self {
        Self { slots: JOBS_DEFAULT.into(), extra_slots_max: EXTRA_SLOTS_MAX }
    }
}

impl Jobs {
    /// Gives small files no extra slots.
    pub const fn at_most(slots: usize) -> Self {
        Self { slots, extra_slots_max: 0 }
    }

    /// Starts the tasks in order, and yields their results as they end. Each comes with the size of its file, if it
    /// transfers one.
    pub fn run<F: Future>(
        self,
        tasks: impl Iterator<Item = (Option<u64>, F)>,
    ) -> impl Stream<Item = F::Output> {
        let mut tasks = tasks.fuse().peekable();
        let mut running = FuturesUnordered::new();
        let (mut extra_running, mut extra_allowed) = (0_usize, 0_usize);
        stream::poll_fn(move |context| {
            while let Some((bytes, _)) = tasks.peek() {
                let may_exceed =
                    extra_running < extra_allowed && bytes.is_some_and(|it| it <= SMALL_BYTES_MAX);
                let extra_slot = if running.len() - extra_running < self.slots {
                    None
                } else if may_exceed && let Ok(slot) = EXTRA_SLOTS.try_acquire() {
                    extra_running += 1;
                    Some(slot)
                } else {
                    break;
                };
                let (_, task) = tasks.next().expect("a task was peeked");
                let started = Instant::now();
                running.push(async move { (task.await, started, extra_slot) });
            }
            let ended = ready!(running.poll_next_unpin(context));
            Poll::Ready(ended.map(|(result, started, extra_slot)| {
                extra_running -= usize::from(extra_slot.is_some());
                extra_allowed = if started.elapsed() <= PROMPT_TIME_MAX {
                    self.extra_slots_max.min(extra_allowed + EXTRA_SLOTS_STEP)
                } else {
                    extra_allowed / 2
                };
                result
            }))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::future::join_all;

    use super::{Duration, Jobs, SMALL_BYTES_MAX, StreamExt};

    /// Runs batches of 400 tasks side by side, of which the first `prompt` are prompt. Returns the most tasks that ran
    /// at once: ever, and when one of the last 100 started.
    async fn peaks(jobs: Jobs, bytes: Option<u64>, prompt: u64, batches: usize) -> [usize; 2] {
        let (running, peak, late_peak) = (&Cell::new(0), &Cell::new(0), &Cell::new(0));
        let task = move |number: u64| async move {
            running.update(|count: usize| count + 1);
            peak.set(running.get().max(peak.get()));
            if number >= 300 {
                late_peak.set(running.get().max(late_peak.get()));
            }
            let millis = if number < prompt { 10 } else { 1000 };
            tokio::time::sleep(Duration::from_millis(millis)).await;
            running.update(|count| count - 1);
        };
        let batch = |_| jobs.run((0..400).map(move |number| (bytes, task(number)))).count();
        assert_eq!(join_all((0..batches).map(batch)).await, vec![400; batches]);
        [peak.get(), late_peak.get()]
    }

    #[tokio::test(start_paused = true)]
    async fn only_small_files_that_end_promptly_get_extra_slots() {
        let (default, small) = (Jobs::default(), Some(SMALL_BYTES_MAX));
        for (case, jobs, bytes, prompt, batches, expected) in [
            ("small files", default, small, 400, 1, [32, 32]),
            ("large files", default, Some(SMALL_BYTES_MAX + 1), 400, 1, [8, 8]),
            ("other requests", default, None, 400, 1, [8, 8]),
            ("a slow link", default, small, 0, 1, [8, 8]),
            ("a link that slows down", default, small, 100, 1, [32, 8]),
            ("two batches", default, small, 400, 2, [40, 40]),
            ("a low limit", Jobs::at_most(2), small, 400, 1, [2, 2]),
            ("a high limit", Jobs::at_most(64), None, 0, 1, [64, 64]),
        ] {
            assert_eq!(peaks(jobs, bytes, prompt, batches).await, expected, "{case}");
        }
    }
}

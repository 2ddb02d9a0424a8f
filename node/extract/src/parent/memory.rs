//! Divides one budget among the jobs that run child processes, and the files that they hold.
//!
//! A parser's need is not known in advance, so a job does not ask for an amount. It waits for a
//! *turn*, which is an equal share of the budget. A small machine has only one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use protocol_base::limits::EXTRACT_MEMORY_BYTES_MAX;
use tokio::sync::{Semaphore, SemaphorePermit};

/// A peer runs at most one extraction and two thumbnails at once.
const TURNS_MAX: u8 = 3;

/// Jobs run at once only if each gets this much, which fits a 48-megapixel HEIC photo.
const SHARE_BYTES_MIN: u64 = 768 << 20;

/// The part of a share for the child's output, which the daemon holds.
const OUTPUT_BYTES: u64 = 32 << 20;

/// With less, the system programs fail even on small files, and would be reported as broken.
const PARSER_BYTES_MIN: u64 = 128 << 20;

/// Clones share the budget.
#[derive(Clone, Debug)]
pub(super) struct Memory {
    turns: Arc<Semaphore>,
    pub(super) has_one_turn: bool,
    share_bytes: u64,
    /// The sum of all charges.
    held_bytes: Arc<AtomicU64>,
}

impl Memory {
    pub(super) fn new(total_bytes: u64) -> Self {
        let turns = u8::try_from(total_bytes / SHARE_BYTES_MIN).unwrap_or(u8::MAX);
        let turns = turns.clamp(1, TURNS_MAX);
        Self {
            turns: Arc::new(Semaphore::new(turns.into())),
            has_one_turn: turns == 1,
            share_bytes: total_bytes / u64::from(turns),
            held_bytes: Arc::default(),
        }
    }

    /// Waits for a turn. Jobs get theirs in the order in which they ask.
    pub(super) async fn turn(&self) -> Turn<'_> {
        Turn { turns: &self.turns, permit: self.turns.acquire().await.ok() }
    }

    /// Returns what a child process that starts now may use.
    pub(super) fn parser_bytes(&self) -> u64 {
        let taken = OUTPUT_BYTES + self.held_bytes.load(Ordering::Relaxed);
        self.share_bytes.saturating_sub(taken).clamp(PARSER_BYTES_MIN, EXTRACT_MEMORY_BYTES_MAX)
    }

    /// Returns whether a job gets a full share, which a small machine cannot give.
    pub(super) fn is_ample(&self) -> bool {
        self.share_bytes >= SHARE_BYTES_MIN
    }

    /// Returns whether held files lower [`Self::parser_bytes`].
    pub(super) fn holds_files(&self) -> bool {
        self.held_bytes.load(Ordering::Relaxed) > 0
    }

    pub(super) fn charge(&self) -> Charge {
        Charge { held_bytes: Arc::clone(&self.held_bytes), bytes: 0 }
    }
}

/// The right to hold files and to run one child process at a time.
pub(super) struct Turn<'a> {
    turns: &'a Semaphore,
    permit: Option<SemaphorePermit<'a>>,
}

impl Turn<'_> {
    /// Lets the waiting jobs run first. The files of this job stay charged meanwhile.
    pub(super) async fn pass(&mut self) {
        drop(self.permit.take());
        self.permit = self.turns.acquire().await.ok();
    }
}

/// The size of a file in memory. Child processes get that much less until it is dropped.
pub(super) struct Charge {
    held_bytes: Arc<AtomicU64>,
    bytes: u64,
}

impl Charge {
    pub(super) fn add(&mut self, bytes: u64) {
        self.bytes += bytes;
        self.held_bytes.fetch_add(bytes, Ordering::Relaxed);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.held_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt;

    use super::Memory;

    #[test]
    fn the_budget_decides_the_number_of_jobs_and_the_limit_of_each() {
        for (total, turns, parser) in [(0, 1, 128), (400, 1, 368), (1600, 2, 768), (9000, 3, 1024)]
        {
            let memory = Memory::new(total << 20);
            assert_eq!(memory.turns.available_permits(), turns);
            assert_eq!(memory.parser_bytes() >> 20, parser);
            assert_eq!(memory.is_ample(), turns > 1);
        }
    }

    #[test]
    fn a_long_job_lets_another_run_with_the_memory_that_it_does_not_hold() {
        let memory = Memory::new(400 << 20);
        let mut long = memory.turn().now_or_never().unwrap();
        let mut file = memory.charge();
        file.add(100 << 20);
        let mut waiting = pin!(memory.turn());
        assert!(waiting.as_mut().now_or_never().is_none());

        let mut passing = pin!(long.pass());
        assert!(passing.as_mut().now_or_never().is_none());
        let short = waiting.now_or_never().unwrap();
        assert_eq!(memory.parser_bytes() >> 20, 268);
        drop((short, file));
        assert!(passing.now_or_never().is_some());
        assert_eq!(memory.parser_bytes() >> 20, 368);
    }
}

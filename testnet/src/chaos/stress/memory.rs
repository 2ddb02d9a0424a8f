//! Samples a daemon's resident memory during the stress run.

use std::time::Duration;

use anyhow::Context;
use parking_lot::Mutex;

use super::pause;
use crate::process;

const EVERY: Duration = Duration::from_millis(200);

/// Samples of one process's resident memory, in bytes.
#[derive(Debug)]
pub(super) struct Memory {
    pid: u32,
    seen: Mutex<Vec<u64>>,
}

impl Memory {
    pub(super) const fn of(pid: u32) -> Self {
        Self { pid, seen: Mutex::new(Vec::new()) }
    }

    /// Samples until `what` finishes. Fails if the process exits.
    pub(super) async fn watch<T>(
        &self,
        what: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let look = async {
            loop {
                let bytes =
                    process::resident_bytes(self.pid).context("the daemon is not running")?;
                self.seen.lock().push(bytes);
                pause(EVERY).await;
            }
        };
        tokio::select! {
            biased; // take at least one sample
            outcome = look => outcome,
            outcome = what => outcome,
        }
    }

    /// Splits the samples into `parts` intervals and returns each mean. Empty if there are no
    /// samples.
    pub(super) fn means(&self, parts: usize) -> Vec<u64> {
        let seen = self.seen.lock();
        if seen.is_empty() {
            return Vec::new();
        }
        let mean = |number: usize| {
            let first = number * seen.len() / parts;
            // A short run may have fewer samples than intervals.
            let part = &seen[first..((number + 1) * seen.len() / parts).max(first + 1)];
            part.iter().sum::<u64>() / part.len() as u64
        };
        (0..parts).map(mean).collect()
    }
}

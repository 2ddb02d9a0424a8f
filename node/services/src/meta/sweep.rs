//! Keeps the cost of a repeated sweep over a cache in proportion to the changes of the metadata.

use std::time::Duration;

use node_runtime::env::Env;
use protocol_base::Instant;
use protocol_base::limits::FULL_SCAN_INTERVAL;

use super::handle::Meta;
use super::walk_pacer::WalkPacer;

/// The rows that one log entry justifies reading. A sweep of no more rows is always worth repeating.
const ROWS_PER_CHANGE: u64 = 1_000;

/// One paced sweep, and afterwards the record of its cost.
#[derive(Debug)]
pub struct Sweep<E: Env> {
    meta: Meta<E>,
    pacer: WalkPacer<E>,
    began: Instant,
    /// The log position when it began.
    applied: u64,
    rows: u64,
}

impl<E: Env> Sweep<E> {
    pub fn begin(meta: &Meta<E>) -> Self {
        let (began, applied) = (meta.env().now(), meta.applied());
        Self { meta: meta.clone(), pacer: meta.walk_pacer(), began, applied, rows: 0 }
    }

    /// Counts a page of rows, and rests if that is due.
    pub async fn end_page(&mut self, rows: usize) {
        self.rows += rows as u64;
        self.pacer.rest().await;
    }

    /// Returns the time since the sweep began, without its rests.
    pub fn worked(&self) -> Duration {
        self.meta.env().now().since(self.began).saturating_sub(self.pacer.rested())
    }

    /// Returns whether enough has changed, or enough time has passed, to sweep again.
    pub fn is_worth_repeating(&self) -> bool {
        let changes = self.meta.applied().saturating_sub(self.applied);
        is_worth_repeating(self.rows, changes, self.meta.env().now().since(self.began))
    }
}

fn is_worth_repeating(rows: u64, changes: u64, age: Duration) -> bool {
    rows.div_ceil(ROWS_PER_CHANGE) <= changes.max(1) || age >= FULL_SCAN_INTERVAL
}

#[cfg(test)]
mod tests {
    use super::{Duration, FULL_SCAN_INTERVAL, is_worth_repeating};

    #[test]
    fn a_large_sweep_waits_for_many_changes_or_a_day() {
        let hour = Duration::from_secs(3_600);
        for (rows, changes, age, is_due) in [
            (1_000, 0, hour, true),
            (1_000_000, 1, hour, false),
            (1_000_000, 999, hour, false),
            (1_000_000, 1_000, hour, true),
            (1_000_000, 0, FULL_SCAN_INTERVAL, true),
        ] {
            assert_eq!(is_worth_repeating(rows, changes, age), is_due, "{rows} {changes}");
        }
    }
}

//! A client that alternately writes a small object and reads a document.

use std::cell::Cell;
use std::time::Duration;

use protocol_base::Prng;

use super::Testbed;
use super::figures::{ContentFigures, p99_ms};
use super::workload::{self, BUCKET};
use crate::chaos::wait::{Stopwatch, pause};
use crate::content::Content;

const WRITE_BYTES: u64 = 4 << 10;

/// Leaves the peers mostly idle, so that they do not postpone the backfill.
const THINK_TIME: Duration = Duration::from_millis(10);

const P99_RATIO_MAX: f64 = 1.5;

#[derive(Debug, Default)]
pub(super) struct ForegroundLatencies {
    reads: Vec<Duration>,
    writes: Vec<Duration>,
}

impl ForegroundLatencies {
    /// Runs the client for the configured time, or until `is_stopped` is set.
    pub(super) async fn measure(
        testbed: &Testbed<'_>,
        prng: &mut Prng,
        is_stopped: &Cell<bool>,
    ) -> anyhow::Result<Self> {
        let mut latencies = Self::default();
        let window = Stopwatch::start();
        while window.elapsed().as_secs() < testbed.args.foreground_seconds && !is_stopped.get() {
            let seed = u32::try_from(prng.below(1 << 32))?;
            let url = testbed.url(seed);
            let content = Content { seed, size: WRITE_BYTES };
            let watch = Stopwatch::start();
            testbed.http.put(url, &format!("writes/{seed}"), content).await?;
            latencies.writes.push(watch.elapsed());

            let key = workload::key(seed % testbed.args.documents);
            let watch = Stopwatch::start();
            testbed.http.get(&format!("{url}/api/v1/objects/{BUCKET}/{key}")).await?;
            latencies.reads.push(watch.elapsed());
            pause(THINK_TIME).await;
        }
        Ok(latencies)
    }

    pub(super) fn record(&self, phase: &str, figures: &mut ContentFigures) {
        figures.record(&format!("GET and PUT pairs, {phase}"), self.reads.len() as f64);
        figures.latencies(&format!("GET, {phase}"), &self.reads, None);
        figures.latencies(&format!("PUT, {phase}"), &self.writes, None);
    }

    pub(super) fn compare(&self, idle: &Self, figures: &mut ContentFigures) {
        let reads = p99_ms(&self.reads) / p99_ms(&idle.reads);
        let writes = p99_ms(&self.writes) / p99_ms(&idle.writes);
        figures.check("GET p99, backfill / idle", reads, P99_RATIO_MAX);
        figures.check("PUT p99, backfill / idle", writes, P99_RATIO_MAX);
    }
}

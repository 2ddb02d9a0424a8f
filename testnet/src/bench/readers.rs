//! Background readers that record read latency while a benchmark changes the cluster.
//!
//! Each reader verifies random objects through random peers, one at a time. Failed reads are
//! counted and not retried.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::Context;
use node_fakes::lock::lock;
use protocol_base::Prng;
use serde::Serialize;
use tokio::sync::RwLock;
use tokio::task::JoinSet;

use super::dataset::StoredObject;
use crate::http::Http;

/// Failure messages to keep. All failures are counted.
const FAILURES_KEPT_MAX: usize = 5;

/// One successful read.
#[derive(Clone, Copy, Debug)]
struct Sample {
    begun: Instant,
    took: Duration,
}

#[derive(Debug, Default)]
struct Record {
    samples: Vec<Sample>,
    failed: u64,
    failures: Vec<String>,
}

#[derive(Debug)]
struct Shared {
    http: Http,
    kept: Vec<StoredObject>,
    /// Each read holds the read lock, so removing a peer waits for requests to it.
    urls: RwLock<Vec<String>>,
    pause: Duration,
    record: Mutex<Record>,
    is_stopped: AtomicBool,
}

/// The running readers. Dropping this stops them.
#[derive(Debug)]
pub(super) struct Readers {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

/// The results of all readers.
#[derive(Debug)]
pub(super) struct Reads {
    record: Record,
}

/// Latency percentiles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(super) struct Latencies {
    pub(super) reads: usize,
    pub(super) p50_ms: f64,
    pub(super) p95_ms: f64,
    pub(super) p99_ms: f64,
    pub(super) max_ms: f64,
}

impl Readers {
    /// Starts `count` readers that each wait for `pause` between reads.
    pub(super) fn start(
        http: &Http,
        urls: Vec<String>,
        kept: Vec<StoredObject>,
        (count, pause): (u64, Duration),
    ) -> Self {
        let shared = Arc::new(Shared {
            http: http.clone(),
            kept,
            urls: RwLock::new(urls),
            pause,
            record: Mutex::default(),
            is_stopped: AtomicBool::new(false),
        });
        let mut tasks = JoinSet::new();
        for number in 0..count {
            tasks.spawn(Arc::clone(&shared).run(number));
        }
        Self { shared, tasks }
    }

    /// Adds a peer to those that readers use.
    pub(super) async fn include(&self, url: String) {
        self.shared.urls.write().await.push(url);
    }

    /// Stops using a peer, and waits for reads in flight.
    pub(super) async fn exclude(&self, url: &str) {
        self.shared.urls.write().await.retain(|other| other != url);
    }

    /// Stops the readers after their current reads, and returns the results.
    pub(super) async fn end(mut self) -> anyhow::Result<Reads> {
        self.shared.is_stopped.store(true, Ordering::Relaxed);
        while let Some(ended) = self.tasks.join_next().await {
            ended.context("a reader panicked")?;
        }
        Ok(Reads { record: std::mem::take(&mut *self.shared.record()) })
    }
}

impl Shared {
    fn record(&self) -> std::sync::MutexGuard<'_, Record> {
        lock(&self.record)
    }

    async fn run(self: Arc<Self>, number: u64) {
        let mut prng = Prng::new(number);
        while !self.is_stopped.load(Ordering::Relaxed) {
            self.read(&mut prng).await;
            tokio::time::sleep(self.pause).await;
        }
    }

    async fn read(&self, prng: &mut Prng) {
        let kept = prng.index(self.kept.len()).and_then(|at| self.kept.get(at));
        let urls = self.urls.read().await;
        let url = prng.index(urls.len()).and_then(|at| urls.get(at));
        let (Some((cid, content)), Some(url)) = (kept, url) else { return };
        let begun = Instant::now();
        let outcome = self.http.check(url, cid, *content).await;
        let took = begun.elapsed();
        let mut record = self.record();
        match outcome {
            Ok(()) => record.samples.push(Sample { begun, took }),
            Err(error) => {
                record.failed += 1;
                if record.failures.len() < FAILURES_KEPT_MAX {
                    record.failures.push(format!("{cid} through {url}: {error}"));
                }
            }
        }
    }
}

/// Prints messages to standard error.
#[expect(clippy::print_stderr, reason = "standard output is reserved for the results")]
pub(super) fn print_messages<'a>(failures: impl IntoIterator<Item = &'a String>) {
    for failure in failures {
        eprintln!("testnet: {failure}");
    }
}

impl Reads {
    /// Returns the number of failed reads, and the first few errors.
    pub(super) fn failed(&self) -> (u64, &[String]) {
        (self.record.failed, &self.record.failures)
    }

    /// Returns the latencies of the reads that started in `from..until`.
    pub(super) fn between(&self, from: Instant, until: Instant) -> Latencies {
        let within = self.record.samples.iter().filter(|one| (from..until).contains(&one.begun));
        Latencies::of(within.map(|one| one.took))
    }
}

impl Latencies {
    /// Computes the percentiles. All are 0 if there are no samples.
    pub(super) fn of(took: impl Iterator<Item = Duration>) -> Self {
        let mut sorted: Vec<Duration> = took.collect();
        sorted.sort_unstable();
        let ms = |rank: Option<&Duration>| rank.map_or(0.0, |took| took.as_secs_f64() * 1e3);
        // The nearest-rank percentile.
        let percentile =
            |percent: usize| ms(sorted.get((sorted.len() * percent).div_ceil(100).max(1) - 1));
        Self {
            reads: sorted.len(),
            p50_ms: percentile(50),
            p95_ms: percentile(95),
            p99_ms: percentile(99),
            max_ms: ms(sorted.last()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Latencies;

    #[test]
    fn percentiles_are_times_that_were_measured() {
        let hundred = Latencies::of((1..=100).rev().map(Duration::from_millis));
        let expected =
            Latencies { reads: 100, p50_ms: 50.0, p95_ms: 95.0, p99_ms: 99.0, max_ms: 100.0 };
        assert_eq!(hundred, expected);
        let one = Latencies::of([Duration::from_millis(7)].into_iter());
        assert_eq!((one.p50_ms, one.p99_ms, one.max_ms), (7.0, 7.0, 7.0));
        assert_eq!(Latencies::of(std::iter::empty()), Latencies::default());
    }
}

//! The S3 requests of one growth step. A failed request is counted and does not end the run, which may take hours.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use super::keys;
use super::results::Rate;
use crate::bench::report::{median, p99, progress};
use crate::bench::s3::{Batch, Request, Target};
use crate::chaos::wait::{Stopwatch, pause};

const CLIENTS: u16 = 16;
const LIST_PAGES: u64 = 51;

/// Concurrent uploads share syncs and Raft round trips.
pub(in crate::bench) const FILL_CLIENTS: u16 = 128;

/// How long clients use one signature, which expires after 15 minutes.
const SIGNATURE_TIME: Duration = Duration::from_secs(300);

pub(super) const RETRIES_MAX: usize = 30;
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Load<'a> {
    target: &'a Target,
    /// Makes each pass of reads draw different objects.
    next_seed: u64,
    pub(super) fill_retries: usize,
    /// Among all requests but those of the fill.
    pub(super) failed_requests: usize,
}

impl<'a> Load<'a> {
    pub(super) const fn new(target: &'a Target) -> Self {
        Self { target, next_seed: 0, fill_retries: 0, failed_requests: 0 }
    }

    /// Writes these objects through one endpoint as fast as it accepts them.
    pub(super) async fn upload(
        &mut self,
        endpoint: &str,
        numbers: Range<usize>,
    ) -> anyhow::Result<()> {
        let batch = self.target.through(endpoint).run_all(FILL_CLIENTS, puts(numbers)).await?;
        self.fill_retries += batch.failed.len();
        self.retry(batch).await
    }

    /// Writes objects from number `first` through one endpoint until `stop` is set. Returns their
    /// count and rate.
    pub(super) async fn put_until(
        &mut self,
        endpoint: &str,
        first: usize,
        stop: &Arc<AtomicBool>,
    ) -> anyhow::Result<(usize, Rate)> {
        let target = self.target.through(endpoint);
        let count = Arc::new(AtomicUsize::new(0));
        let watch = Stopwatch::start();
        let mut total = Batch::default();
        while !stop.load(Ordering::Relaxed) {
            let stop = Arc::clone(stop);
            let count = Arc::clone(&count);
            let next = move |_: usize, elapsed: Duration| {
                let continues = elapsed < SIGNATURE_TIME && !stop.load(Ordering::Relaxed);
                let number = continues.then(|| first + count.fetch_add(1, Ordering::Relaxed))?;
                Some(Request::Put(keys::object(number)))
            };
            let batch = target.run(CLIENTS, next).await?;
            self.count_failures(&batch);
            total.completed.extend(batch.completed);
            total.failed.extend(batch.failed);
        }
        total.elapsed = watch.elapsed();
        let rate = Rate::of(&total);
        self.retry(total).await?;
        Ok((count.load(Ordering::Relaxed), rate))
    }

    pub(super) async fn put(&mut self, numbers: Range<usize>) -> anyhow::Result<Rate> {
        let batch = self.target.run_all(CLIENTS, puts(numbers)).await?;
        let rate = Rate::of(&batch);
        self.failed_requests += batch.failed.len();
        self.retry(batch).await?;
        Ok(rate)
    }

    /// Times skewed reads of the first `objects`.
    pub(super) async fn get(&mut self, objects: usize, duration: Duration) -> anyhow::Result<Rate> {
        let first_seed = self.next_seed;
        let next = move |sequence: usize, elapsed: Duration| {
            let object = keys::skewed(objects, first_seed + sequence as u64);
            (elapsed < duration).then_some(Request::Get(object))
        };
        let batch = self.target.run(CLIENTS, next).await?;
        self.next_seed += batch.issued as u64;
        self.count_failures(&batch);
        Ok(Rate::of(&batch))
    }

    /// Returns the median latency of a listing page for one client.
    pub(super) async fn list_ms(&mut self) -> anyhow::Result<f64> {
        let pages = (0..LIST_PAGES).map(|seed| Request::List(keys::list_start(seed)));
        let batch = self.target.run_all(1, pages.collect()).await?;
        self.count_failures(&batch);
        Ok(median(batch.completed.iter().map(|(_, latency)| latency.as_secs_f64() * 1e3)))
    }

    fn count_failures(&mut self, batch: &Batch) {
        report_failures(batch);
        self.failed_requests += batch.failed.len();
    }

    /// Repeats failed writes, because later reads need every object.
    async fn retry(&self, mut batch: Batch) -> anyhow::Result<()> {
        for _ in 0..RETRIES_MAX {
            if batch.failed.is_empty() {
                break;
            }
            report_failures(&batch);
            pause(RETRY_DELAY).await;
            batch = self.target.run_all(CLIENTS, batch.failed).await?;
        }
        batch.checked().map(drop)
    }
}

impl Rate {
    fn of(batch: &Batch) -> Self {
        let latencies = batch.completed.iter().map(|(_, latency)| *latency).collect();
        Self {
            ops_per_s: batch.completed.len() as f64 / batch.elapsed.as_secs_f64(),
            p99_ms: p99(latencies).as_secs_f64() * 1e3,
        }
    }
}

fn puts(numbers: Range<usize>) -> Vec<Request> {
    numbers.map(|number| Request::Put(keys::object(number))).collect()
}

fn report_failures(batch: &Batch) {
    if let Some(error) = &batch.first_error {
        progress(&format!("{} requests failed, such as {error}", batch.failed.len()));
    }
}

//! Collects request latencies and formats their percentiles.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;

use super::client::RequestKind;

/// Latencies in microseconds, including retries.
#[derive(Debug, Default)]
pub(super) struct Latencies(Mutex<BTreeMap<RequestKind, Vec<u32>>>);

impl Latencies {
    /// Records a completed request.
    pub(super) fn took(&self, what: RequestKind, time: Duration) {
        let micros = u32::try_from(time.as_micros()).unwrap_or(u32::MAX);
        let mut times = self.0.lock();
        times.entry(what).or_default().push(micros);
    }

    pub(super) fn forget(&self) {
        self.0.lock().clear();
    }

    /// Returns one line per kind of request, with its count and percentiles in milliseconds.
    pub(super) fn lines(&self) -> Vec<String> {
        let times = self.0.lock().clone();
        let lines = times.into_iter().map(|(what, mut micros)| {
            micros.sort_unstable();
            let at = |permille: usize| {
                let rank = (micros.len() * permille).div_ceil(1_000).max(1) - 1;
                f64::from(micros[rank]) / 1e3
            };
            format!(
                "{what:?}: {} requests; p50 {:.1}, p90 {:.1}, p99 {:.1}, p99.9 {:.1}, max {:.1} ms",
                micros.len(),
                at(500),
                at(900),
                at(990),
                at(999),
                at(1_000),
            )
        });
        lines.collect()
    }
}

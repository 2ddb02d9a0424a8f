//! Samples counters and gauges at a fixed interval, and turns them into time series.
//!
//! A failed sample produces no point. Gaps are not interpolated.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;

use super::figure::Point;

/// One sample.
#[derive(Clone, Debug, Default)]
pub(super) struct Sample {
    /// Values that only increase while a peer runs.
    pub(super) counters: BTreeMap<String, u64>,
    pub(super) gauges: BTreeMap<&'static str, f64>,
}

/// All samples in order, each with its time in seconds since sampling started.
#[derive(Clone, Debug, Default)]
pub(super) struct Samples(Vec<(f64, Sample)>);

/// A background sampling task. Dropping it stops the task.
#[derive(Debug)]
pub(super) struct Sampler {
    begun: Instant,
    is_stopped: Arc<AtomicBool>,
    task: JoinHandle<Samples>,
}

impl Sampler {
    /// Calls `sample` at each interval, and skips the samples for which it returns `None`.
    pub(super) fn start<F>(every: Duration, sample: impl Fn() -> F + Send + 'static) -> Self
    where
        F: Future<Output = Option<Sample>> + Send,
    {
        let (begun, is_stopped) = (Instant::now(), Arc::new(AtomicBool::new(false)));
        let is_ending = Arc::clone(&is_stopped);
        let task = tokio::spawn(async move {
            let mut samples = Samples::default();
            let mut ticks = tokio::time::interval_at(begun.into(), every);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            while !is_ending.load(Ordering::Relaxed) {
                ticks.tick().await;
                let before = begun.elapsed();
                if let Some(seen) = sample().await {
                    // The values were read at some point during the call, so use its midpoint.
                    let at_s = f64::midpoint(before.as_secs_f64(), begun.elapsed().as_secs_f64());
                    samples.0.push((at_s, seen));
                }
            }
            samples
        });
        Self { begun, is_stopped, task }
    }

    /// Returns the seconds since sampling started.
    pub(super) fn now_s(&self) -> f64 {
        self.begun.elapsed().as_secs_f64()
    }

    /// Takes one last sample and returns all of them.
    pub(super) async fn end(mut self) -> anyhow::Result<Samples> {
        self.is_stopped.store(true, Ordering::Relaxed);
        (&mut self.task).await.context("the sampler panicked")
    }
}

impl Drop for Sampler {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Samples {
    /// Returns the combined rate per second of the counters that `counts` selects. Each point lies
    /// midway between two samples.
    ///
    /// The first sample is only a baseline. After it, a counter that decreases or first appears is
    /// taken to have started from zero.
    pub(super) fn rates(&self, counts: impl Fn(&str) -> bool) -> Vec<Point> {
        let Some(((first_s, first), later)) = self.0.split_first() else { return Vec::new() };
        let mut last_s = *first_s;
        let mut stand = first.counters.clone();
        let mut points = Vec::new();
        for (at_s, seen) in later {
            let mut grown = 0;
            for (name, count) in seen.counters.iter().filter(|(name, _)| counts(name)) {
                let before = stand.insert(name.clone(), *count).unwrap_or(0);
                grown += count.checked_sub(before).unwrap_or(*count);
            }
            let rate = grown as f64 / (at_s - last_s);
            points.push(Point::new(f64::midpoint(last_s, *at_s), rate));
            last_s = *at_s;
        }
        points
    }

    /// Returns the time of the last sample.
    pub(super) fn end_s(&self) -> f64 {
        self.0.last().map_or(0.0, |(at_s, _)| *at_s)
    }

    /// Returns a gauge's value in each sample that contains it.
    pub(super) fn gauge(&self, name: &str) -> Vec<Point> {
        let found = self.0.iter().filter_map(|(at_s, seen)| Some((*at_s, *seen.gauges.get(name)?)));
        found.map(|(at_s, value)| Point::new(at_s, value)).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::{Sample, Samples};

    fn samples(counters: &[(f64, &[(&str, u64)])]) -> Samples {
        let seen = |counters: &[(&str, u64)]| Sample {
            counters: counters.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect(),
            gauges: BTreeMap::new(),
        };
        Samples(counters.iter().map(|(at_s, counters)| (*at_s, seen(counters))).collect())
    }

    fn rates(samples: &Samples) -> Vec<(f64, f64)> {
        samples.rates(|_| true).iter().map(|point| (point.x, point.y)).collect()
    }

    #[test]
    fn rates_are_per_second_at_sample_midpoints() {
        let samples = samples(&[(1.0, &[("a", 5)]), (1.5, &[("a", 10)]), (3.5, &[("a", 10)])]);
        assert_eq!(rates(&samples), [(1.25, 10.0), (2.5, 0.0)]);
    }

    #[test]
    fn reset_and_new_counters_start_from_zero() {
        let samples = samples(&[
            (0.0, &[("a", 100)]),
            (1.0, &[("a", 7), ("b", 3)]),
            (2.0, &[("a", 8), ("b", 3)]),
        ]);
        assert_eq!(rates(&samples), [(0.5, 10.0), (1.5, 1.0)]);
    }

    #[test]
    fn a_counter_resumes_from_its_last_value_after_a_gap() {
        let samples = samples(&[(0.0, &[("a", 100)]), (1.0, &[]), (2.0, &[("a", 104)])]);
        assert_eq!(rates(&samples), [(0.5, 0.0), (1.5, 4.0)]);
    }

    #[test]
    fn rates_sum_only_the_selected_counters() {
        let samples = samples(&[(0.0, &[("a", 0), ("b", 0)]), (1.0, &[("a", 1), ("b", 20)])]);
        assert_eq!(samples.rates(|name| name == "b")[0].y, 20.0);
        assert_eq!(samples.rates(|_| true)[0].y, 21.0);
    }

    #[test]
    fn a_gauge_has_a_point_only_where_it_was_seen() {
        let at = |value: Option<f64>| Sample {
            counters: BTreeMap::new(),
            gauges: value.map(|value| ("held", value)).into_iter().collect(),
        };
        let samples = Samples(vec![(0.0, at(Some(3.0))), (1.0, at(None)), (2.0, at(Some(4.0)))]);
        let found: Vec<(f64, f64)> = samples.gauge("held").iter().map(|p| (p.x, p.y)).collect();
        assert_eq!(found, [(0.0, 3.0), (2.0, 4.0)]);
        assert_eq!((samples.end_s(), Samples::default().end_s()), (2.0, 0.0));
        assert!(Samples::default().rates(|_| true).is_empty());
    }
}

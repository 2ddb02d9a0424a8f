//! The measurements and their statistics. This is also the `--json` format.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::plan::{Cell, System};
use crate::bench::report::{median, p99};

/// The headline figures of one round, or their medians over all rounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(super) struct Metrics {
    pub(super) ops_per_s: f64,
    pub(super) p99_ms: f64,
    /// Summed over all server processes.
    pub(super) server_cpu_ms_per_op: f64,
    pub(super) client_cpu_ms_per_op: f64,
}

/// One system's result for one cell in one round. Failed requests do not count towards the metrics.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Sample {
    #[serde(flatten)]
    pub(super) metrics: Metrics,
    pub(super) completed: usize,
    pub(super) failed: usize,
    pub(super) first_error: Option<String>,
}

impl Sample {
    pub(super) fn new(
        latencies: Vec<Duration>,
        elapsed: Duration,
        server_cpu_s: f64,
        client_cpu_s: f64,
    ) -> Self {
        let completed = latencies.len();
        if completed == 0 {
            return Self::default();
        }
        let count = completed as f64;
        let metrics = Metrics {
            ops_per_s: count / elapsed.as_secs_f64(),
            p99_ms: p99(latencies).as_secs_f64() * 1e3,
            server_cpu_ms_per_op: server_cpu_s * 1e3 / count,
            client_cpu_ms_per_op: client_cpu_s * 1e3 / count,
        };
        Self { metrics, completed, ..Self::default() }
    }
}

/// One system's results for one cell.
#[derive(Debug, Default, Serialize)]
pub(super) struct Summary {
    /// Over the rounds in which a request succeeded; `None` if there was none.
    pub(super) median: Option<Metrics>,
    pub(super) rounds: Vec<Sample>,
}

#[derive(Debug, Serialize)]
pub(super) struct Row {
    #[serde(flatten)]
    pub(super) cell: Cell,
    pub(super) systems: BTreeMap<System, Summary>,
    /// Shoal's throughput divided by the higher of SeaweedFS's and Garage's.
    pub(super) ratio: Option<f64>,
    /// Shoal's throughput divided by that of SeaweedFS without fsync. The tables show this one.
    pub(super) seaweedfs_ratio: Option<f64>,
}

impl Row {
    pub(super) const fn new(cell: Cell) -> Self {
        Self { cell, systems: BTreeMap::new(), ratio: None, seaweedfs_ratio: None }
    }

    pub(super) fn median(&self, system: System) -> Option<Metrics> {
        self.systems.get(&system)?.median
    }

    pub(super) fn record(&mut self, system: System, sample: Sample) {
        let summary = self.systems.entry(system).or_default();
        summary.rounds.push(sample);
        let measured = || summary.rounds.iter().filter(|sample| sample.completed > 0);
        let of = |field: fn(&Metrics) -> f64| median(measured().map(|one| field(&one.metrics)));
        summary.median = measured().next().map(|_| Metrics {
            ops_per_s: of(|metrics| metrics.ops_per_s),
            p99_ms: of(|metrics| metrics.p99_ms),
            server_cpu_ms_per_op: of(|metrics| metrics.server_cpu_ms_per_op),
            client_cpu_ms_per_op: of(|metrics| metrics.client_cpu_ms_per_op),
        });
        let rate = |system| self.median(system).map(|metrics| metrics.ops_per_s);
        let over = |other: Option<f64>| Some(rate(System::Shoal)? / other?);
        let rivals = [System::Seaweedfs, System::Garage].into_iter().filter_map(rate);
        let ratios = (over(rivals.reduce(f64::max)), over(rate(System::Seaweedfs)));
        (self.ratio, self.seaweedfs_ratio) = ratios;
    }
}

/// Peak resident memory, in MiB.
#[derive(Debug, Default, Serialize)]
pub(super) struct Memory {
    /// The median of each round's largest process.
    pub(super) largest_process_mib: f64,
    /// The median of each round's sum over all processes.
    pub(super) total_mib: f64,
    /// The peak of each process, by name.
    pub(super) rounds: Vec<BTreeMap<String, f64>>,
}

impl Memory {
    pub(super) fn record(&mut self, peaks: BTreeMap<String, f64>) {
        self.rounds.push(peaks);
        let rounds = || self.rounds.iter().map(|peaks| peaks.values().copied());
        self.largest_process_mib = median(rounds().map(|peaks| peaks.fold(0.0, f64::max)));
        self.total_mib = median(rounds().map(Iterator::sum::<f64>));
    }
}

#[derive(Debug, Serialize)]
pub(super) struct Deployment {
    pub(super) version: String,
    pub(super) settings: String,
    pub(super) peak_memory: Memory,
}

/// Medians of the machine's own rates.
#[derive(Debug, Default, Serialize)]
pub(super) struct RawRates {
    pub(super) disk_mb_per_s: f64,
    /// With direct I/O; `None` if the file system does not support it.
    pub(super) disk_read_mb_per_s: Option<f64>,
    pub(super) loopback_mb_per_s: f64,
    pub(super) sha256_mb_per_s: f64,
    pub(super) md5_mb_per_s: f64,
}

/// The results of `testnet bench compare`.
#[derive(Debug, Default, Serialize)]
pub(in crate::bench) struct Comparison {
    pub(super) cores: usize,
    pub(super) rounds: u32,
    pub(super) seconds_per_cell: f64,
    /// The time of a sync, if each node had its own emulated disk.
    pub(super) sync_ms: Option<u16>,
    pub(super) raw: RawRates,
    pub(super) systems: BTreeMap<System, Deployment>,
    /// Systems that are not installed.
    pub(super) skipped: Vec<System>,
    pub(super) rows: Vec<Row>,
    /// Failed requests and aborted rounds.
    pub(super) failures: Vec<String>,
}

impl Comparison {
    /// Returns whether every system started and every request succeeded.
    pub(in crate::bench) fn holds(&self) -> bool {
        self.failures.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Memory, Metrics, Row, Sample};
    use crate::bench::compare::plan::{Cell, Operation, System};

    fn sample(requests: u64) -> Sample {
        let latencies = (1..=requests).rev().map(Duration::from_secs).collect();
        Sample::new(latencies, Duration::from_secs(2), 1.0, 0.5)
    }

    #[test]
    fn a_sample_has_rates_and_a_nearest_rank_p99() {
        let expected = Metrics {
            ops_per_s: 100.0,
            p99_ms: 198_000.0,
            server_cpu_ms_per_op: 5.0,
            client_cpu_ms_per_op: 2.5,
        };
        assert_eq!(sample(200).metrics, expected);
        assert_eq!(sample(16).metrics.p99_ms, 16_000.0);
        assert_eq!(sample(0).metrics, Metrics::default());
    }

    #[test]
    fn the_ratio_compares_medians_and_ignores_minio() {
        let mut row = Row::new(Cell { size: 4_096, operation: Operation::Put, clients: 1 });
        for requests in [900, 100, 300] {
            row.record(System::Shoal, sample(requests));
        }
        row.record(System::Minio, sample(1_000));
        row.record(System::Garage, sample(0));
        assert_eq!((row.ratio, row.median(System::Garage)), (None, None));
        row.record(System::Garage, sample(100));
        assert_eq!((row.ratio, row.seaweedfs_ratio), (Some(3.0), None));
        row.record(System::Seaweedfs, sample(600));
        row.record(System::SeaweedfsFsync, sample(1_000));
        assert_eq!((row.ratio, row.seaweedfs_ratio), (Some(0.5), Some(0.5)));
    }

    #[test]
    fn memory_is_the_median_of_each_rounds_maximum_and_sum() {
        let mut memory = Memory::default();
        for (a, b) in [(10.0, 1.0), (2.0, 20.0), (90.0, 90.0)] {
            memory.record([("a".to_owned(), a), ("b".to_owned(), b)].into());
        }
        assert_eq!((memory.largest_process_mib, memory.total_mib), (20.0, 22.0));
    }
}

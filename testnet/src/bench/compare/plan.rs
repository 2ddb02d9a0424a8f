//! The options of `testnet bench compare`, and the workloads (cells) that they select.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde::Serialize;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

/// The working set of the largest size takes 12 GiB with three copies.
const SIZE_MAX: usize = 256 * MIB;

/// A cell's signatures must stay valid until its last request.
const SECONDS_MAX: f64 = 600.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum System {
    Shoal,
    Seaweedfs,
    Garage,
    Minio,
}

impl System {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Shoal => "Shoal",
            Self::Seaweedfs => "SeaweedFS",
            Self::Garage => "Garage",
            Self::Minio => "MinIO",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Operation {
    Put,
    Get,
}

impl Operation {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Put => "PUT",
            Self::Get => "GET",
        }
    }
}

#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Options for compare")]
pub(in crate::bench) struct CompareArgs {
    /// Systems to measure (default: Shoal and each of the others that is on PATH).
    #[arg(long, value_name = "LIST", value_enum, value_delimiter = ',')]
    systems: Vec<System>,
    /// Object sizes, each a whole number of KiB or MiB up to 256MiB.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "4KiB,1MiB,64MiB", value_parser = parse_size)]
    sizes: Vec<usize>,
    /// Operations to measure.
    #[arg(long, value_name = "LIST", value_enum, value_delimiter = ',', default_value = "put,get")]
    operations: Vec<Operation>,
    /// Numbers of concurrent clients.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "1,16", value_parser = clap::value_parser!(u16).range(1..=256))]
    clients: Vec<u16>,
    /// How long clients start new requests in each cell.
    #[arg(long, value_name = "SECONDS", default_value = "1", value_parser = parse_seconds)]
    pub(super) seconds: Duration,
    /// Also write the chart, the tables and the JSON results to this directory.
    #[arg(long, value_name = "DIR")]
    pub(super) out: Option<PathBuf>,
    /// Extra flags for every Shoal daemon, after `--`.
    #[arg(last = true)]
    pub(super) flags: Vec<String>,
}

impl CompareArgs {
    pub(super) fn systems(&self) -> Vec<System> {
        let all = System::value_variants().iter().copied();
        all.filter(|system| self.systems.is_empty() || self.systems.contains(system)).collect()
    }

    /// Returns the cells in the order in which they run. GETs follow PUTs so that they can reuse the objects.
    pub(super) fn cells(&self) -> Vec<Cell> {
        let mut cells = Vec::new();
        for &size in &self.sizes {
            for &operation in &self.operations {
                cells.extend(self.clients.iter().map(|&clients| Cell { size, operation, clients }));
            }
        }
        cells.sort_unstable();
        cells.dedup();
        cells
    }
}

/// One workload, which is one row of the result table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Cell {
    #[serde(rename = "size_bytes")]
    pub(super) size: usize,
    pub(super) operation: Operation,
    pub(super) clients: u16,
}

impl Cell {
    /// Returns how many objects the GETs of this size cycle through.
    pub(super) fn working_set(self) -> usize {
        (128 * MIB / self.size).clamp(16, 256)
    }

    /// Returns a label such as `PUT 4 KiB`.
    pub(super) fn workload(self) -> String {
        let (unit, name) = if self.size.is_multiple_of(MIB) { (MIB, "MiB") } else { (KIB, "KiB") };
        format!("{} {} {name}", self.operation.name(), self.size / unit)
    }

    /// Returns the unit in which throughput is shown, and the factor that converts operations per second to it.
    pub(super) fn unit(self) -> (&'static str, f64) {
        if self.size < MIB { ("ops/s", 1.0) } else { ("MB/s", self.size as f64 / 1e6) }
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = if self.clients == 1 { "" } else { "s" };
        write!(f, "{}, {} client{plural}", self.workload(), self.clients)
    }
}

fn parse_size(text: &str) -> Result<usize, String> {
    let in_unit = |(suffix, unit): (&str, usize)| {
        text.strip_suffix(suffix)?.parse::<usize>().ok()?.checked_mul(unit)
    };
    let size = [("KiB", KIB), ("MiB", MIB)].into_iter().find_map(in_unit);
    size.filter(|size| (1..=SIZE_MAX).contains(size))
        .ok_or_else(|| "expected a size from 1KiB to 256MiB, such as 4KiB".to_owned())
}

fn parse_seconds(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().filter(|seconds| (0.1..=SECONDS_MAX).contains(seconds));
    seconds
        .map(Duration::from_secs_f64)
        .ok_or_else(|| format!("expected a number from 0.1 to {SECONDS_MAX}"))
}

#[cfg(test)]
mod tests {
    use super::{parse_seconds, parse_size};

    #[test]
    fn sizes_and_durations_are_bounded() {
        assert_eq!((parse_size("4KiB"), parse_size("256MiB")), (Ok(4_096), Ok(256 << 20)));
        for text in ["", "4", "0KiB", "257MiB", "1.5MiB", "-1KiB", "18446744073709551615MiB"] {
            assert!(parse_size(text).is_err(), "{text}");
        }
        assert_eq!(parse_seconds("0.5").unwrap().as_millis(), 500);
        for text in ["0", "-1", "NaN", "inf", "601", "1s"] {
            assert!(parse_seconds(text).is_err(), "{text}");
        }
    }
}

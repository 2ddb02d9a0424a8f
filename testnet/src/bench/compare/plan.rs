//! The options of `testnet bench compare`, and the workloads (cells) that they select.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde::Serialize;

use crate::bench::s3::PAGE_KEYS;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

/// The working set of the largest size takes 12 GiB with three copies.
const SIZE_MAX: usize = 256 * MIB;

/// The size of the objects that are listed and deleted.
const SMALL: usize = 4 * KIB;

/// A cell's signatures must stay valid until its last request.
const SECONDS_MAX: f64 = 600.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum System {
    Shoal,
    Seaweedfs,
    SeaweedfsFsync,
    Garage,
    Minio,
}

impl System {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Shoal => "Shoal",
            Self::Seaweedfs => "SeaweedFS",
            Self::SeaweedfsFsync => "SeaweedFS, fsync",
            Self::Garage => "Garage",
            Self::Minio => "MinIO",
        }
    }
}

/// In the order in which cells run, so that each can use the objects that earlier ones wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Operation {
    /// Writes with unsigned payloads.
    Put,
    /// Writes whose signature covers the payload's SHA-256.
    SignedPut,
    /// Reads of objects that have never been read.
    FirstGet,
    /// Repeated reads of a working set.
    Get,
    /// Pages of 1,000 keys. Ignores --sizes.
    List,
    /// Deletes of 4 KiB objects. Ignores --sizes.
    Delete,
}

impl Operation {
    const fn name(self) -> &'static str {
        match self {
            Self::Put => "PUT",
            Self::SignedPut => "Signed PUT",
            Self::FirstGet => "First GET",
            Self::Get => "Repeated GET",
            Self::List => "LIST",
            Self::Delete => "DELETE",
        }
    }

    /// Returns whether this operation runs at `size` when `--operations` is absent.
    const fn is_default_at(self, size: usize) -> bool {
        match self {
            Self::Put | Self::FirstGet | Self::Get => true,
            Self::SignedPut => size == MIB,
            Self::List | Self::Delete => size == SMALL,
        }
    }
}

#[derive(Clone, Debug, Args)]
pub(in crate::bench) struct CompareArgs {
    /// Systems to measure (default: Shoal and each of the others that is on PATH).
    #[arg(long, value_name = "LIST", value_enum, value_delimiter = ',')]
    systems: Vec<System>,
    /// Object sizes, each a whole number of KiB or MiB up to 256MiB.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "4KiB,1MiB,64MiB", value_parser = parse_size)]
    sizes: Vec<usize>,
    /// Operations to measure (default: all, with signed-put only at 1MiB, and list and delete only at 4KiB).
    #[arg(long, value_name = "LIST", value_enum, value_delimiter = ',')]
    operations: Vec<Operation>,
    /// Numbers of concurrent clients.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "1,16", value_parser = clap::value_parser!(u16).range(1..=256))]
    clients: Vec<u16>,
    /// How long clients start new requests in each cell. Also scales the number of first reads.
    #[arg(long, value_name = "SECONDS", default_value = "1", value_parser = parse_seconds)]
    pub(super) seconds: Duration,
    /// Give each node its own disk whose syncs take this long, such as 8 for a hard disk. Needs root.
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u16).range(0..=1_000))]
    pub(in crate::bench) sync_ms: Option<u16>,
    /// Number of rounds. The report shows medians.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub(in crate::bench) rounds: u32,
    /// Also write the tables and the JSON results to this directory.
    #[arg(long, value_name = "DIR")]
    pub(super) out: Option<PathBuf>,
    /// Extra flags for every Shoal daemon, after `--`.
    #[arg(last = true)]
    pub(in crate::bench) flags: Vec<String>,
}

impl CompareArgs {
    pub(super) fn systems(&self) -> Vec<System> {
        let all = System::value_variants().iter().copied();
        all.filter(|system| self.systems.is_empty() || self.systems.contains(system)).collect()
    }

    /// Returns the cells in the order in which they run.
    pub(super) fn cells(&self) -> Vec<Cell> {
        let mut cells = Vec::new();
        for &size in &self.sizes {
            let all = Operation::value_variants().iter().copied();
            let selected = all.filter(|operation| {
                self.operations.contains(operation)
                    || (self.operations.is_empty() && operation.is_default_at(size))
            });
            for operation in selected {
                let ignores_size = matches!(operation, Operation::List | Operation::Delete);
                let size = if ignores_size { SMALL } else { size };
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
    /// Returns how many objects the repeated GETs of this size cycle through.
    pub(super) fn working_set(self) -> usize {
        (128 * MIB / self.size).clamp(16, 256)
    }

    /// Returns how many objects to prepare for an operation that uses each only once. It is the same for all systems.
    pub(super) fn single_use_objects(self, duration: Duration) -> usize {
        let per_s = (256 * MIB / self.size).clamp(16, 1_024);
        let per_s = if self.clients == 1 { per_s / 2 } else { per_s };
        // Large objects take longer than a second already, and more of them would fill the disk.
        let count_max = (1_024 * MIB / self.size).max(16);
        let millis = usize::try_from(duration.as_millis()).unwrap_or(usize::MAX);
        (per_s.saturating_mul(millis) / 1_000).min(count_max).max(self.clients.into())
    }

    /// Returns a label such as `PUT 4 KiB`.
    pub(super) fn workload(self) -> String {
        if self.operation == Operation::List {
            return format!("{} {PAGE_KEYS} keys", self.operation.name());
        }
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
    use std::time::Duration;

    use clap::Parser;

    use super::{Cell, CompareArgs, KIB, MIB, Operation, parse_seconds, parse_size};

    #[derive(Debug, Parser)]
    struct Command {
        #[command(flatten)]
        compare: CompareArgs,
    }

    fn workloads(arguments: &str) -> String {
        let cells = Command::parse_from(arguments.split(' ')).compare.cells();
        cells.into_iter().map(Cell::workload).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn operations_run_only_at_sizes_that_matter_unless_named() {
        assert_eq!(
            workloads("compare --clients 1"),
            "PUT 4 KiB, First GET 4 KiB, Repeated GET 4 KiB, LIST 1000 keys, DELETE 4 KiB, \
             PUT 1 MiB, Signed PUT 1 MiB, First GET 1 MiB, Repeated GET 1 MiB, \
             PUT 64 MiB, First GET 64 MiB, Repeated GET 64 MiB"
        );
        assert_eq!(
            workloads("compare --clients 1 --sizes 8KiB,64MiB --operations signed-put,delete"),
            "DELETE 4 KiB, Signed PUT 8 KiB, Signed PUT 64 MiB"
        );
    }

    #[test]
    fn single_use_objects_scale_with_time_within_bounds() {
        for (size, clients, millis, expected) in [
            (4 * KIB, 1, 1_000, 512),
            (4 * KIB, 16, 3_000, 3_072),
            (MIB, 16, 1_000, 256),
            (64 * MIB, 1, 1_000, 8),
            (64 * MIB, 1, 600_000, 16),
            (64 * MIB, 1, 100, 1),
            (64 * MIB, 32, 1_000, 32),
        ] {
            let cell = Cell { size, operation: Operation::FirstGet, clients };
            assert_eq!(cell.single_use_objects(Duration::from_millis(millis)), expected, "{cell}");
        }
    }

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

//! The results of the growth benchmark, and their table. This is also the `--json` format.

use std::fmt;

use serde::Serialize;

use super::footprint::Footprint;
use crate::bench::backup::Cost;
use crate::bench::report::Table;

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Rate {
    pub(super) ops_per_s: f64,
    pub(super) p99_ms: f64,
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.0}/s, p99 {:.1} ms", self.ops_per_s, self.p99_ms)
    }
}

/// Seconds from the start of a daemon.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Startup {
    /// Until it serves the newest object.
    pub(super) reads_s: f64,
    /// Until its search index has every object.
    pub(super) search_s: f64,
}

impl fmt::Display for Startup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.1} s to reads, {:.1} s to search", self.reads_s, self.search_s)
    }
}

/// The start of an empty peer.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Join {
    #[serde(flatten)]
    pub(super) startup: Startup,
    /// Seconds from its start until it stores every block.
    pub(super) blocks_s: f64,
    /// The writes that ran until it served reads.
    pub(super) put: Rate,
    /// The most memory that any daemon used meanwhile, without mapped files.
    pub(super) peak_bytes: u64,
}

/// The figures at one size.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Row {
    pub(super) objects: usize,
    /// The objects with distinct contents. The others are server-side copies.
    pub(super) uploads: usize,
    /// The uploads from which the timed GETs draw.
    pub(super) read_objects: usize,
    pub(super) fill_per_s: f64,
    /// The most memory that any daemon used during the fill, without mapped files.
    pub(super) fill_peak_bytes: u64,
    pub(super) put: Rate,
    pub(super) get: Rate,
    /// Throughput divided by that of a cluster of the first size, at the same time.
    pub(super) put_ratio: f64,
    pub(super) get_ratio: f64,
    pub(super) cache_hit_ratio: f64,
    pub(super) list_ms: f64,
    #[serde(flatten)]
    pub(super) footprint: Footprint,
    pub(super) backup_bytes: u64,
    /// Disk space without content, and with three snapshots.
    pub(super) overhead_bytes_per_object: f64,
    pub(super) backup: Cost,
    pub(super) restore: Cost,
    pub(super) restart: Startup,
    pub(super) join: Option<Join>,
    pub(super) fill_retries: usize,
    pub(super) failed_requests: usize,
}

/// A table row: its label, its decimal places and its figure, if that was measured.
type Measure = (&'static str, usize, fn(&Row) -> Option<f64>);

const MEASURES: &[Measure] = &[
    ("  of which server-side copies", 0, |row| Some((row.objects - row.uploads) as f64)),
    ("PUT/s, 16 clients", 0, |row| Some(row.put.ops_per_s)),
    ("  over the first size", 2, |row| Some(row.put_ratio)),
    ("  p99, ms", 1, |row| Some(row.put.p99_ms)),
    ("GET/s, 16 clients, skewed", 0, |row| Some(row.get.ops_per_s)),
    ("  over the first size", 2, |row| Some(row.get_ratio)),
    ("  p99, ms", 1, |row| Some(row.get.p99_ms)),
    ("  objects drawn from", 0, |row| Some(row.read_objects as f64)),
    ("  block cache hits, %", 0, |row| Some(row.cache_hit_ratio * 100.0)),
    ("listing page of 1,000, ms", 1, |row| Some(row.list_ms)),
    ("memory, MiB: resident", 0, |row| Some(mib(row.footprint.resident_bytes))),
    ("  without mapped files", 0, |row| Some(mib(row.footprint.anonymous_bytes))),
    ("disk, MiB: metadata", 0, |row| Some(mib(row.footprint.metadata_bytes))),
    ("  blocks", 0, |row| Some(mib(row.footprint.blocks_bytes))),
    ("  search index", 0, |row| Some(mib(row.footprint.search_bytes))),
    ("  snapshots", 0, |row| Some(mib(row.footprint.snapshots_bytes))),
    ("  one backup", 0, |row| Some(mib(row.backup_bytes))),
    ("GiB per million objects", 2, |row| {
        Some(row.overhead_bytes_per_object * 1e6 / f64::from(1 << 30))
    }),
    ("metadata backup, s", 1, |row| Some(row.backup.seconds)),
    ("metadata restore, s", 1, |row| Some(row.restore.seconds)),
    ("  peak MiB", 0, |row| Some(mib(row.restore.peak_bytes))),
    ("restart, s: serves reads", 1, |row| Some(row.restart.reads_s)),
    ("  search is current", 1, |row| Some(row.restart.search_s)),
    ("empty peer, s: serves reads", 1, |row| Some(row.join?.startup.reads_s)),
    ("  search is current", 1, |row| Some(row.join?.startup.search_s)),
    ("  has every block", 1, |row| Some(row.join?.blocks_s)),
    ("  peak MiB without mapped files", 0, |row| Some(mib(row.join?.peak_bytes))),
    ("  PUT/s until it serves reads", 0, |row| Some(row.join?.put.ops_per_s)),
    ("  p99, ms", 1, |row| Some(row.join?.put.p99_ms)),
    ("fill, objects/s", 0, |row| Some(row.fill_per_s)),
    ("  peak MiB without mapped files", 0, |row| Some(mib(row.fill_peak_bytes))),
    ("  retried", 0, |row| Some(row.fill_retries as f64)),
    ("failed requests", 0, |row| Some(row.failed_requests as f64)),
];

fn mib(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

/// The results of `testnet bench growth`.
#[derive(Debug, Default, Serialize)]
pub(in crate::bench) struct Growth {
    sizes: Vec<Row>,
    /// The size that the disk had no room for, if the run stopped early.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) out_of_space_before: Option<usize>,
}

impl Growth {
    pub(super) fn push(&mut self, row: Row) {
        self.sizes.push(row);
    }

    /// Returns whether a size was measured, and every measured request succeeded.
    pub(in crate::bench) fn holds(&self) -> bool {
        !self.sizes.is_empty() && self.sizes.iter().all(|row| row.failed_requests == 0)
    }

    pub(in crate::bench) fn table(&self) -> Table {
        let counts: Vec<String> = self.sizes.iter().map(|row| row.objects.to_string()).collect();
        let headings: Vec<&str> =
            ["objects"].into_iter().chain(counts.iter().map(String::as_str)).collect();
        let mut table = Table::new("growth: three peers, objects of 1 KiB, through S3", &headings);
        for &(label, places, figure) in MEASURES {
            let cells = self.sizes.iter().map(|row| {
                figure(row).map_or_else(|| "-".to_owned(), |value| format!("{value:.places$}"))
            });
            table.row([label.to_owned()].into_iter().chain(cells));
        }
        table.remark("ratios are medians of turns with a second cluster, which has the first size");
        table.remark("memory and disk are those of the largest daemon");
        table.remark(
            "GiB per million objects: without content, with three snapshots of a backup's size",
        );
        if self.sizes.iter().any(|row| row.uploads < row.objects) {
            table.remark("timed PUTs and GETs use distinct uploads, spread over all keys");
            table.remark("a copy adds no block or upload record, so sizes with copies understate disk use, join time and the cost of block lookups");
        }
        if let Some(objects) = self.out_of_space_before {
            table.remark(format!("stopped early: the disk has no room for {objects} objects"));
        }
        table
    }
}

#[cfg(test)]
mod tests {
    use super::{Growth, Rate, Row};

    #[test]
    fn the_table_has_a_column_for_each_size() {
        let mut growth = Growth::default();
        for (objects, put, get) in [(10, 400.0, 100.0), (20, 300.0, 90.0), (30, 200.0, 80.0)] {
            let (put_ratio, get_ratio) = (put / 400.0, get / 100.0);
            let [put, get] = [put, get].map(|ops_per_s| Rate { ops_per_s, p99_ms: 1.0 });
            growth.push(Row { objects, put, get, put_ratio, get_ratio, ..Row::default() });
        }
        let text = growth.table().to_string().split_whitespace().collect::<Vec<_>>().join(" ");
        for expected in [
            "objects 10 20 30",
            "400 300 200 over the first size 1.00 0.75 0.50",
            "100 90 80 over the first size 1.00 0.90 0.80",
            "has every block - - -",
        ] {
            assert!(text.contains(expected), "{expected} is not in: {text}");
        }
        assert!(growth.holds());
        growth.push(Row { failed_requests: 1, ..Row::default() });
        assert!(!growth.holds());
    }
}

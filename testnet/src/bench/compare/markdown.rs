//! Formats a comparison as Markdown for `docs/internals/benchmarks.md`.

use std::fmt;

use super::plan::System;
use super::results::{Comparison, Metrics, Row};

/// Stands in for a figure that was not measured.
const MISSING: &str = "n/a";

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.throughput_table(f)?;
        self.cost_table(f)?;
        self.system_table(f)?;
        writeln!(f, "{}", self.conditions())?;
        for system in &self.skipped {
            let (name, program) = (system.name(), system.program_name());
            writeln!(f, "\nSkipped {name}: `{program}` is not on PATH.")?;
        }
        for failure in &self.failures {
            // The text comes from servers and their logs.
            writeln!(f, "\nFAILED: {}", failure.replace(char::is_control, " "))?;
        }
        Ok(())
    }
}

impl Comparison {
    /// Describes the run and the machine.
    pub(super) fn conditions(&self) -> String {
        let disks = self
            .sync_ms
            .map(|ms| format!(" Each node had an emulated disk with syncs of {ms} ms."));
        format!(
            "Medians; rounds: {}, seconds per cell: {}, cores: {}. In the same run, the disk wrote {} MB/s and read \
             {} MB/s with direct I/O, loopback carried {} MB/s, and one core hashed {} MB/s with SHA-256 and \
             {} MB/s with MD5.{}",
            self.rounds,
            self.seconds_per_cell,
            self.cores,
            rounded(self.raw.disk_mb_per_s),
            self.raw.disk_read_mb_per_s.map_or(MISSING.to_owned(), rounded),
            rounded(self.raw.loopback_mb_per_s),
            rounded(self.raw.sha256_mb_per_s),
            rounded(self.raw.md5_mb_per_s),
            disks.unwrap_or_default(),
        )
    }

    fn throughput_table(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let has_ratio = self.rows.iter().any(|row| row.seaweedfs_ratio.is_some());
        let mut headings = self.headings("Throughput");
        headings.extend(has_ratio.then_some("Shoal / SeaweedFS"));
        let rows = self.rows.iter().map(|row| {
            let (unit, factor) = row.cell.unit();
            let label = format!("{}, {unit}", row.cell.workload());
            let mut cells = self.cells(row, label, |metrics| rounded(metrics.ops_per_s * factor));
            let ratio =
                row.seaweedfs_ratio.map_or(MISSING.to_owned(), |ratio| format!("{ratio:.2}"));
            cells.extend(has_ratio.then_some(ratio));
            cells
        });
        table(f, &headings, rows)
    }

    fn cost_table(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows = self.rows.iter().map(|row| {
            self.cells(row, row.cell.workload(), |metrics| {
                format!("{} / {}", rounded(metrics.p99_ms), rounded(metrics.server_cpu_ms_per_op))
            })
        });
        table(f, &self.headings("p99 / server CPU per operation, ms"), rows)
    }

    fn system_table(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows = self.systems.iter().map(|(system, deployment)| {
            let memory = &deployment.peak_memory;
            let peaks = if memory.rounds.is_empty() {
                MISSING.to_owned()
            } else {
                format!("{} / {}", rounded(memory.largest_process_mib), rounded(memory.total_mib))
            };
            let name = system.name().to_owned();
            vec![name, deployment.version.clone(), peaks, deployment.settings.clone()]
        });
        let memory = "Peak MiB, largest process / total";
        table(f, &["System", "Version", memory, "Deployment and durability"], rows)
    }

    fn headings(&self, title: &'static str) -> Vec<&'static str> {
        let names = self.systems.keys().copied().map(System::name);
        [title, "Clients"].into_iter().chain(names).collect()
    }

    fn cells(&self, row: &Row, label: String, format: impl Fn(Metrics) -> String) -> Vec<String> {
        let figures = self.systems.keys().map(|system| {
            let text = row.median(*system).map_or(MISSING.to_owned(), &format);
            let rounds = row.systems.get(system).into_iter().flat_map(|summary| &summary.rounds);
            match rounds.map(|sample| sample.failed).sum::<usize>() {
                0 => text,
                failed => format!("{text} ({failed} failed)"),
            }
        });
        [label, row.cell.clients.to_string()].into_iter().chain(figures).collect()
    }
}

fn table(
    f: &mut fmt::Formatter<'_>,
    headings: &[&str],
    rows: impl Iterator<Item = Vec<String>>,
) -> fmt::Result {
    writeln!(f, "| {} |\n|{}", headings.join(" | "), "---|".repeat(headings.len()))?;
    for row in rows {
        writeln!(f, "| {} |", row.join(" | "))?;
    }
    writeln!(f)
}

/// Formats a figure with about three significant digits, but keeps all whole digits.
pub(super) fn rounded(value: f64) -> String {
    if value < 10.0 {
        format!("{value:.2}")
    } else if value < 100.0 {
        format!("{value:.1}")
    } else {
        format!("{value:.0}")
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::bench::compare::plan::{Cell, Operation, System};
    use crate::bench::compare::results::{Comparison, Deployment, Memory, Row, Sample};

    #[test]
    fn tables_show_units_ratios_failures_and_skipped_systems() {
        let sample = |requests| {
            Sample::new(vec![Duration::from_millis(20); requests], Duration::from_secs(1), 1.0, 0.0)
        };
        let mut small = Row::new(Cell { size: 4 << 10, operation: Operation::Put, clients: 16 });
        small.record(System::Shoal, sample(2_000));
        small.record(System::Seaweedfs, Sample { failed: 3, ..sample(2_500) });
        let mut large = Row::new(Cell { size: 64 << 20, operation: Operation::Get, clients: 1 });
        large.record(System::Shoal, sample(10));
        let deployment = |system| {
            let (version, settings) = ("1.0".to_owned(), "fsync".to_owned());
            (system, Deployment { version, settings, peak_memory: Memory::default() })
        };
        let comparison = Comparison {
            systems: [System::Shoal, System::Seaweedfs].map(deployment).into(),
            skipped: vec![System::Garage],
            rows: vec![small, large],
            failures: vec!["SeaweedFS:\nstatus 503".to_owned()],
            ..Comparison::default()
        };
        let text = comparison.to_string();
        for expected in [
            "| Throughput | Clients | Shoal | SeaweedFS | Shoal / SeaweedFS |",
            "|---|---|---|---|---|",
            "| PUT 4 KiB, ops/s | 16 | 2000 | 2500 (3 failed) | 0.80 |",
            "| Repeated GET 64 MiB, MB/s | 1 | 671 | n/a | n/a |",
            "| PUT 4 KiB | 16 | 20.0 / 0.50 | 20.0 / 0.40 (3 failed) |",
            "| SeaweedFS | 1.0 | n/a | fsync |",
            "Skipped Garage: `garage` is not on PATH.",
            "FAILED: SeaweedFS: status 503",
        ] {
            assert!(text.lines().any(|line| line == expected), "{expected} is not in:\n{text}");
        }
        assert!(!comparison.holds());
    }
}

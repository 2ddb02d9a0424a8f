//! Measures the CPU time and the work of each Raft command in its worst case.
//!
//! The state is in memory, so the time excludes RocksDB. The counts show what it would have to do.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context;
use protocol_checks::worst_cases::GROUPS;
use protocol_checks::worst_cases::world::{Work, World};
use protocol_metadata::metadata::FeatureLevel;
use serde::Serialize;

use super::report::{Table, progress};

const TARGET_MS: f64 = 100.0;

/// Its first field is the thread's CPU time in nanoseconds. `stat` has only hundredths of a second.
const SCHEDULER_STATISTICS: &str = "/proc/thread-self/schedstat";

#[derive(Debug, Serialize)]
pub(super) struct RaftCommands {
    /// The slowest case of each command, slowest first.
    worst: Vec<Work>,
}

pub(super) fn run() -> anyhow::Result<RaftCommands> {
    cpu_time().with_context(|| format!("cannot read the CPU time from {SCHEDULER_STATISTICS}"))?;
    let mut worst = Vec::new();
    for (group, number) in GROUPS.iter().zip(1..) {
        progress(&format!("commands: state {number} of {}", GROUPS.len()));
        let mut world = World::new(FeatureLevel::LATEST);
        world.clock = Some(|| cpu_time().expect("the CPU time was readable before"));
        group(&mut world);
        worst.append(&mut world.measured);
    }
    worst.sort_by(|one, other| other.cpu_ms.total_cmp(&one.cpu_ms));
    let mut seen = BTreeSet::new();
    worst.retain(|work| seen.insert(work.command.clone()));
    Ok(RaftCommands { worst })
}

fn cpu_time() -> Option<Duration> {
    // The figure lags by up to a timer tick, unless the thread has just been off the CPU.
    std::thread::park_timeout(Duration::from_micros(100));
    let text = std::fs::read_to_string(SCHEDULER_STATISTICS).ok()?;
    text.split(' ').next()?.parse().ok().filter(|nanos| *nanos > 0).map(Duration::from_nanos)
}

impl RaftCommands {
    pub(super) fn table(&self) -> Table {
        let headings = [
            "command",
            "CPU ms",
            "reads",
            "read KiB",
            "decoded KiB",
            "writes",
            "written KiB",
            "pattern steps",
            "state",
        ];
        let mut table = Table::new("commands: worst cases on a state in memory", &headings);
        for work in &self.worst {
            table.row([
                work.command.clone(),
                format!("{:.1}", work.cpu_ms),
                work.reads.to_string(),
                (work.read_bytes >> 10).to_string(),
                (work.decoded_bytes >> 10).to_string(),
                work.writes.to_string(),
                (work.written_bytes >> 10).to_string(),
                work.pattern_steps.to_string(),
                work.state.to_owned(),
            ]);
        }
        let slow = self.worst.iter().filter(|work| work.cpu_ms > TARGET_MS).count();
        table.remark(format!(
            "{slow} of {} commands take over {TARGET_MS} ms (target: 0)",
            self.worst.len()
        ));
        table
    }
}

//! How soon writes resume after the leader's disk fills up or freezes.

use serde::Serialize;

use super::interrupt::Interrupts;
use super::report::Table;
use super::scratch::Scratch;
use crate::chaos::real_disks::stuck_leader::{Takeover, measure};

const TARGET_SECONDS: f64 = 15.0;

#[derive(Clone, Debug, Serialize)]
pub(super) struct StuckDisk {
    takeovers: Vec<Takeover>,
}

pub(super) async fn run(scratch: &Scratch) -> anyhow::Result<StuckDisk> {
    Ok(StuckDisk { takeovers: Interrupts::new()?.guard(measure(scratch.path())).await?? })
}

impl StuckDisk {
    pub(super) fn holds(&self) -> bool {
        self.takeovers.iter().all(|takeover| takeover.seconds <= TARGET_SECONDS)
    }

    pub(super) fn table(&self) -> Table {
        let headings = ["leader's disk", "writes resume after, s"];
        let mut table = Table::new("A stuck leader disk on three peers under load", &headings);
        for Takeover { file_system, fault, seconds } in &self.takeovers {
            table.row([format!("{file_system}, {fault}"), format!("{seconds:.1}")]);
        }
        let verdict = if self.holds() { "met" } else { "missed" };
        table.remark(format!("target of {TARGET_SECONDS} s: {verdict}"));
        table
    }
}

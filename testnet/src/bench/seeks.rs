//! How close scrub, repair, reads and compaction come to a sequential read, on a model of a hard disk.

use serde::Serialize;

use super::interrupt::Interrupts;
use super::report::{Table, progress};
use super::scratch::Scratch;
use crate::chaos::real_disks::seeks::{Activity, measure};

pub(super) const SIZE_DEFAULT: u64 = 1 << 30;

/// Each class, with the number of holders that share one copy of a block.
const CLASSES: [(&str, u64); 2] = [("replicated", 1), ("2+1", 2)];

#[derive(Clone, Debug, Serialize)]
pub(super) struct Seeks {
    class: &'static str,
    activities: Vec<Activity>,
}

pub(super) async fn run(scratch: &Scratch, size: u64) -> anyhow::Result<Vec<Seeks>> {
    let mut interrupts = Interrupts::new()?;
    let mut results = Vec::new();
    for class in CLASSES {
        progress(&format!("seeks: {}", class.0));
        let activities = interrupts.guard(Box::pin(measure(scratch.path(), size, class))).await??;
        results.push(Seeks { class: class.0, activities });
    }
    Ok(results)
}

fn mb_per_s(activity: &Activity) -> f64 {
    activity.bytes as f64 / 1e6 / activity.disks.iter().map(|disk| disk.seconds).sum::<f64>()
}

impl Seeks {
    pub(super) fn table(&self) -> Table {
        let title = format!("Model of a 7,200 rpm disk with ext4: three peers, {}", self.class);
        let headings = ["activity", "MiB", "seeks", "flushes", "MB/s", "over sequential"];
        let mut table = Table::new(title, &headings);
        let sequential = self.activities.first().map_or(f64::NAN, mb_per_s);
        for activity in &self.activities {
            table.row([
                activity.name.to_owned(),
                (activity.bytes >> 20).to_string(),
                activity.disks.iter().map(|disk| disk.seeks).sum::<u64>().to_string(),
                activity.disks.iter().map(|disk| disk.flushes).sum::<u64>().to_string(),
                format!("{:.0}", mb_per_s(activity)),
                format!("{:.2}", mb_per_s(activity) / sequential),
            ]);
        }
        table.remark("rates are per second of modelled disk time, not of elapsed time");
        table
    }
}

//! Models the share of an idle day for which a blocks disk can sleep.
//!
//! Real daemons show how often an idle peer touches its disks between scrub bursts. The daemon's scrub schedule then
//! runs on a virtual clock against a modelled disk.

use std::time::Duration;

use protocol_base::{Instant, WallTime};
use protocol_blocks::repair::{ScrubPosition, ScrubSchedule, ScrubSettings};
use serde::Serialize;

use super::interrupt::Interrupts;
use super::report::{Table, progress};
use super::scratch::Scratch;
use crate::chaos::real_disks::seeks::find_busy_seconds;

const DISK_BYTES: u64 = 4_000_000_000_000;
/// Four fifths of the sequential rate of a 7,200 rpm disk.
const SCRUB_BYTES_PER_SECOND: u64 = 144_000_000;
const SPIN_DOWN_AFTER_S: u64 = 20 * 60;
const SPIN_UP_S: u64 = 20;

const DAY_S: u64 = 24 * 3600;
/// Two passes.
const MODEL_DAYS: u64 = 60;

/// The results.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Sleep {
    window_s: u64,
    /// The seconds in which the busiest blocks disk received a request.
    busy_s: u64,
    /// The modelled time that scrub reads on an average day.
    scrub_s_per_day: u64,
    modelled_sleep_share: f64,
}

impl Sleep {
    pub(super) fn table(&self) -> Table {
        let title = format!("Disk sleep: the busiest of three idle peers over {} s", self.window_s);
        let mut table = Table::new(title, &["measure", "value"]);
        for (name, value) in [
            ("seconds with a request to the blocks disk", self.busy_s.to_string()),
            ("model: minutes of scrub a day", (self.scrub_s_per_day / 60).to_string()),
            ("model: share of a day asleep", format!("{:.3}", self.modelled_sleep_share)),
        ] {
            table.row([name.to_owned(), value]);
        }
        table.remark(format!(
            "the model is a blocks disk with {} TB that scrubs at {} MB/s, sleeps after {} minutes and spins up in {SPIN_UP_S} s",
            DISK_BYTES / 1_000_000_000_000,
            SCRUB_BYTES_PER_SECOND / 1_000_000,
            SPIN_DOWN_AFTER_S / 60,
        ));
        table
    }
}

pub(super) async fn run(
    scratch: &Scratch,
    [settle, window]: [Duration; 2],
) -> anyhow::Result<Sleep> {
    progress("seeks: idle");
    let window_s = window.as_secs();
    let watching = Box::pin(find_busy_seconds(scratch.path(), settle, window_s));
    let busy = Interrupts::new()?.guard(watching).await??;
    // A flush alone comes from another program's `sync`, and a read alone from a page that the kernel evicted.
    for (second, work) in &busy {
        progress(&format!("seeks: second {second}: {work:?}"));
    }
    let busy_s = busy.len() as u64;
    let (scrub_s, asleep_s) = model(window_s.checked_div(busy_s));
    Ok(Sleep {
        window_s,
        busy_s,
        scrub_s_per_day: scrub_s / MODEL_DAYS,
        modelled_sleep_share: asleep_s as f64 / (MODEL_DAYS * DAY_S) as f64,
    })
}

/// Returns the seconds of scrubbing and of sleep in [`MODEL_DAYS`], if the peer also touches the disk at this interval.
fn model(other_interval_s: Option<u64>) -> (u64, u64) {
    let date = |second: u64| WallTime::from_unix_millis(second * 1_000);
    let mut schedule = ScrubSchedule::resume(Instant::ZERO, date(0), ScrubSettings::default(), &[]);
    let (mut scrub_s, mut asleep_s, mut pass_bytes) = (0, 0, 0);
    let (mut ready_at, mut sleeps_at) = (0, 0);
    // A new peer does not scrub on its first day.
    for second in DAY_S..(MODEL_DAYS + 1) * DAY_S {
        let now = Instant::from_millis(second * 1_000);
        let is_probed = schedule.tick(now, date(second), DISK_BYTES);
        let is_due = schedule.due_bytes() > 0;
        let is_touched =
            is_probed || is_due || other_interval_s.is_some_and(|it| second.is_multiple_of(it));
        if is_touched && second >= sleeps_at {
            ready_at = second + SPIN_UP_S;
        }
        if is_touched {
            sleeps_at = second.max(ready_at) + SPIN_DOWN_AFTER_S;
        }
        asleep_s += u64::from(second >= sleeps_at);
        if is_due && second >= ready_at {
            schedule.read(now, ScrubPosition::default(), SCRUB_BYTES_PER_SECOND, false);
            (scrub_s, pass_bytes) = (scrub_s + 1, pass_bytes + SCRUB_BYTES_PER_SECOND);
            if pass_bytes >= DISK_BYTES {
                schedule.end_pass(now);
                pass_bytes = 0;
            }
        }
    }
    (scrub_s, asleep_s)
}

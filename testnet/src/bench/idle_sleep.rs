//! Models the share of an idle day for which a blocks disk can sleep.
//!
//! Real daemons show how often an idle peer touches its disks between scrub bursts. The daemon's scrub schedule then
//! runs on a virtual clock against a modelled disk.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::Context;
use protocol_base::{Instant, WallTime};
use protocol_blocks::repair::{ScrubPosition, ScrubSchedule, ScrubSettings};
use serde::Serialize;

use super::dataset;
use super::report::Table;
use super::scratch::Scratch;
use crate::chaos::wait::pause;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;
use crate::process;

const PEERS: [&str; 3] = ["a0", "a1", "a2"];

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
    /// The seconds in which the busiest peer read from any device, or changed a file on its blocks disk.
    blocks_disk_busy_s: u64,
    /// The seconds in which the busiest peer changed a file in its data directory.
    data_disk_busy_s: u64,
    /// The modelled time that scrub reads on an average day.
    scrub_s_per_day: u64,
    modelled_sleep_share: f64,
}

impl Sleep {
    pub(super) fn table(&self) -> Table {
        let title = format!(
            "idle: disk sleep, the busiest of {} peers over {} s",
            PEERS.len(),
            self.window_s
        );
        let mut table = Table::new(title, &["measure", "value"]);
        for (name, value) in [
            (
                "seconds with a device read or a write to the blocks disk",
                self.blocks_disk_busy_s.to_string(),
            ),
            ("seconds with a write to the data disk", self.data_disk_busy_s.to_string()),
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
    settle: Duration,
    window: Duration,
) -> anyhow::Result<Sleep> {
    let dir = scratch.path().join("idle-sleep");
    let options = UpOptions { flags: blocks_flags(&dir, PEERS[0])?, ..UpOptions::peers(1) };
    let mut net = Testnet::up(&dir.join("net"), &options).await?;
    let measured = measure(&mut net, &dir, settle, window.as_secs()).await;
    net.down()?;
    measured
}

/// Creates a peer's blocks directory, and returns the flags that name it.
fn blocks_flags(dir: &Path, name: &str) -> anyhow::Result<Vec<String>> {
    fs::create_dir_all(dir.join(name))?;
    Ok(vec!["--blocks-dir".to_owned(), dir.join(name).display().to_string()])
}

async fn measure(
    net: &mut Testnet,
    dir: &Path,
    settle: Duration,
    window_s: u64,
) -> anyhow::Result<Sleep> {
    for name in &PEERS[1..] {
        net.add(None, &blocks_flags(dir, name)?).await?;
    }
    let (http, urls) = (Http::new()?, dataset::urls(net));
    dataset::fill(&http, &urls, (0, 100), 256).await?;
    dataset::fill(&http, &urls, (100, 20), 1 << 20).await?;
    pause(settle).await;

    let sample = || -> anyhow::Result<Vec<Activity>> {
        PEERS.iter().map(|name| Activity::of(net, name, &dir.join(name))).collect()
    };
    let mut before = sample()?;
    let mut busy = [(0, 0); PEERS.len()];
    for _ in 0..window_s {
        pause(Duration::from_secs(1)).await;
        let after = sample()?;
        for ((blocks_disk, data_disk), (old, new)) in busy.iter_mut().zip(before.iter().zip(&after))
        {
            *blocks_disk += u64::from(old.read_bytes != new.read_bytes || old.blocks != new.blocks);
            *data_disk += u64::from(old.data != new.data);
        }
        before = after;
    }
    let blocks_disk_busy_s = busy.iter().map(|it| it.0).max().unwrap_or(0);
    let (scrub_s, asleep_s) = model(window_s.checked_div(blocks_disk_busy_s));
    Ok(Sleep {
        window_s,
        blocks_disk_busy_s,
        data_disk_busy_s: busy.iter().map(|it| it.1).max().unwrap_or(0),
        scrub_s_per_day: scrub_s / MODEL_DAYS,
        modelled_sleep_share: asleep_s as f64 / (MODEL_DAYS * DAY_S) as f64,
    })
}

/// What changes when a peer touches a disk.
struct Activity {
    /// Bytes fetched from any device.
    read_bytes: u64,
    blocks: Vec<FileStamp>,
    data: Vec<FileStamp>,
}

type FileStamp = (PathBuf, u64, SystemTime);

impl Activity {
    fn of(net: &Testnet, name: &str, blocks_dir: &Path) -> anyhow::Result<Self> {
        let node = net.state().node(name)?;
        let read_bytes = process::io_bytes(node.pid, "read_bytes:")
            .with_context(|| format!("cannot read the process counters of {name}"))?;
        Ok(Self { read_bytes, blocks: stamps(blocks_dir), data: stamps(&node.data_dir) })
    }
}

/// Lists a file, or a directory and everything below it. A file that has just been removed is left out.
fn stamps(path: &Path) -> Vec<FileStamp> {
    let own = path.metadata().and_then(|file| Ok((path.to_owned(), file.len(), file.modified()?)));
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    own.into_iter().chain(entries.flat_map(|entry| stamps(&entry.path()))).collect()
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

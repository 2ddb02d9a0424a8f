//! Waits for the daemon to become ready or to drain a disk, and notices if it exits instead.

use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use node_api::config::Config;

use super::local_api::LocalApi;
use super::machine::Machine;
use super::service::Service;
use crate::daemon::blocks_dir::{self, SEGMENTS};
use crate::daemon::rescue::guard;
use crate::daemon::{drained, format, print_line};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// How long a peer may stay unready while it receives no metadata.
const READY_TIMEOUT: Duration = Duration::from_secs(300);
/// The growth of the metadata that counts as progress. A peer that receives nothing writes far less.
const PROGRESS_BYTES: u64 = 1 << 20;

const DRAIN_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A drain that changes no segment for this long has stalled.
const DRAIN_STALL_TIMEOUT: Duration = Duration::from_secs(600);
const DRAIN_ADVICE: &str = "the drain cannot finish. Run `shoal doctor`, and check that the old disk is mounted and that the others have room";

pub(super) fn until_ready(
    machine: &Machine,
    config: &Config,
    service: &mut Service<'_>,
) -> anyhow::Result<()> {
    let api = LocalApi::new(machine, config)?;
    let start = Instant::now();
    let mut next_report = REPORT_INTERVAL;
    let metadata = config.settings.data_dir.join("metadata");
    let mut stored = file_bytes(&metadata);
    let mut last_progress = start;
    loop {
        let readiness = api.check_ready();
        if let Err(error) = service.check_alive() {
            if !format::has_cluster_id(&config.settings.data_dir)? {
                // systemd would otherwise present a refused ticket again and again.
                service.stop()?;
            }
            return Err(error);
        }
        let Err(reason) = readiness else { return report_newer_names(&config.settings.data_dir) };
        // With automatic TLS, a joining peer serves nothing until it has the metadata, so only its
        // files show progress. A compaction or a restarted transfer makes them shrink.
        let bytes = file_bytes(&metadata);
        stored = stored.min(bytes);
        if bytes >= stored + PROGRESS_BYTES {
            stored = bytes;
            last_progress = Instant::now();
        }
        let has_stalled = last_progress.elapsed() >= READY_TIMEOUT;
        if has_stalled || start.elapsed() >= next_report {
            let report = format!("({}). {}", reason.root_cause(), service.recent_log());
            ensure!(!has_stalled, "the peer keeps running, but is not ready {report}");
            if last_progress > start && last_progress.elapsed() < REPORT_INTERVAL {
                print_line(&format!("Receiving the cluster's metadata: {} MiB", bytes >> 20))?;
                next_report += REPORT_INTERVAL;
            } else {
                print_line(&format!("The peer is not ready yet {report}"))?;
                next_report += READY_TIMEOUT.min(next_report * 3);
            }
        }
        sleep(POLL_INTERVAL);
    }
}

/// Warns if an adopted disk has turned out to be ahead of the cluster.
fn report_newer_names(data_dir: &Path) -> anyhow::Result<()> {
    let records = blocks_dir::read_records(data_dir)?;
    let mut notes = records.iter().filter_map(|record| guard::note(data_dir, &record.id));
    notes.try_for_each(|note| print_line(&format!("WARNING: {note}")))
}

/// Returns the total size of the readable files in a directory.
fn file_bytes(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.metadata().ok()).map(|file| file.len()).sum()
}

/// Watches the segment files, because only the founding peer has a token with which to ask the daemon.
/// `config` lists only the disks that stay.
pub(super) fn until_drained(
    path: &Path,
    config: &Config,
    service: &mut Service<'_>,
) -> anyhow::Result<()> {
    let mut seen = None;
    let mut last_progress = Instant::now();
    let mut last_report = Instant::now();
    loop {
        let remaining =
            drained::files_to_drain(&config.settings.data_dir, path).context(DRAIN_ADVICE)?;
        if remaining == 0 {
            return Ok(());
        }
        service.check_alive()?;
        // A read-only disk keeps its files, so only the other disks show progress.
        let copied: u64 =
            config.blocks_dirs.iter().map(|dir| file_bytes(&dir.join(SEGMENTS))).sum();
        if seen.replace((remaining, copied)) != Some((remaining, copied)) {
            last_progress = Instant::now();
        }
        ensure!(last_progress.elapsed() < DRAIN_STALL_TIMEOUT, DRAIN_ADVICE);
        if last_report.elapsed() >= REPORT_INTERVAL {
            print_line(&format!("Segment files left in {}: {remaining}", path.display()))?;
            last_report = Instant::now();
        }
        sleep(DRAIN_POLL_INTERVAL);
    }
}

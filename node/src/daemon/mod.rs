//! The code that only the `shoald` binary uses: its command line, startup and shutdown, the data
//! directory, its encryption keys, upgrades, snapshots and offline recovery.

pub(crate) mod admin_token;
mod adoption;
pub(crate) mod args;
mod backup_file;
pub(crate) mod blocks_dir;
pub(crate) mod data_dir;
mod disk_locks;
mod disks;
mod drained;
mod encryption;
pub(crate) mod export;
pub(crate) mod extraction;
mod file_budget;
mod file_system;
pub(crate) mod format;
mod https;
mod leftovers;
mod live_members;
mod local_name;
pub(crate) mod log_targets;
mod machine_memory;
pub(crate) mod move_blocks;
mod ports;
pub(crate) mod recover;
mod recovery_losses;
pub(crate) mod rejoin;
pub(crate) mod remove_disk;
mod rescue;
pub(crate) mod restart;
pub(crate) mod rotate_key;
pub(crate) mod run;
mod scheme;
mod segment_copy;
mod servers;
pub(crate) mod setup;
pub(crate) mod snapshots;
mod startup;
mod startup_reserve;

use std::io::{self, Write};

use anyhow::Context;
use protocol_base::WallTime;
use time::OffsetDateTime;

/// Prints a line of an offline command's output.
pub(crate) fn print_line(text: &str) -> anyhow::Result<()> {
    match writeln!(io::stdout(), "{text}") {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(error).context("cannot write to standard output")
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Returns bytes from the operating system's RNG.
fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    node_drivers::env::real::fill(&mut bytes);
    bytes
}

fn civil(at: WallTime) -> OffsetDateTime {
    let seconds = i64::try_from(at.as_unix_millis() / 1_000).unwrap_or(i64::MAX);
    OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH)
}

/// Formats a time for file names that sort by age, such as `20310102T030405Z`.
fn timestamp(at: WallTime) -> String {
    let at = civil(at);
    let ((year, month, day), (hour, minute, second)) = (at.to_calendar_date(), at.to_hms());
    format!("{year:04}{:02}{day:02}T{hour:02}{minute:02}{second:02}Z", u8::from(month))
}

/// Formats a time for messages, such as `2031-01-02 03:04:05 UTC`.
fn time_text(at: WallTime) -> String {
    let at = civil(at);
    let (hour, minute, second) = at.to_hms();
    format!("{} {hour:02}:{minute:02}:{second:02} UTC", at.date())
}

fn now() -> WallTime {
    let elapsed = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    WallTime::from_unix_millis(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX))
}

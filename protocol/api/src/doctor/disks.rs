//! Reports each disk of the peers that have several, or a faulty one.

use protocol_base::byte_count::format as bytes;

use super::Severity::{Failure, Unknown, Warning};
use super::https::reports;
use super::text::{name, notable_disks, peer_argument, shell_word};
use super::{Check, Concern, Finding, Snapshot};
use crate::{DiskState, Status};

pub(super) fn check(status: &Status) -> Vec<Finding> {
    let findings = notable_disks(status).flat_map(|(peer, stats, disk)| {
        let mut check = Check::new("disks");
        let state = format!("{} on {} is {}", disk.path, name(peer), disk.state.name());
        let free = disk.free_bytes.map(|free| format!(", {} free", bytes(free)));
        let usage = format!("{state} ({} used{})", bytes(disk.used_bytes), free.unwrap_or_default());
        let directory = shell_word(&disk.path);
        if disk.state.is_absent() {
            let reason = disk.error.as_deref().unwrap_or("no reason is known");
            let refill = match stats.missing_bytes {
                0 => "Nothing is left to refill".to_owned(),
                left => format!("{} is left to refill", bytes(left)),
            };
            let remedy = format!("Reconnect the disk and mount it again; restart the peer if it does not notice. If the disk is lost for good, run `shoal cluster replace {} --disk {directory}`", peer_argument(status, peer));
            let command = match stats.disks.len() {
                1 => "move-blocks --source-lost --to NEW_DIR".to_owned(),
                _ => format!("remove-disk {directory} --lost"),
            };
            let remedy = &format!("{remedy}, or stop the peer and run `shoald {command}`, which gives up the copies on it.");
            check.report(Failure, format!("{state}: {reason}. {refill}"), remedy);
            check.alert(Concern::Disk, Some(peer), &disk.path);
        } else if disk.state == DiskState::ReadOnly {
            let reason = disk.error.as_deref().unwrap_or("no reason is known");
            let remedy = "Its blocks are still served. Check its file system and make it writable, or empty it with --drain-dir.";
            check.report(Failure, format!("{state}: {reason}"), remedy);
            check.alert(Concern::Disk, Some(peer), &disk.path);
        } else if disk.state == DiskState::Full {
            let remedy = "New blocks go to the peer's other disks. Free space on it, or add a disk.";
            check.report(Warning, &usage, remedy);
        } else if disk.state == DiskState::Drained {
            check.report(Warning, &usage, &format!("Stop the peer and run `shoald remove-disk {directory}`."));
        } else if disk.state == DiskState::Unknown {
            let message = format!("{} on {} did not report its space", disk.path, name(peer));
            check.report(Unknown, message, "Run this again, and check the device if it persists.");
            check.alert(Concern::Disk, Some(peer), &disk.path);
        }
        check.or_pass(usage)
    });
    findings.collect()
}

/// Reports the disks that could not restore recent files if their peer lost its data directory.
pub(super) fn rescue_copies(snapshot: &Snapshot) -> Vec<Finding> {
    let mut check = Check::new("rescue-copy");
    for (peer, details) in reports(snapshot) {
        for (path, problem) in &details.rescue_problems {
            let message = format!("{path} on {peer} lacks recent small files or names: {problem}");
            check.report(Warning, message, "Free space on the disk, or check the device.");
        }
    }
    check.findings
}

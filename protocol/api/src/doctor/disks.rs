//! Checks the peers' disks: their states, their errors and their rescue copies.

use protocol_base::byte_count::format as bytes;

use super::Severity::{Failure, Unknown, Warning};
use super::https::reports;
use super::text::{name, notable_disks, peer_argument, shell_word};
use super::{Check, Concern, Facts, Rank};
use crate::{DiskErrors, DiskState, Peer, Status};

/// The bad blocks from which a disk counts as failing. One bad spot can straddle two.
const FAILING_BLOCKS_MIN: u64 = 3;

pub(super) fn check(check: &mut Check, status: &Status, _: &Facts) {
    for (peer, stats, disk) in notable_disks(status) {
        let state = format!("{} on {} is {}", disk.path, name(peer), disk.state.name());
        let free = disk.free_bytes.map(|free| format!(", {} free", bytes(free)));
        let usage =
            format!("{state} ({} used{})", bytes(disk.used_bytes), free.unwrap_or_default());
        let directory = shell_word(&disk.path);
        let advice = format!("check or replace the failed disk {} in {}", disk.path, name(peer));
        let finding = if disk.state.is_absent() {
            let reason = disk.error.as_deref().unwrap_or("no reason is known");
            let refill = match stats.missing_bytes {
                0 => "Nothing is left to refill".to_owned(),
                left => format!("{} is left to refill", bytes(left)),
            };
            let remedy = format!(
                "Reconnect the disk and mount it again; restart the peer if it does not notice. If the disk is lost for good, run `shoal cluster replace {} --disk {directory}`",
                peer_argument(status, peer)
            );
            let command = match stats.disks.len() {
                1 => "move-blocks --source-lost --to NEW_DIR".to_owned(),
                _ => format!("remove-disk {directory} --lost"),
            };
            let remedy = &format!(
                "{remedy}, or stop the peer and run `shoald {command}`, which gives up the copies on it."
            );
            check.report(Failure, format!("{state}: {reason}. {refill}"), remedy)
        } else if disk.state == DiskState::ReadOnly {
            let reason = disk.error.as_deref().unwrap_or("no reason is known");
            let remedy = "Its blocks are still served. Check its file system and make it writable, or empty it with --drain-dir.";
            check.report(Failure, format!("{state}: {reason}"), remedy)
        } else if disk.state == DiskState::Full {
            let remedy =
                "New blocks go to the peer's other disks. Free space on it, or add a disk.";
            check.report(Warning, &usage, remedy)
        } else if disk.state == DiskState::Drained {
            check.report(
                Warning,
                &usage,
                &format!("Stop the peer and run `shoald remove-disk {directory}`."),
            )
        } else if disk.state == DiskState::Unknown {
            let message = format!("{} on {} did not report its space", disk.path, name(peer));
            check
                .report(Unknown, message, "Run this again, and check the device if it persists.")
                .alert_as(Concern::Disk)
        } else {
            check.note(usage);
            continue;
        };
        finding.on(peer).about(&disk.path);
        if finding.severity == Failure {
            finding.advise(Rank::Urgent, advice).endanger_files().alert_as(Concern::Disk);
        }
    }
}

/// Reports the disks that have returned errors or wrong data. Older peers count neither.
pub(super) fn errors(check: &mut Check, status: &Status, _: &Facts) {
    let mut older = Vec::new();
    for member in &status.peers {
        let (peer, Some(stats)) = (&member.peer, &member.stats) else { continue };
        if stats.disks.iter().any(|disk| disk.errors.is_none()) {
            older.push(name(peer));
        }
        for (disk, errors) in stats.disks.iter().filter_map(|disk| Some((disk, disk.errors?))) {
            let blocks_dir = disk.id.as_ref().map(|_| disk.path.as_str());
            report_errors(check, status, peer, blocks_dir, errors);
        }
        let details = status.peer_details.get(&peer.peer_id);
        if let Some(errors) = details.and_then(|details| details.data_dir_errors) {
            report_errors(check, status, peer, None, errors);
        }
    }
    if !older.is_empty() {
        let message = format!("no error counts for the disks of {}", older.join(", "));
        check.report(Unknown, message, "Upgrade the older peers, one at a time.");
    }
    check.or_pass("no disk has returned an error or a corrupt block");
}

/// Reports one blocks directory, or with `None` the data directory, which only a new peer replaces.
fn report_errors(
    check: &mut Check,
    status: &Status,
    peer: &Peer,
    blocks_dir: Option<&str>,
    DiskErrors { read_errors, corrupt_blocks }: DiskErrors,
) {
    let counts = [(read_errors, "read error"), (corrupt_blocks, "corrupt block")];
    let counts = counts.into_iter().filter(|(count, _)| *count > 0);
    let counts: Vec<String> = counts
        .map(|(count, noun)| format!("{count} {noun}{}", if count == 1 { "" } else { "s" }))
        .collect();
    if counts.is_empty() {
        return;
    }
    let disk = format!("{} on {}", blocks_dir.unwrap_or("the data directory"), name(peer));
    let message = format!("{disk} has had {}", counts.join(" and "));
    if read_errors.saturating_add(corrupt_blocks) < FAILING_BLOCKS_MIN {
        return check.note(format!("{message}, which can happen to a good disk"));
    }
    let option = blocks_dir.map(|path| format!(" --disk {}", shell_word(path)));
    let arguments = peer_argument(status, peer) + &option.unwrap_or_default();
    let replaced = if blocks_dir.is_some() { "the disk" } else { "the machine" };
    let remedy = format!(
        "Check the cable and the power supply. If they were at fault, reset the counts with `shoal scrub acknowledge {arguments}`. Otherwise replace {replaced} with `shoal cluster replace {arguments}`."
    );
    check
        .report(Failure, format!("{message}, so the disk or its cable is failing"), &remedy)
        .on(peer)
        .about(blocks_dir.unwrap_or_default())
        .advise(Rank::Urgent, format!("{disk} keeps failing, so check the disk or its cable"))
        .endanger_files();
}

/// Reports the disks that could not restore recent files if their peer lost its data directory.
pub(super) fn rescue_copies(check: &mut Check, status: &Status, _: &Facts) {
    for (peer, details) in reports(status) {
        for (path, problem) in &details.rescue_problems {
            let message =
                format!("{path} on {} lacks recent small files or names: {problem}", name(peer));
            check
                .report(Warning, message, "Free space on the disk, or check the device.")
                .on(peer)
                .about(path);
        }
    }
}

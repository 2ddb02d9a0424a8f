//! Checks the peers' disks: their states, errors, file systems and rescue copies.

use protocol_base::byte_count::format as bytes;

use super::Severity::{Failure, Unknown, Warning};
use super::https::reports;
use super::text::{disk_name, name, notable_disks, peer_argument, shell_word};
use super::{Check, Concern, Facts, Rank};
use crate::{DiskErrors, DiskState, DiskStatus, Peer, Status, Weakness};

/// The errors from which a disk counts as failing. One bad spot can straddle two blocks.
const FAILING_ERRORS_MIN: u64 = 3;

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
                "Reconnect the disk and mount it again; restart the peer if it does not notice. Only if it cannot be mounted, run `shoal cluster replace {} --disk {directory}`",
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
            // The check of space reports a full disk.
            if disk.state != DiskState::Full {
                check.note(usage);
            }
            continue;
        };
        finding.on(peer).about(&disk.path);
        if finding.severity == Failure {
            finding.advise(Rank::Urgent, advice).endanger_files().alert_as(Concern::Disk);
        }
    }
    for (peer, disk) in data_dirs(status) {
        let machine = name(peer);
        let finding = if disk.state == DiskState::Failed {
            let reason = disk.error.as_deref().unwrap_or("no reason is known");
            let message =
                format!("the metadata on the system disk of {machine} is corrupt: {reason}");
            let advice = format!("the metadata of {machine} is corrupt{}", super::SEE_DOCTOR);
            let finding = check.report(Failure, message, &metadata_remedy(status, peer, disk));
            finding.advise(Rank::Urgent, advice).endanger_files()
        } else if disk.state == DiskState::Unknown && disk.errors.is_some() {
            let message = format!("the system disk of {machine} did not report its space");
            check.report(Unknown, message, "Run this again, and check the device if it persists.")
        } else {
            continue;
        };
        finding.on(peer).about(&disk.path).alert_as(Concern::Disk);
    }
}

fn data_dirs(status: &Status) -> impl Iterator<Item = (&Peer, &DiskStatus)> {
    reports(status).filter_map(|(peer, details)| Some((peer, details.data_dir.as_ref()?)))
}

/// Says where a peer gets intact metadata from. Rejoining needs a quorum without the corrupt peers.
fn metadata_remedy(status: &Status, peer: &Peer, data_dir: &DiskStatus) -> String {
    let is_corrupt = |peer: &Peer| {
        data_dirs(status)
            .any(|(it, disk)| it.peer_id == peer.peer_id && disk.state == DiskState::Failed)
    };
    let intact = || status.peers.iter().map(|member| &member.peer).filter(|it| !is_corrupt(it));
    let machine = name(peer);
    let rejoin = format!(
        "Run `shoal cluster invite` on another machine. Stop {machine}, and start it once with `shoald --rejoin TICKET`, which keeps its blocks."
    );
    let steps = if 2 * intact().filter(|it| it.is_voter()).count() as u64 > status.health.voters {
        rejoin
    } else if let Some(other) = intact().next().map(name) {
        format!(
            "Stop every machine. On {other}, run `shoald recover`, then again with `--yes`, and start it. {rejoin}"
        )
    } else {
        let own = status.peers.iter().filter(|member| member.peer.peer_id == peer.peer_id);
        let mut disks = own.filter_map(|member| member.stats.as_ref()).flat_map(|it| &it.disks);
        let snapshot =
            format!("your newest backup or the newest file in {}/snapshots", data_dir.path);
        let (source, choice) = match disks.find(|disk| disk.id.is_some() && !disk.state.is_absent())
        {
            Some(disk) => (
                shell_word(&disk.path),
                format!("To keep passwords and keys, use {snapshot} instead"),
            ),
            None => ("FILE".to_owned(), format!("FILE is {snapshot}")),
        };
        format!(
            "Stop {machine} and run `shoald recover --from {source}`, which changes nothing, and then again with `--yes`. {choice}."
        )
    };
    format!("{steps} Check that disk too.")
}

/// Reports each file system that can lose acknowledged writes.
pub(super) fn file_systems(check: &mut Check, status: &Status, _: &Facts) {
    for member in &status.peers {
        let (peer, Some(stats)) = (&member.peer, &member.stats) else { continue };
        let data_dir = status.peer_details.get(&peer.peer_id).and_then(|it| it.data_dir.as_ref());
        let disks: Vec<_> = stats.disks.iter().chain(data_dir).collect();
        for (index, disk) in disks.iter().enumerate() {
            let is_reported = disks[..index].iter().any(|it| it.shares_file_system(disk));
            let Some(weakness) = disk.weakness.filter(|_| !is_reported) else { continue };
            let (label, path) = (disk_name(disk, name(peer)), shell_word(&disk.path));
            let remedy = match disk.id {
                Some(_) => format!(
                    "Replace it with a disk that has ext4, xfs or btrfs: run `shoal cluster replace {} --disk {path}`.",
                    peer_argument(status, peer)
                ),
                None => format!(
                    "Stop the peer without rebooting, move {path} to ext4, xfs or btrfs, set `data-dir`, and start it once with `shoald --moved`."
                ),
            };
            let message = format!("{label} can lose files: {}", weakness.reason());
            let finding = check.report(Warning, message, &remedy).on(peer).about(&disk.path);
            if weakness == Weakness::Memory {
                let advice = format!("a reboot would erase {label}, so move it to a real disk");
                finding.advise(Rank::Exposed, advice).endanger_files();
            }
        }
    }
}

/// Reports the disks that have returned errors or wrong data.
pub(super) fn errors(check: &mut Check, status: &Status, _: &Facts) {
    for member in &status.peers {
        let (peer, Some(stats)) = (&member.peer, &member.stats) else { continue };
        // A disk that is out of use has a finding for that.
        let present = stats.disks.iter().filter(|disk| !disk.state.is_absent());
        for (disk, errors) in present.filter_map(|disk| Some((disk, disk.errors?))) {
            let blocks_dir = disk.id.as_ref().map(|_| disk.path.as_str());
            report_errors(check, status, peer, blocks_dir, errors);
        }
        let details = status.peer_details.get(&peer.peer_id);
        if let Some(errors) = details.and_then(|details| details.data_dir_errors) {
            report_errors(check, status, peer, None, errors);
        }
    }
    if !notable_disks(status).any(|(.., disk)| disk.state.is_absent()) {
        check.or_pass("no disk has returned an error or a corrupt block");
    }
}

/// Reports one blocks directory, or with `None` the data directory, which only a new peer replaces.
fn report_errors(
    check: &mut Check,
    status: &Status,
    peer: &Peer,
    blocks_dir: Option<&str>,
    DiskErrors { read_errors, corrupt_blocks, dropouts, lost_writes }: DiskErrors,
) {
    let counts = [
        (read_errors, "read error"),
        (corrupt_blocks, "corrupt block"),
        (dropouts, "dropout"),
        (lost_writes, "lost write"),
    ];
    let total = counts.iter().map(|(count, _)| *count).fold(0, u64::saturating_add);
    let counts = counts.into_iter().filter(|(count, _)| *count > 0);
    let counts: Vec<String> = counts
        .map(|(count, noun)| format!("{count} {noun}{}", if count == 1 { "" } else { "s" }))
        .collect();
    if counts.is_empty() {
        return;
    }
    let disk = format!("{} on {}", blocks_dir.unwrap_or("the data directory"), name(peer));
    let message = format!("{disk} has had {}", counts.join(" and "));
    if total < FAILING_ERRORS_MIN {
        return check.note(format!("{message}, which can happen to a good disk"));
    }
    let option = blocks_dir.map(|path| format!(" --disk {}", shell_word(path)));
    let arguments = peer_argument(status, peer) + &option.unwrap_or_default();
    let replaced = if blocks_dir.is_some() { "the disk" } else { "the machine" };
    let remedy = format!(
        "Check the cable and the power supply. If they were at fault, reset the counts with `shoal scrub acknowledge {arguments}`. Otherwise replace {replaced} with `shoal cluster replace {arguments}`. Leave it connected meanwhile, so that everything readable is saved."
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
        // Corrupt metadata cannot be copied, and has a finding of its own.
        if details.data_dir.as_ref().is_some_and(|disk| disk.state == DiskState::Failed) {
            continue;
        }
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

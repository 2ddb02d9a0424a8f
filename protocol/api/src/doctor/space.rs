//! Judges the space on each disk, and whether deleting files from the cluster would free it.

use protocol_base::byte_count::format as bytes;

use super::Severity::{self, Failure, Warning};
use super::checks::storage_peers;
use super::machines::{grade, measure, percent};
use super::text::{disk_name, name};
use super::{Cause, Check, Concern, Facts, Rank, capacity, reclaimable};
use crate::health::list;
use crate::{Capacity, CapacityState, DiskState, DiskStatus, PeerDetails, PeerStats, Status};

/// Thresholds for a warning and for a failure.
const USED_PERCENT: [u64; 2] = [85, 95];

/// Enough free space for a disk that new blocks do not depend on, however large it is.
const AMPLE_BYTES: u64 = 5 << 30;

/// Deleting files helps only if a peer's blocks take this part of its disks, or [`AMPLE_BYTES`].
const OWN_SHARE_DIVISOR: u64 = 20;

/// What ends a shortage.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Relief {
    /// The cluster's files fill the disks, so deleting some helps.
    Deletion,
    /// Metadata or other programs fill the disks, so the owner must free space there.
    Cleanup,
    /// New blocks go to the peer's other disks.
    OtherDisks,
}

/// Disks of one peer that are short of space for one reason.
struct Shortage<'a> {
    disks: Vec<&'a DiskStatus>,
    severity: Severity,
    relief: Relief,
    stops_writes: bool,
}

impl Shortage<'_> {
    fn describe(&self, machine: &str) -> String {
        let describe = |disk: &&DiskStatus| {
            let share = used_percent(disk).filter(|_| disk.state != DiskState::Full);
            let share = share.map(|used| format!("{used}% ")).unwrap_or_default();
            let free = bytes(disk.free_bytes.unwrap_or(0));
            format!("{} is {share}full ({free} free)", disk_name(disk, machine))
        };
        list(self.disks.iter().map(describe).collect(), "and")
    }
}

fn used_percent(disk: &DiskStatus) -> Option<u64> {
    let (free, total) = disk.free_bytes.zip(disk.total_bytes)?;
    Some(percent(total.saturating_sub(free), total))
}

fn grade_disk(disk: &DiskStatus) -> Option<Severity> {
    if disk.state == DiskState::Full {
        Some(Failure)
    } else {
        grade(used_percent(disk)?, USED_PERCENT)
    }
}

fn is_tight(disk: &DiskStatus) -> bool {
    disk.state == DiskState::Full
        || (grade_disk(disk).is_some() && disk.free_bytes.is_some_and(|free| free < AMPLE_BYTES))
}

/// Returns a peer's shortages, that of its data directory first. A file system is in at most one of them, unless
/// it alone stops writes.
fn shortages<'a>(stats: &'a PeerStats, details: Option<&'a PeerDetails>) -> Vec<Shortage<'a>> {
    let takes_blocks =
        |disk: &&DiskStatus| matches!(disk.state, DiskState::Online | DiskState::Full);
    let disks = || stats.disks.iter().filter(takes_blocks);
    let are_full = disks().next().is_some() && disks().all(|disk| disk.state == DiskState::Full);
    let total: u64 = disks().filter_map(|disk| disk.total_bytes).fold(0, u64::saturating_add);
    let free: u64 = disks().filter_map(|disk| disk.free_bytes).fold(0, u64::saturating_add);
    let overall = grade(percent(total.saturating_sub(free), total), USED_PERCENT);
    let own_bytes_min = AMPLE_BYTES.min(total / OWN_SHARE_DIVISOR);
    let is_own = stats.store_used_bytes.is_none_or(|own| own >= own_bytes_min);
    // Other programs may fill most of a large disk, and still leave far more than this peer uses.
    let overall = overall.filter(|_| is_own || free < AMPLE_BYTES);
    let overall = if are_full { Some(Failure) } else { overall };

    let mut found = Vec::new();
    let data_dir = details.and_then(|it| it.data_dir.as_ref()).filter(|disk| is_tight(disk));
    if let Some((disk, severity)) = data_dir.and_then(|disk| Some((disk, grade_disk(disk)?))) {
        let stops_writes = disk.state == DiskState::Full;
        let is_covered = overall.is_some() && (are_full || !stops_writes);
        if !(is_covered && disks().any(|other| disk.shares_file_system(other))) {
            found.push(Shortage {
                disks: vec![disk],
                severity,
                relief: Relief::Cleanup,
                stops_writes,
            });
        }
    }
    if let Some(severity) = overall {
        let relief = if is_own { Relief::Deletion } else { Relief::Cleanup };
        let disks = disks().filter(|disk| grade_disk(disk).is_some()).collect();
        found.push(Shortage { disks, severity, relief, stops_writes: are_full });
    } else {
        let is_reported =
            |disk: &DiskStatus| data_dir.is_some_and(|it| it.shares_file_system(disk));
        found.extend(disks().filter(|disk| is_tight(disk) && !is_reported(disk)).map(|disk| {
            Shortage {
                disks: vec![disk],
                severity: Warning,
                relief: Relief::OtherDisks,
                stops_writes: false,
            }
        }));
    }
    found
}

/// The disks because of which a peer refuses new blocks.
#[derive(Debug)]
pub struct FullDisks {
    /// A clause such as `the system disk of attic is full (25.0 MiB free)`.
    pub description: String,
    /// Whether deleting files from the cluster would make room there.
    pub deletion_helps: bool,
}

impl FullDisks {
    /// Returns `None` if the peer's disks have room. It may still have reached its `capacity` setting.
    #[must_use]
    pub fn of(machine: &str, stats: &PeerStats, details: Option<&PeerDetails>) -> Option<Self> {
        let shortage = shortages(stats, details).into_iter().find(|it| it.stops_writes)?;
        let deletion_helps = shortage.relief == Relief::Deletion;
        Some(Self { description: shortage.describe(machine), deletion_helps })
    }

    /// Returns the description as a sentence.
    #[must_use]
    pub fn sentence(&self) -> String {
        match self.description.strip_prefix("the ") {
            Some(rest) => format!("The {rest}."),
            None => format!("{}.", self.description),
        }
    }
}

/// Returns whether the cluster is short of space because of disks on which deleting its files would not help.
pub(super) fn needs_cleanup(status: &Status, capacity: &Capacity) -> bool {
    let has_room = capacity.state == CapacityState::Available;
    let limiting = status.peers.iter();
    let limiting = limiting.filter(|it| has_room || capacity.limited_by.contains(&it.peer.name));
    let mut needs = limiting.map(|member| {
        let details = status.peer_details.get(&member.peer.peer_id);
        let mut found = member.stats.iter().flat_map(|stats| shortages(stats, details));
        found.any(|it| it.relief == Relief::Cleanup && (has_room || it.stops_writes))
    });
    if has_room {
        needs.any(|it| it)
    } else {
        !capacity.limited_by.is_empty() && needs.all(|it| it)
    }
}

pub(super) fn check(check: &mut Check, status: &Status, facts: &Facts) {
    let totals = measure(check, status, |member| {
        member.stats.as_ref().and_then(|stats| stats.disk_free_bytes.zip(stats.disk_total_bytes))
    });
    let free_space = reclaimable::advice(facts);
    let enlarge = format!("Enlarge it, add a peer, or {free_space}.");
    // The severity, message and remedy of each peer that deleting files would help.
    let mut filled = Vec::new();
    for member in &status.peers {
        let (peer, Some(stats)) = (&member.peer, &member.stats) else { continue };
        for shortage in shortages(stats, status.peer_details.get(&peer.peer_id)) {
            let Some(first) = shortage.disks.first() else { continue };
            let (severity, message) = (shortage.severity, shortage.describe(name(peer)));
            match shortage.relief {
                Relief::Deletion => filled.push((peer, severity, message, enlarge.clone())),
                Relief::OtherDisks => {
                    let remedy = "New blocks go to the peer's other disks. Free space on it, or replace it with a larger one.";
                    check.report(severity, message, remedy).on(peer).about(&first.path);
                }
                Relief::Cleanup => {
                    let remedy = format!(
                        "On {}, remove other programs' files from the file system of {}, or enlarge it. Deleting files in Shoal frees little there.",
                        name(peer),
                        first.path
                    );
                    let (rank, nearly) = match shortage.stops_writes {
                        true => (Rank::Urgent, ""),
                        false => (Rank::Normal, "nearly "),
                    };
                    let disk = disk_name(first, name(peer));
                    let finding =
                        check.report(severity, message, &remedy).on(peer).about(&first.path);
                    finding.advise(rank, format!("{disk} is {nearly}full, so free space on it"));
                    finding.alert_as(Concern::Space).causes(Cause::FullDisk);
                }
            }
        }
    }
    // The oldest peers report only the sum of their disks.
    for member in status.peers.iter().filter(|it| it.stats.iter().all(|it| it.disks.is_empty())) {
        let Some((peer, (free, total))) = totals.iter().find(|(it, _)| **it == member.peer) else {
            continue;
        };
        let used = percent(total.saturating_sub(*free), *total);
        let message =
            format!("the file system of {} is {used}% full ({} free)", name(peer), bytes(*free));
        filled.extend(grade(used, USED_PERCENT).map(|it| (*peer, it, message, enlarge.clone())));
    }
    for peer in storage_peers(status) {
        let used = percent(peer.used, peer.capacity);
        let Some(severity) = grade(used, USED_PERCENT) else { continue };
        // A higher `capacity` does not help a peer whose disks are filling up too.
        if let Some((_, worst, ..)) = filled.iter_mut().find(|(it, ..)| it.peer_id == peer.peer_id)
        {
            *worst = severity.max(*worst);
            continue;
        }
        let message =
            format!("{} uses {used}% of its capacity of {}", name(peer), bytes(peer.capacity));
        let remedy = format!("Raise its `capacity` setting, add a peer, or {free_space}.");
        filled.push((peer, severity, message, remedy));
    }
    for (peer, severity, message, remedy) in filled {
        capacity::mark_shortage(check.report(severity, message, &remedy), facts).on(peer);
    }
    check.or_pass(format!("every peer is less than {}% full", USED_PERCENT[0]));
}

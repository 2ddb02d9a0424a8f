//! The cluster checks of `shoal doctor`, as pure functions of a status snapshot.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::WallTime;
use protocol_base::byte_count::format as bytes;
use protocol_metadata::metadata::FeatureLevel;

use super::Severity::{self, Failure, Unknown, Warning};
use super::text::{name, peer_argument};
use super::{Check, Concern, Finding, Snapshot, capacity, classes, disks, https, links, timeouts};
use crate::{Health, HealthState, Peer, PeerStatus, Status, clock_error};

/// Thresholds for a warning and for a failure.
const SKEW_MS: [u64; 2] = [2_000, 60_000];
const DISK_PERCENT: [u64; 2] = [85, 95];
const OPEN_FILES_PERCENT: [u64; 2] = [80, 95];
/// Lower limits leave few descriptors for connections.
const FILE_LIMIT_MIN: u64 = 4096;
/// The checks whose remedies restart, upgrade or remove a peer.
const DISRUPTIVE_CHECKS: [&str; 4] = ["reachability", "disks", "file-limits", "versions"];

pub fn all(snapshot: &Snapshot) -> Vec<Finding> {
    let checks = [
        quorum,
        reachability,
        links::check,
        timeouts::check,
        replication,
        zones,
        clock_skew,
        capacity::check,
        disk_space,
        disks::check,
        file_limits,
    ];
    let findings = checks.iter().flat_map(|check| check(&snapshot.status));
    let findings = findings.chain(classes::check(snapshot));
    let detailed = [
        single_copies,
        undelivered_alerts,
        disks::rescue_copies,
        https::certificates,
        https::local_name,
        programs,
        thumbnails,
        versions,
    ];
    let findings = findings.chain(detailed.iter().flat_map(|check| check(snapshot)));
    let mut findings: Vec<_> = findings.chain(paused_gc(&snapshot.status)).collect();
    if snapshot.has_single_copies() {
        let disruptive = findings.iter_mut().filter(|it| DISRUPTIVE_CHECKS.contains(&it.check));
        for remedy in disruptive.filter_map(|finding| finding.remedy.as_mut()) {
            remedy.push_str(" Some files may have one copy, so let repair finish before you stop or remove a peer.");
        }
    }
    findings
}

fn single_copies(snapshot: &Snapshot) -> Vec<Finding> {
    let mut check = Check::new("single-copies");
    if snapshot.has_single_copies() {
        let message = "files that were written while a storage peer was offline may have one copy";
        let remedy = "Start any offline peer, or run `shoal cluster replace PEER`. Do not stop, upgrade or remove a storage peer until repair has finished.";
        check.report(Warning, message, remedy);
    }
    check.findings
}

fn undelivered_alerts(snapshot: &Snapshot) -> Vec<Finding> {
    let mut check = Check::new("alerts");
    for (peer, details) in https::reports(snapshot) {
        for (id, problem) in &details.alert_problems {
            let message = format!("{peer} cannot send to alert receiver {id}: {problem}");
            check.report(Warning, message, "Check the receiver, then run `shoal alert test`.");
        }
    }
    check.findings
}

fn programs(snapshot: &Snapshot) -> Vec<Finding> {
    let mut check = Check::new("programs");
    for (peer, details) in https::reports(snapshot) {
        for (program, remedy) in &details.broken_programs {
            let message = format!(
                "{program} does not work on {peer}, so some files may get no text or thumbnail"
            );
            let restart = match program.as_str() {
                "the sandbox" => "Then restart shoald",
                _ => "No restart is needed",
            };
            check.report(Warning, message, &format!("On {peer}, {remedy}. {restart}."));
        }
    }
    check.findings
}

/// Reports missing thumbnail programs. They are optional, so `--strict` passes without them.
fn thumbnails(snapshot: &Snapshot) -> Vec<Finding> {
    let mut peers_by_problem: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (peer, details) in https::reports(snapshot) {
        for problem in &details.thumbnail_problems {
            peers_by_problem.entry(problem.as_str()).or_default().push(peer);
        }
    }
    let findings = peers_by_problem.into_iter().flat_map(|(problem, peers)| {
        let message = format!("optional, missing on {}: {problem}", peers.join(", "));
        Check::new("thumbnails").or_pass(message)
    });
    findings.collect()
}

fn paused_gc(status: &Status) -> Vec<Finding> {
    let mut check = Check::new("gc");
    if status.gc_paused {
        let message = "garbage collection is paused, so deleted data keeps its space";
        check.report(Warning, message, "Check `shoal fsck`, then run `shoal gc --resume`, which frees all blocks that no object needs.");
    }
    check.findings
}

fn quorum(status: &Status) -> Vec<Finding> {
    let mut check = Check::new("quorum");
    let (online, voters) = (status.health.voters_online, status.health.voters);
    let count = format!("{online} of {voters} voters online");
    let remedy = match names(status, |member| member.peer.is_voter() && !member.peer.is_online()) {
        Some(offline) => format!("Start or reconnect the offline voters: {offline}."),
        None if status.health.quorum => {
            "Run at least three peers; `shoal cluster invite` creates a join ticket.".to_owned()
        }
        None => "No leader responds. Check the network and disks of the voters.".to_owned(),
    };
    if status.health.summary.starts_with(Health::REMOVED) {
        let remedy =
            "Log in through a member. To use this machine again, start it with --rejoin TICKET.";
        check.report(Failure, "this peer was removed from the cluster", remedy);
    } else if !status.health.quorum && has_unset_clock(status) {
        check.report(Failure, format!("no quorum ({count})"), "Set this peer's clock first.");
        check.alert(Concern::Quorum, None, "");
    } else if !status.health.quorum {
        let remedy = format!(
            "{remedy} Meanwhile, `shoald --stale-reads true` serves reads. If a majority is lost for good, see `shoald recover --help`."
        );
        check.report(Failure, format!("no quorum ({count})"), &remedy);
        check.alert(Concern::Quorum, None, "");
    } else if online <= voters / 2 + 1 {
        check.report(Warning, format!("{count}; losing one stops the cluster"), &remedy);
    }
    check.or_pass(count)
}

fn reachability(status: &Status) -> Vec<Finding> {
    let mut check = Check::new("reachability");
    for PeerStatus { peer, .. } in status.peers.iter().filter(|member| !member.reachable) {
        let argument = peer_argument(status, peer);
        if peer.drained {
            let message = format!("drained and offline, but not removed: {}", name(peer));
            check.report(Warning, message, &format!("Run `shoal cluster remove {argument}`."));
        } else {
            let remedy = format!(
                "Start shoald there, and check the network and the clocks: a peer whose clock is unset cannot connect. If it is permanently lost, run `shoal cluster replace {argument}`, or `shoal cluster remove {argument}`, which needs quorum and gives up the copies on that peer."
            );
            check.report(Failure, format!("no response from {}", name(peer)), &remedy);
            check.alert(Concern::Machine, Some(peer), "");
        }
    }
    for member in &status.peers {
        let Some(stats) = &member.stats else { continue };
        if let Some(others) = names(status, |other| {
            other.reachable && stats.unreachable_peers.contains(&other.peer.peer_id)
        }) {
            let remedy = "Allow traffic in both directions between the addresses that `shoal cluster peers` lists.";
            check.report(Failure, format!("{} cannot reach {others}", name(&member.peer)), remedy);
        }
    }
    check.or_pass("every peer is reachable")
}

fn replication(status: &Status) -> Vec<Finding> {
    let mut check = Check::new("replication");
    let (repair, storing) = (&status.repair, storage_peers(status).count() as u64);
    if status.health.quorum && status.health.state == HealthState::Unavailable {
        check.report(
            Failure,
            "too few storage peers are online to accept writes",
            "Start the offline peers, or add a peer with capacity. Meanwhile, `shoal upload --replicas N` stores a file with fewer copies, and repair adds the rest later.",
        );
    } else if storing < status.replicas {
        let message =
            format!("fewer storage peers ({storing}) than replicas ({})", status.replicas);
        let mut remedy = "Add peers; `shoal cluster invite` creates a join ticket.".to_owned();
        if storing == 2 {
            remedy += " To stay with two, run `shoal cluster config --replicas 2`.";
        }
        check.report(Warning, message, &remedy);
    }
    if status.health.lost_objects > 0 {
        let message = format!("objects with lost blocks: at least {}", status.health.lost_objects);
        let remedy = "First reconnect any missing disk, and rejoin any former peer that still has its disks. List them with `shoal fsck`, then upload them again, or remove them for good with `shoal fsck --delete-lost`.";
        check.report(Failure, message, remedy);
        check.alert(Concern::LostFiles, None, "");
    }
    if repair.copies_given_up > 0 {
        let message =
            format!("replicas or fragments that could not be repaired: {}", repair.copies_given_up);
        check.report(
            Failure,
            message,
            "Start any offline peers, then run `shoal queue retry --all` against each peer.",
        );
    }
    if repair.blocks_missing_copies > 0 {
        let message = format!("under-replicated blocks: {}", repair.blocks_missing_copies);
        check.report(
            Warning,
            message,
            "Keep all peers running until `shoal repair status` shows none.",
        );
    } else if repair.peers_away > 0 || repair.is_more {
        let remedy = if status.peers.iter().all(|status| status.peer.is_online()) {
            "Run this again later: not every peer has finished comparing its blocks."
        } else {
            "Start the offline peers, and follow `shoal repair status`."
        };
        check.report(Unknown, "the count of under-replicated blocks is incomplete", remedy);
    }
    check.or_pass("no under-replicated blocks")
}

fn zones(status: &Status) -> Vec<Finding> {
    let mut check = Check::new("zones");
    if status.peers.len() < 2 {
        return check.or_pass("not needed for a single peer");
    }
    let zones: BTreeSet<_> = storage_peers(status).map(|peer| &peer.zone).collect();
    let copies = status.replicas.min(storage_peers(status).count() as u64);
    if let Some(unset) = names(status, |member| stores(&member.peer) && member.peer.zone.is_empty())
    {
        let remedy =
            "Name each peer's machine, rack or site with `shoal cluster set PEER --zone NAME`.";
        check.report(
            Warning,
            format!("no zone is set for {unset}, so the holders of a block may fail together"),
            remedy,
        );
    } else if (zones.len() as u64) < copies {
        let message = format!(
            "fewer zones ({}) than replicas ({copies}), so replicas share a zone",
            zones.len()
        );
        check.report(Warning, message, "Add a peer in another zone, or correct the zones with `shoal cluster set PEER --zone NAME`.");
    }
    let mut voters_by_zone = BTreeMap::new();
    for PeerStatus { peer, .. } in status.peers.iter().filter(|member| member.peer.is_voter()) {
        *voters_by_zone.entry(&peer.zone).or_insert(0) += 1;
    }
    let voters = status.health.voters;
    for (zone, count) in voters_by_zone {
        if !zone.is_empty() && count > 1 && count * 2 >= voters {
            let message =
                format!("zone {zone} has {count} of {voters} voters; losing it stops the cluster");
            check.report(Warning, message, "Spread the peers evenly over at least three zones.");
        }
    }
    check.or_pass("each replica of a block has its own zone")
}

fn clock_skew(status: &Status) -> Vec<Finding> {
    let mut check = Check::new("clock-skew");
    if has_unset_clock(status) {
        let message = "this peer's clock is unset, so it rejects the other peers' TLS certificates";
        check.report(Failure, message, "Set the clock and enable NTP.");
    }
    let clocks = measure(&mut check, status, |member| {
        // Count only the skew that network delay cannot explain.
        let (offset, error) =
            (i128::from(member.clock_offset_ms?), i128::from(member.rtt_ms.unwrap_or(0) / 2));
        Some((offset - error, offset + error))
    });
    let ahead = clocks.iter().max_by_key(|(_, (earliest, _))| earliest);
    let behind = clocks.iter().min_by_key(|(_, (_, latest))| latest);
    if let Some(((ahead, (earliest, _)), (behind, (_, latest)))) = ahead.zip(behind) {
        let skew = u64::try_from(earliest - latest).unwrap_or(0);
        if let Some(severity) = grade(skew, SKEW_MS) {
            let message = format!(
                "the clock of {} is {} s ahead of {}",
                name(ahead),
                skew / 1000,
                name(behind)
            );
            let remedy = "Enable NTP on every peer. Timestamps, ticket expiry and the deletion grace period depend on the clock.";
            check.report(severity, message, remedy);
        }
    }
    check.or_pass(format!("clocks agree within {} s", SKEW_MS[0] / 1000))
}

fn disk_space(status: &Status) -> Vec<Finding> {
    let mut check = Check::new("disk-space");
    let disks = measure(&mut check, status, |member| {
        member.stats.as_ref().and_then(|stats| stats.disk_free_bytes.zip(stats.disk_total_bytes))
    });
    for (peer, (free, total)) in disks {
        let used = percent(total.saturating_sub(free), total);
        if let Some(severity) = grade(used, DISK_PERCENT) {
            let message =
                format!("the file system of {} is {used}% full ({} free)", name(peer), bytes(free));
            check.report(severity, message, "Free space on it, enlarge it, or add a peer.");
            check.alert(Concern::Space, Some(peer), "");
        }
    }
    for peer in storage_peers(status) {
        let used = percent(peer.used, peer.capacity);
        if let Some(severity) = grade(used, DISK_PERCENT) {
            let message =
                format!("{} uses {used}% of its capacity of {}", name(peer), bytes(peer.capacity));
            check.report(
                severity,
                message,
                "Raise its `capacity` setting, add a peer, or delete objects.",
            );
            check.alert(Concern::Space, Some(peer), "");
        }
    }
    check.or_pass(format!("every peer is less than {}% full", DISK_PERCENT[0]))
}

fn file_limits(status: &Status) -> Vec<Finding> {
    let mut check = Check::new("file-limits");
    let usage = measure(&mut check, status, |member| {
        let stats = member.stats.as_ref()?;
        Some((stats.open_files?, stats.max_open_files.unwrap_or(u64::MAX)))
    });
    for (peer, (open, limit)) in usage {
        let low_limit = (limit < FILE_LIMIT_MIN).then_some(Warning);
        if let Some(severity) = grade(percent(open, limit), OPEN_FILES_PERCENT).or(low_limit) {
            let wanted = limit.saturating_mul(2).max(65_536);
            let remedy = format!(
                "Restart shoald with a higher limit: LimitNOFILE={wanted} under systemd, or `ulimit -n {wanted}`."
            );
            check.report(
                severity,
                format!("{} is limited to {limit} open files and uses {open}", name(peer)),
                &remedy,
            );
        }
    }
    check.or_pass("every peer has enough file descriptors")
}

fn versions(snapshot: &Snapshot) -> Vec<Finding> {
    const UPGRADE: &str = "Upgrade the older peers, one at a time.";
    let mut check = Check::new("versions");
    let mut peers_by_version: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for member in snapshot.status.peers.iter().filter(|member| member.reachable) {
        let version = member.stats.as_ref().map_or("an older version", |stats| &stats.version);
        peers_by_version.entry(version).or_default().push(name(&member.peer));
    }
    let groups = peers_by_version
        .iter()
        .map(|(version, peers)| format!("{version} on {}", peers.join(", ")));
    let (groups, client) = (groups.collect::<Vec<_>>().join("; "), env!("CARGO_PKG_VERSION"));
    if snapshot.is_legacy {
        check.report(
            Warning,
            format!("{} runs an older version than this client", snapshot.endpoint),
            UPGRADE,
        );
    } else if peers_by_version.len() > 1 {
        check.report(Warning, format!("versions differ: {groups}"), UPGRADE);
    } else if !peers_by_version.contains_key(client) {
        let message = format!("versions differ: {client} on this client; {groups}");
        check.report(Warning, message, "Install the same version of shoal and shoald.");
    } else if (1..FeatureLevel::LATEST.0).contains(&snapshot.status.feature_level) {
        let message =
            format!("the cluster is still at feature level {}", snapshot.status.feature_level);
        check.report(Warning, message, "Run `shoal cluster upgrade` to enable the newer features.");
    }
    check.or_pass(format!("this client and every reachable peer run {client}"))
}

/// Returns a measurement for each peer that has it, and reports the rest as unknown.
fn measure<'a, T>(
    check: &mut Check,
    status: &'a Status,
    read: fn(&PeerStatus) -> Option<T>,
) -> Vec<(&'a Peer, T)> {
    if let Some(missing) = names(status, |member| read(member).is_none()) {
        check.report(
            Unknown,
            format!("no data for {missing}"),
            "Start offline peers and upgrade older ones.",
        );
    }
    status.peers.iter().filter_map(|member| Some((&member.peer, read(member)?))).collect()
}

/// Lists the matching peers, or returns `None` if there are none.
fn names(status: &Status, filter: impl Fn(&PeerStatus) -> bool) -> Option<String> {
    let names: Vec<_> = status
        .peers
        .iter()
        .filter(|member| filter(member))
        .map(|member| name(&member.peer))
        .collect();
    (!names.is_empty()).then(|| names.join(", "))
}

/// Older peers report no time.
fn has_unset_clock(status: &Status) -> bool {
    status.time_ms > 0 && clock_error(WallTime::from_unix_millis(status.time_ms)).is_some()
}

fn stores(peer: &Peer) -> bool {
    peer.capacity > 0 && !peer.drained && peer.state != "draining"
}

pub fn storage_peers(status: &Status) -> impl Iterator<Item = &Peer> {
    status.peers.iter().map(|member| &member.peer).filter(|peer| stores(peer))
}

fn percent(part: u64, whole: u64) -> u64 {
    part.saturating_mul(100).checked_div(whole).unwrap_or(0)
}

fn grade(value: u64, [warning, failure]: [u64; 2]) -> Option<Severity> {
    (value >= warning).then_some(if value >= failure { Failure } else { Warning })
}

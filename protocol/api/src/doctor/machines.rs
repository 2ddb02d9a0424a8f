//! Checks each machine: its programs, clock, limits and version.

use std::collections::BTreeMap;

use protocol_metadata::metadata::FeatureLevel;

use super::Severity::{self, Failure, Unknown, Warning};
use super::checks::{has_unset_clock, names};
use super::https::reports;
use super::text::name;
use super::{Cause, Check, Facts};
use crate::{Peer, PeerStatus, Status};

/// Thresholds for a warning and for a failure.
const SKEW_MS: [u64; 2] = [2_000, 60_000];
const OPEN_FILES_PERCENT: [u64; 2] = [80, 95];
/// Lower limits leave few descriptors for connections.
const FILE_LIMIT_MIN: u64 = 4096;

pub(super) fn programs(check: &mut Check, status: &Status, _: &Facts) {
    for (peer, details) in reports(status) {
        let machine = name(peer);
        for (program, remedy) in &details.broken_programs {
            let message = format!(
                "{program} does not work on {machine}, so some files may get no text or thumbnail"
            );
            let restart = match program.as_str() {
                "the sandbox" => "Then restart shoald",
                _ => "No restart is needed",
            };
            check
                .report(Warning, message, &format!("On {machine}, {remedy}. {restart}."))
                .on(peer)
                .about(program);
        }
    }
}

/// Reports missing thumbnail programs. They are optional, so `--strict` passes without them.
pub(super) fn thumbnails(check: &mut Check, status: &Status, _: &Facts) {
    let mut peers_by_problem: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (peer, details) in reports(status) {
        for problem in &details.thumbnail_problems {
            peers_by_problem.entry(problem.as_str()).or_default().push(name(peer));
        }
    }
    for (problem, peers) in peers_by_problem {
        check.note(format!("optional, missing on {}: {problem}", peers.join(", ")));
    }
}

pub(super) fn clock_skew(check: &mut Check, status: &Status, _: &Facts) {
    if has_unset_clock(status) {
        let message = "this peer's clock is unset, so it rejects the other peers' TLS certificates";
        check.report(Failure, message, "Set the clock and enable NTP.");
    }
    let clocks = measure(check, status, |member| {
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
    check.or_pass(format!("clocks agree within {} s", SKEW_MS[0] / 1000));
}

pub(super) fn file_limits(check: &mut Check, status: &Status, _: &Facts) {
    let usage = measure(check, status, |member| {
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
            check
                .report(
                    severity,
                    format!("{} is limited to {limit} open files and uses {open}", name(peer)),
                    &remedy,
                )
                .on(peer);
        }
    }
    check.or_pass("every peer has enough file descriptors");
}

pub(super) fn versions(check: &mut Check, status: &Status, _: &Facts) {
    const UPGRADE: &str = "Upgrade the older peers, one at a time.";
    let mut peers_by_version: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for member in status.peers.iter().filter(|member| member.reachable) {
        let version = member.stats.as_ref().map_or("an older version", |stats| &stats.version);
        peers_by_version.entry(version).or_default().push(name(&member.peer));
    }
    let groups = peers_by_version
        .iter()
        .map(|(version, peers)| format!("{version} on {}", peers.join(", ")));
    let groups = groups.collect::<Vec<_>>().join("; ");
    // Builds that have the same version number can support different levels.
    let is_older = |member: &PeerStatus| {
        let details = status.peer_details.get(&member.peer.peer_id);
        details.and_then(|it| it.supported_level).is_some_and(|it| it < FeatureLevel::LATEST.0)
    };
    if peers_by_version.len() > 1 {
        check.report(Warning, format!("versions differ: {groups}"), UPGRADE);
    } else if let Some(older) = names(status, is_older) {
        check.report(Warning, format!("an older version runs on {older}"), UPGRADE);
    } else if (1..FeatureLevel::LATEST.0).contains(&status.feature_level) {
        let message = format!("the cluster is still at feature level {}", status.feature_level);
        let remedy = if status.feature_level < FeatureLevel::FLOOR.0 {
            "Start the machines that are off. Once most voters are online, the cluster raises its level, and writes resume."
        } else {
            "Run `shoal cluster upgrade` to enable the newer features."
        };
        check.report(Warning, message, remedy);
    }
    check.or_pass(groups);
}

/// Returns a measurement for each peer that has it, and reports the rest as unknown.
pub(super) fn measure<'a, T>(
    check: &mut Check,
    status: &'a Status,
    read: fn(&PeerStatus) -> Option<T>,
) -> Vec<(&'a Peer, T)> {
    if let Some(missing) = names(status, |member| read(member).is_none()) {
        let remedy = "Start offline peers and upgrade older ones.";
        let finding = check.report(Unknown, format!("no data for {missing}"), remedy);
        if status.peers.iter().all(|member| read(member).is_some() || !member.reachable) {
            finding.follows_from(Cause::OfflineMachine);
        }
    }
    status.peers.iter().filter_map(|member| Some((&member.peer, read(member)?))).collect()
}

pub(super) fn percent(part: u64, whole: u64) -> u64 {
    part.saturating_mul(100).checked_div(whole).unwrap_or(0)
}

pub(super) fn grade(value: u64, [warning, failure]: [u64; 2]) -> Option<Severity> {
    (value >= warning).then_some(if value >= failure { Failure } else { Warning })
}

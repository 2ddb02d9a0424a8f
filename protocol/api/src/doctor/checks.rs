//! Checks the cluster as a whole: its quorum, members, replicas and zones.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::WallTime;

use super::Severity::{Failure, Unknown, Warning};
use super::text::{name, peer_argument};
use super::{Cause, Check, Concern, Facts, Rank};
use crate::{Health, HealthState, Peer, PeerStatus, Status, clock_error, health};

pub(super) fn paused_gc(check: &mut Check, status: &Status, facts: &Facts) {
    // The check of newer names explains its own pause.
    if status.gc_paused && facts.is_held_for_names != Some(Ok(true)) {
        let message = "garbage collection is paused, so deleted data keeps its space";
        check.report(Warning, message, "Check `shoal fsck`, then run `shoal gc --resume`, which frees all blocks that no object needs.");
    }
}

pub(super) fn held_deliveries(check: &mut Check, _: &Status, facts: &Facts) {
    if check.read(&facts.holds_deliveries) == Some(&true) {
        let remedy = "Unless this is a drill, run `shoal cluster config --hold-deliveries false`.";
        check.report(Warning, "alerts and webhooks are held, and reach nobody", remedy);
    }
}

/// Returns whether too few voters respond to elect a leader. Only then may a message suggest
/// recovery, which would split a cluster that is merely slow. A joining peer knows no voters yet.
#[must_use]
pub const fn lacks_majority(online: u64, voters: u64) -> bool {
    voters > 0 && online <= voters / 2
}

pub(super) fn quorum(check: &mut Check, status: &Status, _: &Facts) {
    let (online, voters) = (status.health.voters_online, status.health.voters);
    let count = format!("{online} of {voters} voters online");
    let remedy = match names(status, |member| member.peer.is_voter() && !member.peer.is_online()) {
        Some(offline) if lacks_majority(online, voters) && voters > 2 => {
            format!(
                "Start or reconnect {} of the offline voters: {offline}.",
                voters / 2 + 1 - online
            )
        }
        Some(offline) => format!("Start or reconnect the offline voters: {offline}."),
        None if status.health.quorum && status.attendance.0.values().any(|it| it.part_time) => {
            "Keep at least two machines always on, and do not mark them as part-time.".to_owned()
        }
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
        check
            .report(Failure, format!("no quorum ({count})"), "Set this peer's clock first.")
            .alert_as(Concern::Quorum);
    } else if !status.health.quorum {
        let remedy = if status.is_from_part_time() {
            format!("This part-time machine may just be away from its network. Otherwise: {remedy}")
        } else if lacks_majority(online, voters) {
            format!(
                "{remedy} Meanwhile, `shoald --stale-reads true` serves reads. If a majority is lost for good, see `shoald recover --help`."
            )
        } else {
            format!("Try again shortly. {remedy}")
        };
        check.report(Failure, format!("no quorum ({count})"), &remedy).alert_as(Concern::Quorum);
    } else if online <= voters / 2 + 1 {
        let cause = if online < voters { Cause::OfflineMachine } else { Cause::FewMachines };
        let message = format!("{count}; losing one stops the cluster");
        check.report(Warning, message, &remedy).follows_from(cause).rank = Rank::Layout;
    }
    check.or_pass(count);
}

pub(super) fn reachability(check: &mut Check, status: &Status, facts: &Facts) {
    let is_missing = |PeerStatus { peer, reachable, .. }: &&PeerStatus| {
        // The failure detector takes seconds to notice a part-time machine that has just left.
        let record = status.attendance.of(peer);
        !reachable && !peer.drained && (!record.part_time || record.overdue)
    };
    let missing = || status.peers.iter().filter(is_missing).map(|member| &member.peer);
    let safety = facts.safety.as_ref();
    let mut needed: Vec<_> =
        missing().filter(|peer| safety.is_some_and(|it| it.is_sole_holder(peer))).collect();
    if needed.is_empty() {
        needed = missing().collect();
    }
    let needed =
        health::list(needed.into_iter().map(|peer| name(peer).to_owned()).collect(), "and");
    // A replacement needs a quorum, and cannot bring back files that are out of reach.
    let has_outage = safety.is_some_and(|it| it.outage(status).is_some());
    let mut advice =
        format!("{} {needed}", if has_outage { "turn on" } else { "turn on or replace" });
    let (online, voters) = (status.health.voters_online, status.health.voters);
    let offline_voters = missing().filter(|peer| peer.is_voter());
    let offline_voters: Vec<String> = offline_voters.map(|peer| name(peer).to_owned()).collect();
    if lacks_majority(online, voters) && offline_voters.len() as u64 > voters / 2 + 1 - online {
        // Only voters bring the quorum back, and not all of them are needed.
        advice = match voters / 2 + 1 - online {
            1 => format!("turn on {}", health::list(offline_voters, "or")),
            count => format!("turn on {count} of {}", health::list(offline_voters, "and")),
        };
    }
    // Unlike the missing machines, a resting one is known to work.
    let resting = names(status, |it| status.attendance.is_resting(&it.peer));
    let resting = resting.filter(|_| has_outage && status.health.quorum);
    let first_step =
        resting.iter().map(|it| format!("First turn on {it}, because files need it. "));
    let first_step = String::from_iter(first_step);
    if let Some(resting) = &resting {
        advice = format!("turn on {resting}");
    }
    for peer in missing() {
        let argument = peer_argument(status, peer);
        let removal = if safety.is_some_and(|it| it.has_unreadable() || it.is_sole_holder(peer)) {
            format!(
                "`shoal fsck` lists the files that need it, and `shoal cluster remove {argument} --force` gives them up"
            )
        } else {
            format!(
                "run `shoal cluster replace {argument}`, or `shoal cluster remove {argument}`, which needs quorum"
            )
        };
        let remedy = format!(
            "{first_step}Start shoald there, and read its log if it exits. Check the network and the clocks: a peer whose clock is unset cannot connect. If it is permanently lost, {removal}."
        );
        let finding = check.report(Failure, format!("no response from {}", name(peer)), &remedy);
        finding.on(peer).advise(Rank::Urgent, &advice).alert_as(Concern::Machine);
        finding.causes(if resting.is_some() {
            Cause::RestingMachines
        } else {
            Cause::OfflineMachine
        });
    }
    for member in &status.peers {
        let Some(stats) = &member.stats else { continue };
        if let Some(others) = names(status, |other| {
            other.reachable && stats.unreachable_peers.contains(&other.peer.peer_id)
        }) {
            let remedy = "Allow traffic in both directions between the addresses that `shoal cluster peers` lists.";
            check
                .report(Failure, format!("{} cannot reach {others}", name(&member.peer)), remedy)
                .on(&member.peer);
        }
    }
    let is_complete = status.peers.iter().all(|it| it.reachable || it.peer.drained);
    check.or_pass(if is_complete {
        "every peer is reachable"
    } else {
        "every always-on peer is reachable"
    });
}

pub(super) fn drains(check: &mut Check, status: &Status, _: &Facts) {
    for PeerStatus { peer, reachable, .. } in &status.peers {
        let (name, argument) = (name(peer), peer_argument(status, peer));
        if peer.drained {
            let offline = if *reachable { "" } else { " and offline" };
            let message = format!("drained{offline}, but not removed: {name}");
            let remedy = format!("Run `shoal cluster remove {argument}`.");
            let advice = format!("you can now remove {name}");
            check.report(Warning, message, &remedy).on(peer).advise(Rank::Urgent, advice);
        } else if peer.state == "draining" {
            let message = format!("files are still moving off {name}");
            let remedy = format!("Keep it on until `shoal cluster drain {argument}` has finished.");
            let advice = format!("keep {name} on until the files have moved");
            check.report(Warning, message, &remedy).on(peer).advise(Rank::Urgent, advice);
        }
    }
}

pub(super) fn replication(check: &mut Check, status: &Status, facts: &Facts) {
    let (repair, storing) = (&status.repair, storage_peers(status).count() as u64);
    if status.health.quorum && status.health.state == HealthState::Unavailable {
        let finding = check.report(
            Failure,
            "too few storage peers are online to accept writes",
            "Start the offline peers, or add a peer with capacity. Meanwhile, `shoal upload --replicas N` stores a file with fewer copies, and repair adds the rest later.",
        );
        finding.follows_from(Cause::RestingMachines);
        if storing == 0 {
            finding.advise(Rank::Urgent, "add a machine that has storage");
        }
    } else if storing < status.replicas {
        let message =
            format!("fewer storage peers ({storing}) than replicas ({})", status.replicas);
        let mut remedy = "Add peers; `shoal cluster invite` creates a join ticket.".to_owned();
        if storing == 2 {
            remedy += " To stay with two, run `shoal cluster config --replicas 2`.";
        }
        check.report(Warning, message, &remedy).follows_from(Cause::FewMachines).rank =
            Rank::Layout;
    }
    if status.health.lost_objects > 0 {
        let message = format!("objects with lost blocks: at least {}", status.health.lost_objects);
        let remedy = "First reconnect any missing disk, and rejoin any former peer that still has its disks. If you have kept a damaged disk, try `shoald export` on it. List the files with `shoal fsck`, then repair them with `shoal fsck --repair-from COPY`, or remove them for good with `shoal fsck --delete-lost`.";
        check
            .report(Failure, message, remedy)
            .alert_as(Concern::LostFiles)
            .causes(Cause::LostBlocks);
    }
    if repair.copies_given_up > 0 {
        let message =
            format!("replicas or fragments that could not be repaired: {}", repair.copies_given_up);
        let remedy = "Start any offline peers, then run `shoal queue retry --all` against each peer. Copies that lacked space resume by themselves once there is room.";
        let advice = "some copies could not be repaired, so run `shoal doctor`";
        let finding =
            check.report(Failure, message, remedy).about("repair").advise(Rank::Urgent, advice);
        if storing == 1 {
            // No other machine could supply the blocks.
            finding.follows_from(Cause::LostBlocks);
        }
    }
    if repair.blocks_missing_copies > 0
        && facts.safety.as_ref().is_some_and(|it| it.has_all_copies())
    {
        check.note(format!(
            "blocks that are moving between peers: {}",
            repair.blocks_missing_copies
        ));
    } else if repair.blocks_missing_copies > 0 {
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
        let message = "the count of under-replicated blocks is incomplete";
        check.report(Unknown, message, remedy).follows_from(Cause::OfflineMachine);
    }
    let counted = facts.safety.as_ref().and_then(|it| it.counted.as_ref());
    match counted.map_or(0, |it| it.incomplete_files) {
        0 => check.or_pass("no under-replicated blocks"),
        files => check.or_pass(format!("files that wait for another copy: {files}")),
    }
}

pub(super) fn zones(check: &mut Check, status: &Status, _: &Facts) {
    if status.peers.len() < 2 {
        return check.or_pass("not needed for a single peer");
    }
    let zones: BTreeSet<_> = storage_peers(status).map(|peer| &peer.zone).collect();
    let storing = storage_peers(status).count();
    let copies = status.replicas.min(storing as u64);
    // A peer that reports no machine counts as one of its own, as in the count of copies.
    let machine = |peer: &Peer| {
        let details = status.peer_details.get(&peer.peer_id);
        details.and_then(|it| it.machine.clone()).unwrap_or_else(|| peer.peer_id.clone())
    };
    let machines: BTreeSet<_> = storage_peers(status).map(machine).collect();
    if zones.iter().all(|zone| zone.is_empty()) && machines.len() == storing {
        return check.or_pass("each replica of a block is on its own machine");
    }
    if let Some(unset) = names(status, |member| stores(&member.peer) && member.peer.zone.is_empty())
    {
        let first = storage_peers(status).find(|peer| peer.zone.is_empty());
        let peer = first.map(|peer| peer_argument(status, peer)).unwrap_or_default();
        let remedy = format!(
            "Name each peer's machine, rack or site, starting with `shoal cluster set {peer} --zone NAME`."
        );
        let message =
            format!("no zone is set for {unset}, so the holders of a block may fail together");
        check.report(Warning, message, &remedy);
    } else if (zones.len() as u64) < copies {
        let message = format!(
            "fewer zones ({}) than replicas ({copies}), so replicas share a zone",
            zones.len()
        );
        let remedy = "Add a peer in another zone, or correct the zones with `shoal cluster set`.";
        check.report(Warning, message, remedy);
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
    check.findings.iter_mut().for_each(|finding| finding.rank = Rank::Layout);
    check.or_pass("each replica of a block has its own zone");
}

/// Lists the matching peers, or returns `None` if there are none.
pub(super) fn names(status: &Status, filter: impl Fn(&PeerStatus) -> bool) -> Option<String> {
    let names: Vec<_> = status
        .peers
        .iter()
        .filter(|member| filter(member))
        .map(|member| name(&member.peer))
        .collect();
    (!names.is_empty()).then(|| names.join(", "))
}

/// Older peers report no time.
pub(super) fn has_unset_clock(status: &Status) -> bool {
    status.time_ms > 0 && clock_error(WallTime::from_unix_millis(status.time_ms)).is_some()
}

fn stores(peer: &Peer) -> bool {
    peer.capacity > 0 && !peer.drained && peer.state != "draining"
}

pub(super) fn storage_peers(status: &Status) -> impl Iterator<Item = &Peer> {
    status.peers.iter().map(|member| &member.peer).filter(|peer| stores(peer))
}

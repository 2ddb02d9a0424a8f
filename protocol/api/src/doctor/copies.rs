//! Checks whether the counted copies and the layout of the machines survive a failure.

use super::Severity::Warning;
use super::checks::storage_peers;
use super::{Cause, Check, Facts, Rank, has_single_copies};
use crate::{Peer, Status};

pub(super) fn margin(check: &mut Check, status: &Status, facts: &Facts) {
    let Some(safety) = &facts.safety else { return };
    let peers: Vec<Peer> = status.peers.iter().map(|member| member.peer.clone()).collect();
    if safety.has_unreadable() {
        let remedy = "Start any offline machine and reconnect any missing disk. `shoal fsck` lists the files.";
        let finding = check.report(Warning, "some files cannot be read right now", remedy);
        let is_lost = status.health.lost_objects > 0;
        finding
            .follows_from(if is_lost { Cause::LostBlocks } else { Cause::RestingMachines })
            .rank = Rank::Exposed;
    }
    if let Some(risk) = safety.site_risk() {
        let remedy = "Keep the machines of every site on until Shoal has finished copying.";
        check.report(Warning, risk.replacen("Some", "some", 1), remedy).rank = Rank::Exposed;
    }
    let is_alone = storage_peers(status).count() == 1;
    let (message, remedy, advice) = if is_alone {
        (
            "only one machine stores files",
            "Run `shoal cluster invite`, and set up a second machine with its ticket.",
            "add a second machine that has storage",
        )
    } else if safety.copies.get() == 1 && status.replicas == 1 {
        (
            "each file has one copy",
            "Run `shoal cluster config --replicas 3`.",
            "keep more copies with `shoal cluster config --replicas 3`",
        )
    } else if safety.shares_machine(&peers) {
        (
            "all copies of some files are on one machine",
            "Move peers to other machines. `shoal cluster replace` moves one with its files.",
            "run each peer on a machine of its own",
        )
    } else {
        return;
    };
    let finding = check.report(Warning, message, remedy).advise(Rank::Exposed, advice);
    if is_alone {
        finding.causes(Cause::FewMachines);
    }
}

pub(super) fn two_machines(check: &mut Check, status: &Status, facts: &Facts) {
    if storage_peers(status).count() != 2 {
        return;
    }
    if status.peers.len() == 2 {
        let remedy = "Run `shoal cluster invite`, and add a small third machine with `sudo shoald setup --witness --join` and that ticket. Then run `shoal cluster config --degraded-writes true`.";
        let advice = "to keep working while one is off, add a third machine or a witness";
        let message = "two machines cannot take over from each other";
        check
            .report(Warning, message, remedy)
            .advise(Rank::Layout, advice)
            .causes(Cause::FewMachines);
    } else if status.replicas > 1 && facts.degraded_writes == Some(false) {
        let remedy = "Add a storage peer, or accept one copy during an outage with `shoal cluster config --degraded-writes true`.";
        let advice =
            "to keep uploading while one is off, run `shoal cluster config --degraded-writes true`";
        let message = "uploads stop while either storage peer is offline";
        check.report(Warning, message, remedy).advise(Rank::Layout, advice);
    }
}

pub(super) fn single_copies(check: &mut Check, status: &Status, facts: &Facts) {
    if has_single_copies(status, facts) {
        let message = "files that were written while a storage peer was offline may have one copy";
        let remedy = "Start any offline peer. Do not stop, upgrade or remove a storage peer until repair has finished.";
        check.report(Warning, message, remedy).rank = Rank::Exposed;
    }
}

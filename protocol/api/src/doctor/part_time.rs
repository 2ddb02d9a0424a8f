//! Checks that the cluster keeps working while its desktops and laptops are off.

use protocol_base::placement::Width;
use protocol_base::topology::ReplicaCount;

use super::Severity::{Failure, Ok, Warning};
use super::checks::{names, storage_peers};
use super::text::{name, peer_argument};
use super::{Cause, Check, Facts, Rank};
use crate::attendance::stoppage_of_class;
use crate::{Peer, PeerStatus, Status, health};

/// Nights off in a week from which a machine should be marked.
const NIGHTS_MIN: u64 = 4;

pub(super) fn check(check: &mut Check, status: &Status, facts: &Facts) {
    let attendance = &status.attendance;
    let peers = || status.peers.iter().map(|member| &member.peer);
    let list = |filter: &dyn Fn(&Peer) -> bool| {
        let names = peers().filter(|peer| filter(peer)).map(|peer| name(peer).to_owned());
        Some(health::list(names.collect(), "and")).filter(|names| !names.is_empty())
    };
    let resting = list(&|peer| attendance.is_resting(peer));
    if let Some(resting) = &resting {
        let note = format!("off, which they may be for four days: {resting}");
        check.report(Ok, note, "").causes(Cause::OfflineMachine);
    }
    let counted = facts.safety.as_ref().and_then(|it| it.counted.as_ref());
    let is_stopped = facts.safety.as_ref().is_some_and(|it| it.outage(status).is_some());
    let missed = resting.filter(|_| {
        is_stopped && peers().all(|peer| peer.is_online() || attendance.is_resting(peer))
    });
    let mut stoppages = stoppages(status, facts);
    let mut remedy = "Add always-on machines with storage, in the zones that have none. Or keep a part-time machine on, and run `shoal cluster set NAME --part-time=false`.";
    // The layout would do, but the blocks may not have reached it yet.
    if stoppages.is_empty()
        && counted.is_some_and(|it| it.night_backlog > 0 || (it.has_unreadable && missed.is_some()))
    {
        stoppages.push("some files cannot be read until their blocks have moved".to_owned());
        remedy = "Keep those machines on until `shoal doctor` no longer reports this.";
    }
    if let Some(part_time) = list(&|peer| attendance.of(peer).part_time)
        && !stoppages.is_empty()
    {
        let message =
            format!("without the part-time machines ({part_time}), {}", stoppages.join("; "));
        if let Some(resting) = missed {
            check
                .report(Failure, message, &format!("Turn on {resting}. {remedy}"))
                .advise(Rank::Urgent, format!("turn on {resting}"))
                .causes(Cause::RestingMachines);
        } else {
            check.report(Warning, message, remedy).rank = Rank::Layout;
        }
    }
    for peer in peers().filter(|peer| !attendance.of(peer).part_time) {
        let nights = attendance.of(peer).nights_off;
        if nights >= NIGHTS_MIN {
            let message = format!("{} was off on {nights} nights of the last week", name(peer));
            let remedy = format!(
                "If that is usual, run `shoal cluster set {} --part-time`. Its files are then not copied each night, and it gives up its vote.",
                peer_argument(status, peer)
            );
            check.report(Warning, message, &remedy).on(peer).rank = Rank::Layout;
        }
    }
    if attendance.0.values().any(|member| member.part_time) {
        check.or_pass(match counted {
            Some(_) => "everything can be read and saved while the part-time machines are off",
            None => "the copies are still being counted, so keep the part-time machines on for now",
        });
    }
}

/// Lists what stops while all part-time machines are off.
fn stoppages(status: &Status, facts: &Facts) -> Vec<String> {
    let attendance = &status.attendance;
    let is_always_on = |peer: &&Peer| !attendance.of(peer).part_time;
    let storing = storage_peers(status).count();
    let always_on = storage_peers(status).filter(is_always_on).count();
    if always_on == 0 {
        return vec!["no file can be read or saved".to_owned()];
    }
    let copies = u8::try_from(status.replicas.min(storing as u64)).ok().and_then(ReplicaCount::new);
    let Some(copies) = copies else { return Vec::new() };
    let on_part_time = |width| attendance.most_on_part_time(storage_peers(status), width);
    let replicas_off = on_part_time(Width::of_replicas(copies.get()));
    let mut stoppages = Vec::new();
    if always_on < copies.write_quorum() {
        if storing != 2 || facts.degraded_writes != Some(true) {
            stoppages.push("uploads stop".to_owned());
        }
    } else if replicas_off > 0 && replicas_off + 1 >= copies.get() {
        stoppages.push("some files have only one copy online".to_owned());
    }
    for coding in status.classes.coded.iter().filter_map(crate::CodedClass::coding) {
        stoppages.extend(stoppage_of_class(coding, on_part_time(Width::of_coding(coding))));
    }
    stoppages
}

/// A machine without storage is often a desktop. A witness has none either, but is there to vote.
pub(super) fn voters(check: &mut Check, status: &Status, _: &Facts) {
    let is_doubtful = |PeerStatus { peer, .. }: &PeerStatus| {
        let details = status.peer_details.get(&peer.peer_id);
        peer.is_voter()
            && peer.capacity == 0
            && details.is_some_and(|details| !details.witness)
            && !status.attendance.of(peer).part_time
    };
    let doubtful: Vec<&PeerStatus> = status.peers.iter().filter(|it| is_doubtful(it)).collect();
    let (count, voters) = (doubtful.len() as u64, status.health.voters);
    if let Some((first, names)) = doubtful.first().zip(names(status, is_doubtful))
        && 2 * count > voters
    {
        let message = format!(
            "{count} of {voters} voters store no files ({names}); turning them off together stops the cluster"
        );
        let remedy = format!(
            "Mark those that are regularly off, starting with `shoal cluster set {} --part-time`. Start any that only exist to vote with --witness.",
            peer_argument(status, &first.peer)
        );
        check.report(Warning, message, &remedy).rank = Rank::Layout;
    }
}

//! Says in one sentence whether the files are safe, how many failures they can take, and what to do.

use protocol_base::topology::ReplicaCount;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::class_status::stores;
use super::health::{list, names, offline_holders};
use super::{
    CapacityState, ClassStatus, DiskState, HealthState, Peer, PeerStatus, RepairStatus,
    StatusReport,
};

/// The response header, with the value 1, of a write that may have only one copy for now.
pub const COPIES_HEADER: &str = "x-shoal-copies";

/// Whether the cluster's files are safe.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[non_exhaustive]
pub struct Safety {
    /// `safe`, `repairing`, `at_risk`, `unavailable` or `data_lost`.
    pub state: String,
    /// The state and what to do about it, in one sentence.
    pub summary: String,
    /// How many more machines can fail without losing a file. `health.failures_tolerated` says how
    /// many can fail without interrupting service.
    pub failures_tolerated: u64,
    /// Whether degraded writes may have left files with one copy.
    pub single_copies: bool,
    /// Whether all members are online and not draining, no disk has failed, and repair has verified
    /// full redundancy under the current topology.
    pub settled: bool,
}

/// What an assessment needs besides a status report.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SafetyFacts {
    /// The replicas in force.
    pub copies: ReplicaCount,
    /// Whether degraded writes are on.
    pub degraded_writes: bool,
    /// The ids of the members that may hold the only copy of a degraded write.
    pub sole_holders: Vec<String>,
    /// Whether every member has found nothing to repair since the last restart or change of topology.
    pub is_verified: bool,
}

impl SafetyFacts {
    /// Returns the facts of an unverified cluster without degraded writes.
    #[must_use]
    pub const fn new(copies: ReplicaCount) -> Self {
        Self { copies, degraded_writes: false, sole_holders: Vec::new(), is_verified: false }
    }

    pub(super) fn is_sole_holder(&self, peer: &Peer) -> bool {
        self.sole_holders.contains(&peer.peer_id)
    }

    pub(super) fn losses_tolerated(
        &self,
        peers: &[Peer],
        classes: &ClassStatus,
        repair: &RepairStatus,
    ) -> u64 {
        if !self.sole_holders.is_empty() {
            return 0;
        }
        classes.losses_tolerated(peers, self.copies, repair)
    }
}

impl Safety {
    /// Assesses a status report.
    #[must_use]
    pub fn assess(report: &StatusReport, facts: &SafetyFacts) -> Self {
        let status = &report.status;
        let peers: Vec<Peer> = status.peers.iter().map(|member| member.peer.clone()).collect();
        // Repair counts the blocks of a failed disk only after its next round.
        let refilling = status.peers.iter().filter(|member| is_refilling(member)).count() as u64;
        let by_disks = facts
            .losses_tolerated(&peers, &report.classes, &RepairStatus::default())
            .saturating_sub(refilling);
        let tolerated =
            facts.losses_tolerated(&peers, &report.classes, &status.repair).min(by_disks);
        let single_copies = !facts.sole_holders.is_empty();
        let is_copying = single_copies || refilling > 0 || status.repair.blocks_missing_copies > 0;
        let is_working = |member: &PeerStatus| {
            member.peer.state == "alive" && member.reachable && !has_disk(member, is_bad)
        };
        let settled = facts.is_verified
            && !is_copying
            && status.health.quorum
            && status.health.lost_objects == 0
            && status.repair.copies_given_up == 0
            && status.peers.iter().all(is_working);
        let assessment = Assessment { report, facts, peers, tolerated, is_copying, settled };
        let (state, summary) = assessment.describe();
        Self {
            state: state.to_owned(),
            summary,
            failures_tolerated: tolerated,
            single_copies,
            settled,
        }
    }
}

fn is_refilling(member: &PeerStatus) -> bool {
    member.stats.as_ref().is_some_and(|stats| stats.missing_bytes > 0)
}

fn is_bad(state: DiskState) -> bool {
    state.is_absent() || state == DiskState::ReadOnly
}

fn has_disk(member: &PeerStatus, matches: fn(DiskState) -> bool) -> bool {
    member.stats.iter().flat_map(|stats| &stats.disks).any(|disk| matches(disk.state))
}

/// The findings from which the sentence is built.
struct Assessment<'a> {
    report: &'a StatusReport,
    facts: &'a SafetyFacts,
    peers: Vec<Peer>,
    tolerated: u64,
    /// Whether copies are known to be missing.
    is_copying: bool,
    settled: bool,
}

impl Assessment<'_> {
    /// Returns the state and the sentence.
    fn describe(&self) -> (&'static str, String) {
        let health = &self.report.status.health;
        if health.lost_objects > 0 {
            if let Some(machines) = self.with_disk(DiskState::is_absent) {
                let summary = format!(
                    "Some files may be only on a failed or missing disk in {machines}; reconnect it and restart that machine."
                );
                return ("unavailable", summary);
            }
            let summary = "Some files are lost; run `shoal fsck` to list them, then restore them from a backup.";
            return ("data_lost", summary.to_owned());
        }
        let remedy = self.remedy();
        if let Some(outage) = self.outage() {
            let remedy = remedy.as_deref().unwrap_or("check the machines' network and disks");
            return ("unavailable", format!("{outage}; {remedy}."));
        }
        let margin = self.margin();
        let state = if self.tolerated == 0 { "at_risk" } else { "safe" };
        if let Some(remedy) = remedy {
            return (state, format!("{margin}; {remedy}."));
        }
        if self.is_copying {
            return (
                "repairing",
                format!("{margin}; keep all machines on until Shoal has finished copying."),
            );
        }
        if !self.settled {
            let summary =
                "Shoal is checking that every file has all its copies; keep all machines on.";
            return ("repairing", summary.to_owned());
        }
        (state, format!("{margin}; {}.", self.improvement()))
    }

    /// Names the machines that have a disk in a matching state.
    fn with_disk(&self, matches: fn(DiskState) -> bool) -> Option<String> {
        let members = self.report.status.peers.iter().filter(|member| has_disk(member, matches));
        let machines: Vec<String> = members.map(|member| member.peer.name.clone()).collect();
        (!machines.is_empty()).then(|| list(machines, "and"))
    }

    fn outage(&self) -> Option<&'static str> {
        let health = &self.report.status.health;
        let spare =
            self.report.classes.losses_tolerated(&[], self.facts.copies, &RepairStatus::default());
        let hides_files = |peer: &Peer| !peer.is_online() && self.facts.is_sole_holder(peer);
        if !health.quorum {
            Some("Your files cannot be reached right now")
        } else if offline_holders(&self.peers) > spare || self.peers.iter().any(hides_files) {
            Some("Some files may be only on a machine that is offline")
        } else if health.state == HealthState::Unavailable {
            Some("You can read your files, but uploads have stopped")
        } else {
            None
        }
    }

    fn margin(&self) -> String {
        let more = if self.peers.iter().all(Peer::is_online) { "" } else { " more" };
        let may_stop = !more.is_empty() && self.report.status.health.failures_tolerated == 0;
        let caveat = if may_stop { ", but the next failure would interrupt service" } else { "" };
        match self.tolerated {
            0 if !self.facts.sole_holders.is_empty() => {
                "Recent files have only one copy, so one failure could lose them".to_owned()
            }
            0 if self.facts.copies.get() == 1 => {
                "Your files have only one copy, so one failure could lose them".to_owned()
            }
            0 => "One more failure could lose files".to_owned(),
            1 => format!("Your files are safe and can survive the loss of 1{more} machine{caveat}"),
            count => {
                format!(
                    "Your files are safe and can survive the loss of {count}{more} machines{caveat}"
                )
            }
        }
    }

    /// Returns what the operator must do about the most urgent problem.
    fn remedy(&self) -> Option<String> {
        let status = &self.report.status;
        let named = |filter: &dyn Fn(&Peer) -> bool| {
            Some(names(&self.peers, filter, "and")).filter(|names| !names.is_empty())
        };
        if let Some(holders) = named(&|peer| !peer.is_online() && self.facts.is_sole_holder(peer)) {
            return Some(format!("turn on {holders}"));
        }
        if let Some(offline) = named(&|peer| !peer.is_online() && !peer.drained) {
            // A replacement needs a quorum, and cannot bring back files that are out of reach.
            let verb = if self.outage().is_some() { "turn on" } else { "turn on or replace" };
            return Some(format!("{verb} {offline}"));
        }
        if !status.health.quorum {
            return None;
        }
        if let Some(machines) = self.with_disk(is_bad) {
            return Some(format!("check or replace the failed disk in {machines}"));
        }
        if status.capacity.as_ref().is_some_and(|it| it.state != CapacityState::Available) {
            return Some("space has run out, so add a disk or delete files".to_owned());
        }
        if status.repair.copies_given_up > 0 {
            return Some("some copies could not be repaired, so run `shoal doctor`".to_owned());
        }
        if let Some(coded) = self.report.classes.coded.iter().find(|it| it.unmet.is_some()) {
            return Some(format!("add a machine or zone for storage class {}", coded.class));
        }
        if !self.peers.iter().any(stores) {
            return Some("add a machine that has storage".to_owned());
        }
        if let Some(drained) = named(&|peer| peer.drained) {
            return Some(format!("you can now remove {drained}"));
        }
        let draining = named(&|peer| peer.state == "draining")?;
        Some(format!("keep {draining} on until the files have moved"))
    }

    /// Returns how a cluster without problems could take more failures.
    fn improvement(&self) -> &'static str {
        let health = &self.report.status.health;
        let storage_peers = self.peers.iter().filter(|peer| stores(peer)).count();
        if storage_peers == 1 {
            "add a second machine that has storage"
        } else if self.facts.copies.get() == 1 {
            "keep more copies with `shoal cluster config --replicas 3`"
        } else if self.peers.len() == 2 {
            "to keep working while one is off, add a third machine or a witness"
        } else if health.failures_tolerated == 0
            && storage_peers == 2
            && !self.facts.degraded_writes
        {
            "to keep uploading while one is off, run `shoal cluster config --degraded-writes true`"
        } else {
            "there is nothing to do"
        }
    }
}

#[cfg(test)]
#[path = "safety_test.rs"]
mod tests;

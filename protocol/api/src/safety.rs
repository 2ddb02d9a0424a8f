//! Says in one sentence whether the files are safe: the count of copies, and then the worst finding.

use std::collections::BTreeMap;

use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::topology::ReplicaCount;
use protocol_blocks::transfer::Margin;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::doctor::{Finding, Rank, Severity};
use super::health::list;
use super::{
    Attendance, ClassStatus, CodedClass, CopyCount, DiskState, HealthState, Peer, PeerStatus,
    RepairStatus, Status,
};

/// The response header, with the value 1, of a write that may have only one copy for now.
pub const COPIES_HEADER: &str = "x-shoal-copies";

/// The response header, with the value 1, of a write that may be in only one of several zones for now.
pub const ZONES_HEADER: &str = "x-shoal-zones";

const CHECKING: &str = "Shoal is checking that every file has all its copies";

/// Whether the cluster's files are safe.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Safety {
    /// `safe`, `repairing`, `at_risk`, `unavailable` or `data_lost`.
    pub state: String,
    /// The state and what to do about it, in one sentence.
    pub summary: String,
    /// How many more machines can fail without losing a file, or 0 while that is unknown.
    /// `health.failures_tolerated` says how many peers can fail without interrupting service.
    pub failures_tolerated: u64,
    /// How many whole zones can fail without losing a file, or 0 while that is unknown.
    pub zones_tolerated: u64,
    /// The copies that were found; null while they are being counted.
    pub counted: Option<CopyCount>,
    /// Whether degraded writes may have left files with one copy.
    pub single_copies: bool,
    /// Whether all members are online and not draining, no disk has failed, and every file was
    /// found with all its copies under the current topology.
    pub settled: bool,
    /// Like `settled`, except that part-time members may be off. Their copies are not checked then.
    pub complete: bool,
}

/// What an assessment needs besides a status report.
#[derive(Clone, Debug)]
pub struct SafetyFacts {
    /// The replicas in force.
    pub copies: ReplicaCount,
    /// Whether degraded writes are on.
    pub degraded_writes: bool,
    /// The ids of the members that may hold the only copy of a degraded write.
    pub sole_holders: Vec<String>,
    /// Whether every member has found nothing to repair since the last restart or change of topology.
    pub is_verified: bool,
    /// The copies that were found, unless the count is outdated.
    pub counted: Option<CopyCount>,
    /// The machine of each member that reported one, by peer id.
    pub machines: BTreeMap<String, String>,
    /// The part-time members.
    pub attendance: Attendance,
}

impl SafetyFacts {
    /// Returns the facts of an unverified cluster without degraded writes.
    #[must_use]
    pub const fn new(copies: ReplicaCount) -> Self {
        Self {
            copies,
            degraded_writes: false,
            sole_holders: Vec::new(),
            is_verified: false,
            counted: None,
            machines: BTreeMap::new(),
            attendance: Attendance(BTreeMap::new()),
        }
    }

    pub(super) fn is_sole_holder(&self, peer: &Peer) -> bool {
        self.sole_holders.contains(&peer.peer_id)
    }

    /// Returns the machine of a member. One that reports none counts as a machine of its own.
    fn machine_of<'a>(&'a self, peer: &'a Peer) -> &'a str {
        self.machines.get(&peer.peer_id).unwrap_or(&peer.peer_id)
    }

    /// Returns how many machines can fail, given how many peers and zones can.
    fn machines_tolerated(&self, peers: &[Peer], margin: Margin) -> u64 {
        let holders = || peers.iter().filter(|peer| peer.capacity > 0 || peer.used > 0);
        let machines = holders().map(|peer| self.machine_of(peer)).collect();
        let by_peers = Margin::groups_tolerated(machines, margin.peers);
        let mut zones = BTreeMap::new();
        let is_within_zones = holders()
            .all(|peer| *zones.entry(self.machine_of(peer)).or_insert(&peer.zone) == &peer.zone);
        if is_within_zones { by_peers.max(margin.zones) } else { by_peers }
    }

    pub(super) fn has_unreadable(&self) -> bool {
        self.counted.as_ref().is_some_and(|counted| counted.has_unreadable)
    }

    /// Returns whether so many holders of a class are offline that repair may not have made up for them.
    pub(super) fn may_be_unreadable(&self, peers: &[Peer], coded: &CodedClass) -> bool {
        self.attendance.offline_holders(peers, coded.width()) > coded.peers_tolerated
            && (self.counted.is_none() || self.has_unreadable())
    }

    /// Returns whether several peers on one machine are what leaves the files without a margin.
    pub(super) fn shares_machine(&self, peers: &[Peer]) -> bool {
        self.counted.as_ref().is_some_and(|CopyCount { target, .. }| {
            target.peers > 0 && self.machines_tolerated(peers, *target) == 0
        })
    }

    /// Describes the files that should survive the loss of a site and would not.
    pub(super) fn site_risk(&self) -> Option<String> {
        let counted = self.counted.as_ref()?;
        if counted.target.zones == 0 || counted.margin.zones > 0 {
            return None;
        }
        let describe = |(zone, files): (&String, &u64)| {
            let zone = if zone.is_empty() { "the default zone" } else { zone };
            format!("{zone} lacks {files} {}", if *files == 1 { "file" } else { "files" })
        };
        let backlog: Vec<String> = counted.zone_backlog.iter().map(describe).collect();
        let backlog =
            if backlog.is_empty() { String::new() } else { format!(" ({})", list(backlog, "and")) };
        Some(format!(
            "Some files depend on one site only{backlog}, so losing that site could lose them"
        ))
    }

    /// Describes what users cannot do now.
    pub(super) fn outage(&self, status: &Status) -> Option<&'static str> {
        let peers: Vec<Peer> = status.peers.iter().map(|member| member.peer.clone()).collect();
        let health = &status.health;
        let spare = status.classes.spare_holders(&self.attendance, &peers, self.copies);
        let may_hide_files = spare.is_none() && (self.counted.is_none() || self.has_unreadable());
        let hides_files = |peer: &Peer| !peer.is_online() && self.is_sole_holder(peer);
        if !health.quorum {
            Some("Your files cannot be reached right now")
        } else if may_hide_files || peers.iter().any(hides_files) {
            Some("Some files may be only on a machine that is offline")
        } else if self.has_unreadable() {
            Some("Some files cannot be read right now")
        } else if health.state == HealthState::Unavailable {
            Some("You can read your files, but uploads have stopped")
        } else {
            None
        }
    }

    /// Returns whether the count has found every copy, so that whatever repair copies is only moving.
    pub(super) fn has_all_copies(&self) -> bool {
        self.counted.as_ref().is_some_and(|it| it.incomplete_files == 0 && it.margin == it.target)
    }

    /// Returns how many more peers every file can lose. Until the count has finished, this is a lower
    /// bound from the members' states.
    pub(super) fn losses_tolerated(
        &self,
        peers: &[Peer],
        classes: &ClassStatus,
        repair: &RepairStatus,
    ) -> u64 {
        if self.counted.is_none() && self.sole_holders.is_empty() {
            return classes.losses_tolerated(&self.attendance, peers, self.copies, repair);
        }
        self.margin(peers).peers
    }

    /// Returns the margin that the verdict states. It is zero until the count has finished.
    #[must_use]
    pub fn margin(&self, peers: &[Peer]) -> Margin {
        let counted = self.counted.as_ref().filter(|_| self.sole_holders.is_empty());
        // Without files, the count has the margin of a complete cluster.
        let holders = peers.iter().filter(|it| it.is_online() && (it.capacity > 0 || it.used > 0));
        let mut spare = (holders.count() as u64).saturating_sub(1);
        if Bugs::injected().has(Bug::SubtractOfflineAgain) {
            let (classes, repair) = (ClassStatus::default(), RepairStatus::default());
            spare = classes.losses_tolerated(&self.attendance, peers, self.copies, &repair);
        }
        counted.map_or_else(Margin::default, |it| it.margin.and(Margin::new(spare, spare)))
    }
}

impl Safety {
    /// Assesses a status that has its findings.
    pub(super) fn assess(status: &Status, facts: &SafetyFacts) -> Self {
        let peers: Vec<Peer> = status.peers.iter().map(|member| member.peer.clone()).collect();
        // Repair counts the blocks of a failed disk only after its next round.
        let refilling = status.peers.iter().filter(|member| is_refilling(member)).count() as u64;
        let counted = facts.counted.as_ref().filter(|_| status.health.lost_objects == 0);
        let margin = counted.map_or_else(Margin::default, |_| facts.margin(&peers));
        let tolerated = facts.machines_tolerated(&peers, margin);
        let single_copies = !facts.sole_holders.is_empty();
        let is_copying = single_copies
            || refilling > 0
            || status.repair.blocks_missing_copies > 0
            || counted.is_some_and(|counted| counted.margin != counted.target);
        let is_working = |member: &PeerStatus| {
            member.peer.state == "alive" && member.reachable && !has_disk(member, is_bad)
        };
        let is_resting = |member: &PeerStatus| facts.attendance.is_resting(&member.peer);
        let resting = status.peers.iter().filter(|member| is_resting(member)).count();
        // Repair verifies nothing while a member is off, so the count of copies must suffice then.
        let is_complete = (facts.is_verified || resting > 0)
            && !is_copying
            && status.health.quorum
            && counted.is_some_and(|counted| !counted.has_unreadable)
            && status.repair.copies_given_up == 0
            && status.peers.iter().all(|member| is_working(member) || is_resting(member));
        let settled = is_complete && resting == 0;
        let assessment =
            Assessment { status, facts, peers, tolerated, is_copying, is_complete, resting };
        let (state, summary) = assessment.describe();
        Self {
            state: state.to_owned(),
            summary,
            failures_tolerated: tolerated,
            zones_tolerated: margin.zones.min(tolerated),
            counted: facts.counted.clone(),
            single_copies,
            settled,
            complete: is_complete,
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

/// The figures from which the sentence is built.
struct Assessment<'a> {
    status: &'a Status,
    facts: &'a SafetyFacts,
    peers: Vec<Peer>,
    tolerated: u64,
    /// Whether copies are known to be missing.
    is_copying: bool,
    /// Whether every copy was found that the members which should be on can hold.
    is_complete: bool,
    /// The number of part-time members that are off.
    resting: usize,
}

impl Assessment<'_> {
    /// Returns the state and the sentence.
    fn describe(&self) -> (&'static str, String) {
        let health = &self.status.health;
        if (health.lost_objects > 0 || self.facts.has_unreadable())
            && let Some(disks) = self.disks(DiskState::is_absent)
        {
            let summary = format!(
                "Some files may be only on the failed or missing disk {disks}; reconnect it, and restart that machine if the disk does not return."
            );
            return ("unavailable", summary);
        }
        // Outdated metadata also lists files that were deleted since, and whose blocks were freed.
        if health.lost_objects > 0
            && let Some(disk) = self.disk_with_newer_names()
        {
            let summary = format!(
                "The disk {disk} has newer files than the cluster, so those that look lost may be ones that were deleted; run `shoal doctor` before you restore or delete anything."
            );
            return ("data_lost", summary);
        }
        // The findings are sorted by severity first, but a warning can be the greater danger to files.
        let danger = self.findings().iter().find(|finding| finding.endangers_files);
        if health.lost_objects > 0 {
            let advice = danger.filter(|it| it.severity == Severity::Failure).map_or_else(
                || "run `shoal fsck` to list them, then restore them from a backup".to_owned(),
                Finding::advice,
            );
            return ("data_lost", format!("Some files are lost; {advice}."));
        }
        let urgent = self.findings().iter().find(|finding| finding.rank == Rank::Urgent);
        if let Some(outage) = self.facts.outage(self.status) {
            let advice = urgent.map(Finding::advice);
            let advice = advice.as_deref().unwrap_or("check the machines' network and disks");
            return ("unavailable", format!("{outage}; {advice}."));
        }
        let is_repairing = urgent.is_none() && (self.is_copying || !self.is_complete);
        let state = match (is_repairing, self.is_safe()) {
            (true, _) => "repairing",
            (false, true) => "safe",
            (false, false) => "at_risk",
        };
        let worst = self.findings().first();
        let failure = worst.filter(|finding| finding.severity == Severity::Failure);
        let stoppage = failure.filter(|finding| finding.rank == Rank::Urgent);
        let danger = danger.filter(|it| it.severity == Severity::Failure || stoppage.is_none());
        let margin = self.margin() + &self.copies_online();
        let summary = match danger.or(failure).or(urgent).or(worst.filter(|_| !is_repairing)) {
            Some(finding) => format!("{margin}; {}.", finding.advice()),
            None if self.is_copying => {
                format!("{margin}; keep all machines on until Shoal has finished copying.")
            }
            None if is_repairing => format!("{CHECKING}; keep all machines on."),
            None => format!("{margin}; there is nothing to do."),
        };
        (state, summary)
    }

    fn findings(&self) -> &[Finding] {
        self.status.findings.as_deref().unwrap_or_default()
    }

    fn is_safe(&self) -> bool {
        self.tolerated > 0
            && self.facts.site_risk().is_none()
            && !self.findings().iter().any(|finding| finding.endangers_files)
    }

    fn disk_with_newer_names(&self) -> Option<String> {
        self.status.peers.iter().find_map(|member| {
            let details = self.status.peer_details.get(&member.peer.peer_id)?;
            let disk = details.newer_names.keys().next()?;
            Some(format!("{disk} in {}", member.peer.name))
        })
    }

    /// Names the disks in a matching state, each with its machine.
    fn disks(&self, matches: fn(DiskState) -> bool) -> Option<String> {
        let mut found = Vec::new();
        for member in &self.status.peers {
            let disks = member.stats.iter().flat_map(|stats| &stats.disks);
            let matching = disks.filter(|disk| matches(disk.state));
            found.extend(matching.map(|disk| format!("{} in {}", disk.path, member.peer.name)));
        }
        (!found.is_empty()).then(|| list(found, "and"))
    }

    /// Says how many copies were found while part-time machines are off.
    fn copies_online(&self) -> String {
        let Some(counted) = self.facts.counted.as_ref().filter(|_| self.resting > 0) else {
            return String::new();
        };
        let (online, copies) = (counted.margin.peers.saturating_add(1), self.facts.copies.get());
        let machines = if self.resting == 1 { "machine is" } else { "machines are" };
        format!(
            " ({} part-time {machines} off, and at least {online} of {copies} copies {} online)",
            self.resting,
            if online == 1 { "is" } else { "are" }
        )
    }

    fn margin(&self) -> String {
        let more = if self.peers.iter().all(Peer::is_online) { "" } else { " more" };
        let may_stop = !more.is_empty() && self.status.health.failures_tolerated == 0;
        let caveat = if may_stop { ", but the next failure would interrupt service" } else { "" };
        if !self.facts.sole_holders.is_empty() {
            return "Recent files have only one copy, so one failure could lose them".to_owned();
        }
        let Some(counted) = &self.facts.counted else { return CHECKING.to_owned() };
        if let Some(risk) = self.facts.site_risk().filter(|_| counted.margin.peers > 0) {
            return risk;
        }
        match self.tolerated {
            0 if self.facts.copies.get() == 1 => {
                "Your files have only one copy, so one failure could lose them".to_owned()
            }
            0 if counted.margin.peers > 0 && self.facts.shares_machine(&self.peers) => {
                "Copies of your files share one machine, so its failure could lose them".to_owned()
            }
            0 => "One more failure could lose files".to_owned(),
            count => {
                let verdict = if self.is_safe() { "are safe and can" } else { "can" };
                let machines = if count == 1 { "machine" } else { "machines" };
                let sites = match counted.margin.zones.min(count) {
                    0 => String::new(),
                    1 => " or 1 site".to_owned(),
                    sites => format!(" or {sites} sites"),
                };
                format!(
                    "Your files {verdict} survive the loss of {count}{more} {machines}{sites}{caveat}"
                )
            }
        }
    }
}

#[cfg(test)]
mod tests;

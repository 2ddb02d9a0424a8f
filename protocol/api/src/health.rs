//! Assesses whether the cluster can serve requests, and how many more peers can fail.

use protocol_base::WallTime;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::class_status::{ClassStatus, stores};
use super::disk::DiskState;
use super::{Capacity, CapacityState, Peer, PeerStatus, RepairStatus, SafetyFacts};

/// Maximum number of peer names listed in one sentence.
const NAMES_MAX: usize = 5;

/// 1 January 1975, from when the certificates that libp2p generates are valid.
const CERTIFICATES_VALID_FROM: WallTime = WallTime::from_unix_millis(157_766_400_000);

/// Overall state of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum HealthState {
    /// All peers but part-time ones are online, and no block is known to be under-replicated.
    #[default]
    Healthy,
    /// Reads are served, but peers are offline or full, or blocks are under-replicated or lost.
    Degraded,
    /// There is no quorum, or too few peers are online to accept writes.
    Unavailable,
}

/// Health of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Health {
    /// Overall state.
    pub state: HealthState,
    /// The state in one sentence, for display.
    pub summary: String,
    /// Whether a majority of the voters is reachable and has a leader.
    pub quorum: bool,
    /// Number of Raft voters.
    pub voters: u64,
    /// Voters that are online.
    pub voters_online: u64,
    /// Number of members.
    pub peers: u64,
    /// Members that are online.
    pub peers_online: u64,
    /// How many more peers can fail at once, in the worst case, with reads and writes still served.
    pub failures_tolerated: u64,
    /// A lower bound on the objects and pins that have lost blocks.
    #[serde(default)]
    pub lost_objects: u64,
}

impl Health {
    /// How the summary of a removed peer begins.
    pub const REMOVED: &str = "This machine was removed from the cluster";

    /// Assesses a cluster that keeps `copies` replicas of each block. `has_leader` says whether a
    /// leader backed by a majority has responded recently.
    ///
    /// The failure tolerance is a lower bound. The weakest class in use and degraded writes lower it.
    #[must_use]
    pub fn assess(
        peers: &[Peer],
        has_leader: bool,
        repair: &RepairStatus,
        classes: &ClassStatus,
        facts: &SafetyFacts,
    ) -> Self {
        let copies = facts.copies;
        let may_degrade = facts.degraded_writes && copies.get() == 2 && count(peers, stores) == 2;
        let voters = count(peers, Peer::is_voter);
        let voters_online = count(peers, |peer| peer.is_voter() && peer.is_online());
        let writable = count(peers, |peer| peer.state == "alive" && peer.capacity > 0);
        let write_quorum = if may_degrade { 1 } else { copies.write_quorum() as u64 };
        let quorum_error = quorum_error(peers, has_leader);
        let quorum = quorum_error.is_none();
        let spare_voters = voters_online.saturating_sub(voters / 2 + 1);
        let spare_writers = writable.saturating_sub(write_quorum);
        let spare_holders = facts.losses_tolerated(peers, classes, repair);
        let failures_tolerated =
            if quorum { spare_voters.min(spare_writers).min(spare_holders) } else { 0 };
        let (state, summary) = match quorum_error {
            Some(error) => (HealthState::Unavailable, format!("Unavailable: {error}.")),
            None if writable < write_quorum => (
                HealthState::Unavailable,
                format!(
                    "Unavailable for writes: too few storage peers are online ({writable} of \
                     {write_quorum} required); {}.",
                    write_remedy(peers, writable)
                ),
            ),
            None => {
                let mut problems = Vec::new();
                if may_degrade && writable == 1 {
                    problems.push("new files get one copy".to_owned());
                }
                if !facts.sole_holders.is_empty() {
                    let holders = names(peers, |peer| facts.is_sole_holder(peer), "or");
                    problems.push(format!("some files have one copy (on {holders})"));
                }
                describe(peers, facts, repair, classes, failures_tolerated, problems)
            }
        };
        Self {
            state,
            summary,
            quorum,
            voters,
            voters_online,
            peers: peers.len() as u64,
            peers_online: count(peers, Peer::is_online),
            failures_tolerated,
            lost_objects: 0,
        }
    }

    /// Adds a lack of space to the assessment.
    #[must_use]
    pub fn with_capacity(self, capacity: &Capacity) -> Self {
        let summary = match (capacity.state, self.state) {
            (CapacityState::Available, _) | (_, HealthState::Unavailable) => return self,
            (_, HealthState::Healthy) => capacity.summary.clone(),
            (_, HealthState::Degraded) => format!("{} {}", capacity.summary, self.summary),
        };
        Self { state: HealthState::Degraded, summary, ..self }
    }

    /// Adds failed, missing and read-only disks to the assessment.
    #[must_use]
    pub fn with_disks(self, members: &[PeerStatus]) -> Self {
        self.with_disk_problem(members, DiskState::is_absent, "has failed or is missing")
            .with_disk_problem(members, |state| state == DiskState::ReadOnly, "is read-only")
    }

    fn with_disk_problem(
        self,
        members: &[PeerStatus],
        applies: fn(DiskState) -> bool,
        problem: &str,
    ) -> Self {
        let is_affected = |member: &&PeerStatus| {
            member.stats.iter().flat_map(|stats| &stats.disks).any(|disk| applies(disk.state))
        };
        let peers: Vec<Peer> =
            members.iter().filter(is_affected).map(|it| it.peer.clone()).collect();
        if peers.is_empty() || self.state == HealthState::Unavailable {
            return self;
        }
        let peers = names(&peers, |_| true, "and");
        let problem = format!("A disk of {peers} {problem}.");
        let summary = match self.state {
            HealthState::Healthy => problem,
            HealthState::Degraded | HealthState::Unavailable => {
                format!("{} {problem}", self.summary)
            }
        };
        Self { state: HealthState::Degraded, summary, ..self }
    }

    /// Blames the local clock for offline peers, if it prevents connections.
    #[must_use]
    pub fn with_clock(self, now: WallTime) -> Self {
        let summary = match clock_error(now) {
            Some(clock) if !self.quorum => format!("Unavailable: no quorum, because {clock}."),
            Some(clock) if self.peers_online < self.peers => {
                format!("{} Peers appear offline because {clock}.", self.summary)
            }
            Some(_) | None => return self,
        };
        Self { summary, ..self }
    }

    /// Adds known data loss to the assessment.
    #[must_use]
    pub fn with_lost_objects(self, lost_objects: u64) -> Self {
        let objects = match lost_objects {
            0 => return self,
            1 => "1 object has".to_owned(),
            count => format!("{count} objects have"),
        };
        let loss = format!("Data loss: at least {objects} lost blocks; run `shoal fsck`.");
        let (state, summary) = match self.state {
            HealthState::Healthy => (HealthState::Degraded, loss),
            HealthState::Degraded => (self.state, format!("{loss} {}", self.summary)),
            HealthState::Unavailable => (self.state, format!("{} {loss}", self.summary)),
        };
        Self { state, summary, lost_objects, ..self }
    }
}

/// Explains why a cluster has no quorum and what to do. Returns `None` if it has one.
#[must_use]
pub fn quorum_error(peers: &[Peer], has_leader: bool) -> Option<String> {
    let is_offline_voter = |peer: &Peer| peer.is_voter() && !peer.is_online();
    let voters = count(peers, Peer::is_voter);
    let online = voters - count(peers, is_offline_voter);
    let remedy = match (voters / 2 + 1).saturating_sub(online) {
        _ if voters == 0 => "wait for this peer to finish joining".to_owned(),
        0 if has_leader => return None,
        0 => "no leader responds, so check the network and disks of the voters".to_owned(),
        1 => format!("start {}", names(peers, is_offline_voter, "or")),
        needed => format!("start {needed} of {}", names(peers, is_offline_voter, "and")),
    };
    Some(format!("no quorum ({online} of {voters} voters reachable); {remedy}"))
}

/// Explains that a peer's clock is too far behind for a TLS handshake. Returns `None` if it is not.
#[must_use]
pub fn clock_error(now: WallTime) -> Option<String> {
    (now < CERTIFICATES_VALID_FROM).then(|| {
        let year = 1970 + now.as_unix_millis() / (365 * 86_400_000);
        format!(
            "this peer's clock says {year}, so it rejects the other peers' TLS certificates; set \
             the clock and enable NTP"
        )
    })
}

/// Says how to accept writes again when only `writable` storage peers are online.
fn write_remedy(peers: &[Peer], writable: u64) -> String {
    let offline = names(peers, |peer| peer.capacity > 0 && !peer.is_online(), "or");
    let start = if offline.is_empty() { offline } else { format!("start {offline}, or ") };
    let setting = match count(peers, stores) {
        2 => ", or run `shoal cluster config --degraded-writes true`",
        _ => "",
    };
    match writable {
        0 => format!("{start}add a peer with capacity"),
        _ => format!(
            "{start}add a peer, or use `shoal upload --replicas {writable}`, which leaves that upload \
             with fewer copies for now (`shoal cluster config --replicas {writable}` would also \
             delete copies of all existing data){setting}"
        ),
    }
}

/// Describes a cluster that is serving requests.
fn describe(
    peers: &[Peer],
    facts: &SafetyFacts,
    repair: &RepairStatus,
    classes: &ClassStatus,
    tolerated: u64,
    copy_problems: Vec<String>,
) -> (HealthState, String) {
    let attendance = &facts.attendance;
    let is_offline = |peer: &Peer| !peer.is_online() && !attendance.is_resting(peer);
    let total = peers.len();
    let resting = count(peers, |peer| attendance.is_resting(peer));
    let offline = count(peers, is_offline);
    let mut problems = Vec::new();
    if offline > 0 {
        let verb = if offline == 1 { "is" } else { "are" };
        let names = names(peers, is_offline, "and");
        problems.push(format!("{offline} of {total} peers {verb} offline ({names})"));
    }
    problems.extend(copy_problems);
    for coded in &classes.coded {
        problems.extend(coded.unmet.clone());
        if facts.may_be_unreadable(peers, coded) {
            problems.push(format!("some data of class {} may be unreadable", coded.class));
        }
    }
    let is_moving = repair.blocks_missing_copies > 0 && facts.has_all_copies();
    match repair.blocks_missing_copies {
        0 => {}
        _ if is_moving => {}
        1 => problems.push("1 block is under-replicated".to_owned()),
        blocks => problems.push(format!("{blocks} blocks are under-replicated")),
    }
    match repair.copies_given_up {
        0 => {}
        1 => problems.push("1 replica or fragment could not be repaired".to_owned()),
        failed => problems.push(format!("{failed} replicas or fragments could not be repaired")),
    }
    let (state, situation) = match (problems.is_empty(), total) {
        (false, _) => (HealthState::Degraded, format!("Degraded: {}", problems.join(", "))),
        (true, _) if resting > 0 => {
            let verb = if resting == 1 { "peer is" } else { "peers are" };
            (HealthState::Healthy, format!("Healthy: only {resting} part-time {verb} off"))
        }
        (true, 1) => (HealthState::Healthy, "Healthy: the only peer is online".to_owned()),
        (true, 2) => (HealthState::Healthy, "Healthy: both peers are online".to_owned()),
        (true, _) => (HealthState::Healthy, format!("Healthy: all {total} peers are online")),
    };
    let more = if offline + resting > 0 { " more" } else { "" };
    let margin = match tolerated {
        0 if state == HealthState::Healthy => "but no peer".to_owned(),
        0 => format!("and no{more} peers"),
        1 => format!("and 1{more} peer"),
        _ => format!("and {tolerated}{more} peers"),
    };
    let moving = if is_moving { ", data is moving between peers" } else { "" };
    (state, format!("{situation}{moving}, {margin} can fail without interrupting service."))
}

fn count(peers: &[Peer], filter: impl Fn(&Peer) -> bool) -> u64 {
    peers.iter().filter(|peer| filter(peer)).count() as u64
}

/// Lists peers as "a, b or c".
pub(super) fn names(peers: &[Peer], filter: impl Fn(&Peer) -> bool, conjunction: &str) -> String {
    let selected = peers.iter().filter(|peer| filter(peer));
    list(selected.map(|peer| peer.name.clone()).collect(), conjunction)
}

/// Lists names in order, and counts those that do not fit in a sentence.
pub(super) fn list(mut names: Vec<String>, conjunction: &str) -> String {
    names.sort();
    if names.len() > NAMES_MAX {
        let others = names.split_off(NAMES_MAX - 1).len();
        names.push(format!("{others} others"));
    }
    let last = names.pop().unwrap_or_default();
    if names.is_empty() { last } else { format!("{} {conjunction} {last}", names.join(", ")) }
}

#[cfg(test)]
mod tests {
    use protocol_base::topology::ReplicaCount;

    use super::{
        ClassStatus, Health, HealthState, Peer, RepairStatus, SafetyFacts, WallTime, quorum_error,
    };

    /// One letter per peer: `v` is a voter, `l` a learner; upper case is online.
    fn cluster(layout: &str) -> Vec<Peer> {
        let peer = |(index, letter): (usize, char)| Peer {
            name: format!("a{index}"),
            capacity: 1,
            state: if letter.is_uppercase() { "alive" } else { "dead" }.to_owned(),
            raft: if "vV".contains(letter) { "voter" } else { "learner" }.to_owned(),
            ..Peer::default()
        };
        layout.chars().enumerate().map(peer).collect()
    }

    fn assess(peers: &[Peer], copies: u8) -> Health {
        let facts = SafetyFacts::new(ReplicaCount::new(copies).unwrap());
        Health::assess(peers, true, &RepairStatus::default(), &ClassStatus::default(), &facts)
    }

    #[test]
    fn tolerance_is_limited_by_voters_and_by_replicas() {
        for (layout, copies, tolerated) in [
            ("V", 1, 0),
            ("VL", 2, 0),
            ("VVV", 3, 1),
            ("VVv", 3, 0),
            ("VVVLL", 3, 1),
            ("VVVVV", 3, 2),
            ("VVVVV", 2, 1),
            ("VVVVV", 1, 0),
            ("VVVVVl", 3, 1),
            ("VVVVVlll", 3, 0),
        ] {
            let health = assess(&cluster(layout), copies);
            assert_eq!(health.failures_tolerated, tolerated, "{layout} with {copies} copies");
        }
    }

    #[test]
    fn peers_without_capacity_do_not_count_towards_the_write_quorum() {
        let mut peers = cluster("VVV");
        peers[0].capacity = 0;
        assert_eq!(assess(&peers, 2).failures_tolerated, 0);
        peers[1].state = "dead".to_owned();
        let health = assess(&peers, 2);
        assert_eq!((health.state, health.quorum), (HealthState::Unavailable, true));
    }

    #[test]
    fn under_replication_degrades_a_cluster_whose_peers_are_online() {
        let repair = RepairStatus {
            blocks_missing_copies: 7,
            blocks_by_missing_copies: vec![7, 0],
            ..RepairStatus::default()
        };
        let copies = ReplicaCount::new(3).unwrap();
        assert_eq!(
            Health::assess(
                &cluster("VVVVV"),
                true,
                &repair,
                &ClassStatus::default(),
                &SafetyFacts::new(copies)
            )
            .summary,
            "Degraded: 7 blocks are under-replicated, and 1 peer can fail without interrupting service."
        );
    }

    #[test]
    fn data_loss_is_never_healthy() {
        let healthy = assess(&cluster("VVV"), 3);
        assert_eq!(healthy.clone().with_lost_objects(0), healthy);
        let health = healthy.with_lost_objects(2);
        assert_eq!((health.state, health.lost_objects), (HealthState::Degraded, 2));
        assert_eq!(
            health.summary,
            "Data loss: at least 2 objects have lost blocks; run `shoal fsck`."
        );
        assert_eq!(assess(&cluster("Vvv"), 3).with_lost_objects(1).state, HealthState::Unavailable);
    }

    #[test]
    fn a_missing_write_quorum_names_the_peer_and_the_alternatives() {
        let summary = assess(&cluster("Vl"), 2).summary;
        assert!(summary.contains("start a1, or add a peer"), "{summary}");
        assert!(summary.contains("config --replicas 1` would also delete copies"), "{summary}");
    }

    #[test]
    fn a_clock_before_1975_is_blamed_for_offline_peers() {
        let summary = |layout, seconds: u64| {
            let now = WallTime::from_unix_millis(seconds * 1000);
            assess(&cluster(layout), 3).with_clock(now).summary
        };
        let isolated = summary("Vvv", 60);
        assert!(isolated.contains("clock says 1970") && !isolated.contains("start"), "{isolated}");
        assert!(summary("VVv", 60).contains("clock says 1970"));
        assert!(!summary("VVV", 60).contains("clock"));
        assert!(!summary("Vvv", 157_766_400).contains("clock"));
    }

    #[test]
    fn a_lost_quorum_names_the_voters_to_start() {
        let error = |layout, has_leader| quorum_error(&cluster(layout), has_leader);
        assert_eq!(error("VVv", true), None);
        assert_eq!(
            error("vvVl", false).unwrap(),
            "no quorum (1 of 3 voters reachable); start a0 or a1"
        );
        assert!(error("Vvvvv", true).unwrap().ends_with("start 2 of a1, a2, a3 and a4"));
        assert!(error("VVV", false).unwrap().contains("no leader responds"));
    }
}

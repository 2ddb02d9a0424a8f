//! Tests the safety sentence and health for each shape of cluster and each kind of problem.

use protocol_base::topology::ReplicaCount;
use protocol_blocks::transfer::Margin;

use crate::doctor::tests::healthy;
use crate::doctor::{self, Facts};
use crate::{
    Capacity, CapacityState, CodedClass, CopyCount, DiskState, DiskStatus, Health, HealthState,
    Peer, PeerStats, PeerStatus, Safety, SafetyFacts, Status,
};

struct TestCluster {
    status: Status,
    facts: SafetyFacts,
}

/// One letter per peer: `s` stores, `w` is a witness, `d` is a part-time desktop; upper case is online.
fn cluster(layout: &str) -> TestCluster {
    let mut status = Status::default();
    for (index, letter) in layout.chars().enumerate() {
        let reachable = letter.is_uppercase();
        let part_time = "dD".contains(letter);
        status.attendance.0.entry(format!("id{index}")).or_default().part_time = part_time;
        let peer = Peer {
            peer_id: format!("id{index}"),
            name: format!("a{index}"),
            zone: if layout.contains(['d', 'D']) { String::new() } else { format!("a{index}") },
            capacity: "sSdD".contains(letter).into(),
            state: if reachable { "alive" } else { "dead" }.to_owned(),
            raft: if part_time || (layout.len() == 2 && index == 1) { "learner" } else { "voter" }
                .to_owned(),
            ..Peer::default()
        };
        status.peers.push(PeerStatus { peer, reachable, ..healthy().peers.remove(0) });
    }
    let copies = u8::try_from(layout.matches(['s', 'S', 'd', 'D']).count().min(3)).unwrap();
    status.replicas = copies.into();
    let target = Margin::new(u64::from(copies) - 1, 0);
    let online = layout.matches(['S', 'D']).count() as u64;
    let spare = target.peers.checked_sub(layout.matches(['s', 'd']).count() as u64);
    let (margin, has_unreadable) =
        (Margin::new(spare.unwrap_or(0), 0), spare.is_none() && online > 2);
    let counted = Some(CopyCount { margin, target, has_unreadable, ..CopyCount::default() });
    let facts = SafetyFacts {
        is_verified: true,
        counted,
        attendance: status.attendance.clone(),
        ..SafetyFacts::new(ReplicaCount::new(copies).unwrap())
    };
    TestCluster { status, facts }
}

impl TestCluster {
    fn counted(&mut self) -> &mut CopyCount {
        self.facts.counted.as_mut().unwrap()
    }

    /// Sets a count that has found every file readable.
    fn count(&mut self, margin: u64, target: u64) {
        let (margin, target) = (Margin::new(margin, 0), Margin::new(target, 0));
        *self.counted() = CopyCount { margin, target, ..CopyCount::default() };
    }

    #[track_caller]
    fn check(&mut self, state: &str, tolerated: u64, words: &str) -> Safety {
        let status = &mut self.status;
        let peers: Vec<Peer> = status.peers.iter().map(|member| member.peer.clone()).collect();
        status.health = Health::assess(&peers, true, &status.repair, &status.classes, &self.facts)
            .with_lost_objects(status.health.lost_objects);
        let degraded_writes = Some(self.facts.degraded_writes);
        let facts = Facts { safety: Some(self.facts.clone()), degraded_writes, ..Facts::default() };
        doctor::assess(status, &facts);
        let safety = status.safety.clone().unwrap();
        assert_eq!(safety.state, state, "{safety:?}");
        assert_eq!(safety.failures_tolerated, tolerated, "{safety:?}");
        assert!(safety.summary.contains(words), "{safety:?}");
        safety
    }
}

#[test]
fn each_layout_gets_its_margin_and_advice() {
    for (layout, state, tolerated, words) in [
        ("S", "at_risk", 0, "add a second machine"),
        ("SS", "safe", 1, "third machine or a witness"),
        ("Ss", "unavailable", 0, "uploads have stopped; turn on a1"),
        ("SSW", "safe", 1, "--degraded-writes true"),
        ("SSw", "safe", 1, "would interrupt service; turn on or replace a2"),
        ("SSS", "safe", 2, "nothing to do"),
        ("SSs", "safe", 1, "1 more machine"),
        ("Sss", "unavailable", 0, "turn on a1 or a2"),
        ("SSSssss", "unavailable", 0, "turn on a3, a4, a5 or a6"),
        ("Sdd", "unavailable", 0, "uploads have stopped; turn on a1 and a2"),
    ] {
        let safety = cluster(layout).check(state, tolerated, words);
        assert_eq!(safety.settled, layout.chars().all(char::is_uppercase), "{layout}");
    }
}

#[test]
fn a_night_is_no_fault_until_a_machine_is_overdue() {
    let mut night = cluster("SSSdddddd");
    night.facts.is_verified = false;
    night.count(1, 1);
    let words = "at least 2 of 3 copies are online); there is nothing to do";
    assert!(!night.check("safe", 1, words).settled);
    let Status { health, findings, .. } = &night.status;
    assert_eq!((health.state, health.failures_tolerated), (HealthState::Healthy, 1));
    assert_eq!(findings.as_deref(), Some(&[][..]));

    night.status.attendance.0.get_mut("id4").unwrap().overdue = true;
    night.facts.attendance = night.status.attendance.clone();
    night.check("safe", 1, "turn on or replace a4");
    let alerts =
        |status: &Status| status.findings.iter().flatten().flat_map(|it| it.topic()).count();
    assert_eq!(alerts(&night.status), 1);

    let mut stopped = cluster("Sdd");
    stopped.check("unavailable", 0, "uploads have stopped");
    assert_eq!(alerts(&stopped.status), 0, "the owner was warned of this layout");
    let finding = &stopped.status.findings.as_ref().unwrap()[0];
    assert_eq!(finding.severity, doctor::Severity::Failure, "so that `doctor` fails");
    assert!(finding.remedy.as_ref().unwrap().starts_with("Turn on a1 and a2."), "{finding:?}");
}

#[test]
fn advice_for_a_machine_with_only_copies_runs_as_printed() {
    for has_unreadable in [false, true] {
        let mut three = cluster("SSs");
        three.counted().has_unreadable = has_unreadable;
        three.check(if has_unreadable { "unavailable" } else { "safe" }, 1, "a2");
        let remedy = three.status.findings.unwrap()[0].remedy.clone().unwrap();
        assert_eq!(remedy.contains("--force"), has_unreadable, "{remedy}");
        assert_eq!(remedy.contains("cluster replace"), !has_unreadable, "{remedy}");
    }
}

#[test]
fn degraded_writes_let_service_survive_one_storage_peer() {
    let mut pair = cluster("SSW");
    pair.facts.degraded_writes = true;
    pair.check("safe", 1, "nothing to do");
    assert_eq!(pair.status.health.failures_tolerated, 1);
}

#[test]
fn single_copies_tolerate_no_failure_until_they_are_repaired() {
    for (layout, state, words) in [
        ("SsW", "at_risk", "only one copy"),
        ("SSW", "repairing", "keep all machines on"),
        ("sSW", "unavailable", "turn on a0"),
    ] {
        let mut pair = cluster(layout);
        pair.facts.degraded_writes = true;
        pair.facts.sole_holders.push("id0".to_owned());
        let safety = pair.check(state, 0, words);
        assert!(safety.single_copies && !safety.settled);
        let health = pair.status.health;
        assert_eq!((health.state, health.failures_tolerated), (HealthState::Degraded, 0));
        assert!(health.summary.contains("one copy (on a0)"), "{health:?}");
    }
}

#[test]
fn an_empty_repair_plan_is_not_settled_until_it_is_verified() {
    let mut three = cluster("SSS");
    three.facts.is_verified = false;
    assert!(!three.check("repairing", 2, "checking").settled);
}

#[test]
fn a_failed_disk_counts_until_its_blocks_are_refilled() {
    let mut pair = cluster("SSW");
    pair.count(0, 1);
    let refilling = PeerStats { missing_bytes: 1, ..PeerStats::default() };
    let disks = vec![DiskStatus {
        path: "/usb".to_owned(),
        state: DiskState::Failed,
        error: Some("I/O error".to_owned()),
        ..DiskStatus::default()
    }];
    pair.status.peers[1].stats = Some(PeerStats { disks, ..refilling.clone() });
    assert!(!pair.check("at_risk", 0, "failed disk /usb in a1").settled);
    pair.status.health.lost_objects = 1;
    pair.check("unavailable", 0, "missing disk /usb in a1; reconnect it");
    pair.status.health.lost_objects = 0;
    pair.status.peers[1].stats = Some(refilling);
    assert!(!pair.check("repairing", 0, "copying").settled);
}

#[test]
fn the_weakest_class_sets_the_margin() {
    for (layout, state, tolerated) in
        [("SSSSS", "safe", 1), ("SSSSs", "at_risk", 0), ("SSSss", "unavailable", 0)]
    {
        let mut coded = cluster(layout);
        coded.status.classes.coded.push(CodedClass { peers_tolerated: 1, ..CodedClass::default() });
        coded.count(tolerated, 1);
        coded.counted().has_unreadable = state == "unavailable";
        coded.check(state, tolerated, "files");
    }
}

#[test]
fn a_rebuild_counts_the_dead_machine_once() {
    let mut rebuild = cluster("SSSs");
    rebuild.status.repair.blocks_missing_copies = 8;
    rebuild.status.repair.blocks_by_missing_copies = vec![8];
    rebuild.check("safe", 1, "can survive the loss of 1 more machine");
}

#[test]
fn copies_that_only_move_are_no_fault() {
    let mut join = cluster("SSSS");
    join.status.repair.blocks_missing_copies = 8;
    join.status.repair.blocks_by_missing_copies = vec![8];
    assert!(!join.check("repairing", 2, "").settled);
    let Status { health, findings, .. } = &join.status;
    assert!(
        health.state == HealthState::Healthy && health.summary.contains("moving"),
        "{health:?}"
    );
    assert_eq!(findings.as_deref(), Some(&[][..]));
}

#[test]
fn files_that_need_a_resting_machine_make_one_finding_that_names_it() {
    let mut night = cluster("SSsd");
    night.status.classes.coded.push(CodedClass { peers_tolerated: 1, ..CodedClass::default() });
    night.counted().has_unreadable = true;
    night.check("unavailable", 0, "turn on a3");
    assert_eq!(
        night.status.findings.as_ref().map(Vec::len),
        Some(1),
        "{:?}",
        night.status.findings
    );
}

#[test]
fn a_loss_outranks_a_full_cluster() {
    let mut three = cluster("SSS");
    three.status.capacity = Some(Capacity { state: CapacityState::Full, ..Capacity::default() });
    three.check("safe", 2, "space has run out");
    three.status.health.lost_objects = 1;
    assert!(!three.check("data_lost", 0, "shoal fsck").settled);
}

#[test]
fn a_lone_failing_disk_leads_and_its_losses_are_one_finding() {
    let mut one = cluster("S");
    let errors = Some(crate::DiskErrors { read_errors: 3, ..crate::DiskErrors::default() });
    let (id, path) = (Some("1".to_owned()), "/usb".to_owned());
    let disks =
        vec![DiskStatus { id, path, errors, state: DiskState::Online, ..DiskStatus::default() }];
    one.status.peers[0].stats.as_mut().unwrap().disks = disks;
    (one.status.health.lost_objects, one.status.repair.copies_given_up) = (3, 3);
    one.check("data_lost", 0, "Some files are lost; /usb on a0 keeps failing");
    let checks = Vec::from_iter(one.status.findings.iter().flatten().map(|it| it.check.as_str()));
    assert_eq!(checks, ["disk-errors", "replication", "copies"]);
}

#[test]
fn a_disk_with_newer_files_outranks_the_losses_that_it_explains() {
    let mut three = cluster("SSS");
    three.status.health.lost_objects = 1;
    let details = three.status.peer_details.entry("id1".to_owned()).or_default();
    details.newer_names.insert("/usb".to_owned(), crate::NewerNames::default());
    let summary = three.check("data_lost", 0, "The disk /usb in a1 has newer files").summary;
    assert!(!summary.contains("backup"), "{summary}");
}

#[test]
fn nothing_is_safe_before_the_copies_are_counted() {
    for (layout, state) in [("SSS", "repairing"), ("SSs", "at_risk")] {
        let mut three = cluster(layout);
        three.facts.counted = None;
        assert!(!three.check(state, 0, "checking").settled);
    }
}

#[test]
fn the_count_overrules_inventories_that_agree() {
    let mut three = cluster("SSS");
    three.counted().margin.peers = 0;
    assert!(!three.check("repairing", 0, "could lose files").settled);
    let mut lone = cluster("S");
    lone.counted().has_unreadable = true;
    assert!(!lone.check("unavailable", 0, "cannot be read").settled);
}

#[test]
fn peers_on_one_machine_fail_together() {
    for (machines, state, tolerated, words) in [
        ("xxx", "at_risk", 0, "share one machine"),
        ("xxy", "safe", 1, "loss of 1 machine"),
        ("xyz", "safe", 2, "loss of 2 machines"),
        ("xxxyyy", "at_risk", 0, "a machine of its own"),
    ] {
        let mut shared = cluster(&"S".repeat(machines.len()));
        let ids = machines.char_indices().map(|(index, it)| (format!("id{index}"), it.to_string()));
        shared.facts.machines = ids.collect();
        assert!(shared.check(state, tolerated, words).settled);
    }
}

#[test]
fn a_site_with_a_backlog_is_named() {
    let mut sites = cluster("SSS");
    sites.counted().target.zones = 1;
    sites.counted().margin.peers = 1;
    sites.counted().zone_backlog.insert("barn".to_owned(), 14);
    let safety = sites.check("repairing", 1, "one site only (barn lacks 14 files)");
    assert!(!safety.summary.contains("safe") && safety.zones_tolerated == 0, "{safety:?}");
    sites.counted().margin = Margin::new(2, 1);
    assert_eq!(sites.check("safe", 2, "2 machines or 1 site").zones_tolerated, 1);
}

#[test]
fn files_are_not_called_safe_while_a_disk_has_failed() {
    let mut three = cluster("SSS");
    let disks = vec![DiskStatus { state: DiskState::Failed, ..DiskStatus::default() }; 2];
    three.status.peers[0].stats = Some(PeerStats { disks, ..PeerStats::default() });
    assert!(!three.check("at_risk", 2, "failed disk").summary.contains("safe"));
}

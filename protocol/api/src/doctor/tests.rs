//! Tests each `shoal doctor` check on an otherwise healthy cluster with one defect.

use protocol_base::topology::ReplicaCount;

use super::Severity::{self, Failure, Unknown, Warning};
use super::{Facts, Finding, assess};
use crate::{
    Capacity, CertificateStatus, DiskErrors, DiskState, DiskStatus, Health, HealthState, Link,
    Peer, PeerDetails, PeerStats, PeerStatus, Status,
};

/// Returns a healthy cluster of the peers a, b and c.
pub(crate) fn healthy() -> Status {
    let member = |name: &str| PeerStatus {
        peer: Peer {
            peer_id: format!("id-{name}"),
            name: name.into(),
            zone: name.into(),
            capacity: 100,
            state: "alive".into(),
            raft: "voter".into(),
            ..Peer::default()
        },
        reachable: true,
        clock_offset_ms: Some(0),
        stats: Some(PeerStats {
            version: env!("CARGO_PKG_VERSION").into(),
            disk_free_bytes: Some(16),
            disk_total_bytes: Some(100),
            open_files: Some(50),
            max_open_files: Some(4096),
            ..PeerStats::default()
        }),
        ..PeerStatus::default()
    };
    let health = Health { quorum: true, voters: 3, voters_online: 3, ..Health::default() };
    Status { replicas: 3, health, peers: ["a", "b", "c"].map(member).into(), ..Status::default() }
}

fn problems(defect: fn(&mut Status)) -> Vec<Finding> {
    let mut status = healthy();
    defect(&mut status);
    assess(&mut status, &Facts::default());
    status.findings.unwrap()
}

/// Returns the notes and the findings of one check.
fn results(check: &str, mut status: Status) -> Vec<Finding> {
    assess(&mut status, &Facts::default());
    let all = status.notes.into_iter().chain(status.findings.unwrap());
    all.filter(|finding| finding.check == check).collect()
}

#[track_caller]
fn assert_finding(defect: fn(&mut Status), severity: Severity, message: &str) {
    let found = problems(defect);
    assert!(
        found.iter().any(|one| one.severity == severity && one.message.contains(message)),
        "{found:#?}"
    );
}

pub(crate) fn stats(status: &mut Status) -> &mut PeerStats {
    status.peers[1].stats.as_mut().unwrap()
}

#[test]
fn a_healthy_cluster_passes() {
    assert!(problems(|_| {}).is_empty());
    assert!(problems(|s| stats(s).max_open_files = None).is_empty());
}

#[test]
fn recovery_is_suggested_only_while_no_majority_responds() {
    for (online, suggests) in [(3, false), (2, false), (1, true)] {
        let mut status = healthy();
        (status.health.quorum, status.health.voters_online) = (false, online);
        assess(&mut status, &Facts::default());
        let finding = status.findings.iter().flatten().find(|it| it.check == "quorum").unwrap();
        assert_eq!(finding.remedy.as_ref().unwrap().contains("recover"), suggests, "{finding:?}");
    }
}

#[test]
fn quorum_and_reachability() {
    assert_finding(|s| s.health.quorum = false, Failure, "no quorum");
    assert_finding(|s| s.health.voters_online = 2, Warning, "2 of 3 voters");
    assert_finding(|s| s.peers[1].reachable = false, Failure, "no response from b");
    assert_finding(|s| stats(s).unreachable_peers.push("id-c".into()), Failure, "b cannot reach c");
}

#[test]
fn replication_and_zones() {
    assert_finding(|s| s.health.state = HealthState::Unavailable, Failure, "accept writes");
    assert_finding(|s| s.peers[1].peer.capacity = 0, Warning, "fewer storage peers (2)");
    assert_finding(|s| s.repair.blocks_missing_copies = 4, Warning, "under-replicated blocks: 4");
    assert_finding(|s| s.repair.copies_given_up = 1, Failure, "could not be repaired");
    assert_finding(|s| s.peers[1].peer.zone.clear(), Warning, "no zone is set for b");
    assert_finding(|s| s.peers[1].peer.zone = "a".into(), Warning, "fewer zones (2)");
    assert_finding(|s| s.peers[1].peer.zone = "a".into(), Warning, "zone a has 2 of 3 voters");
}

#[test]
fn distinct_machines_need_no_zones() {
    fn place(status: &mut Status, machines: [&str; 3]) {
        for (member, machine) in status.peers.iter_mut().zip(machines) {
            member.peer.zone.clear();
            let details = status.peer_details.entry(member.peer.peer_id.clone()).or_default();
            details.machine = Some(machine.into());
        }
    }
    assert_eq!(problems(|s| place(s, ["x", "y", "z"])), []);
    assert_finding(|s| place(s, ["x", "x", "z"]), Warning, "no zone is set for a, b, c");
}

#[test]
fn clock_skew_excludes_network_delay() {
    assert_finding(|s| s.peers[1].clock_offset_ms = Some(2_000), Warning, "b is 2 s ahead");
    assert_finding(|s| s.peers[1].clock_offset_ms = Some(-60_000), Failure, "60 s ahead of b");
    let slow_link =
        problems(|s| (s.peers[1].clock_offset_ms, s.peers[1].rtt_ms) = (Some(2_000), Some(900)));
    assert!(slow_link.is_empty());
}

#[test]
fn distant_peers_need_the_wan_preset() {
    use protocol_base::timeouts::TimeoutPreset::Wan;
    fn measure(status: &mut Status, from_b_ms: f64, from_a_ms: f64) {
        for (from, to, rtt_ms) in [(1, "id-a", from_b_ms), (0, "id-b", from_a_ms)] {
            let link =
                Link { peer_id: to.into(), relayed: false, relay: None, rtt_ms: Some(rtt_ms) };
            status.peers[from].stats.as_mut().unwrap().links = vec![link];
        }
    }
    assert_finding(|s| measure(s, 130.0, 120.0), Warning, "the slowest round trip is 120 ms");
    assert!(problems(|s| measure(s, 900.0, 2.0)).is_empty());
    let on_wan = problems(|s| {
        measure(s, 300.0, 300.0);
        s.timeouts = Wan;
    });
    assert!(on_wan.is_empty());
}

#[test]
fn each_of_several_disks_is_checked() {
    fn second_disk(status: &mut Status, state: DiskState) {
        let disk = |path: &str, state| {
            let mut disk = DiskStatus::default();
            (disk.path, disk.state, disk.error) = (path.into(), state, Some("I/O error".into()));
            (disk.id, disk.errors) = (Some(path.into()), Some(DiskErrors::default()));
            disk
        };
        stats(status).disks = vec![disk("/one", DiskState::Online), disk("/two", state)];
    }
    assert!(problems(|s| second_disk(s, DiskState::Draining)).is_empty());
    assert_finding(
        |s| second_disk(s, DiskState::Failed),
        Failure,
        "/two on b is failed: I/O error",
    );
    assert_finding(|s| second_disk(s, DiskState::Missing), Failure, "/two on b is missing");
    assert_finding(|s| second_disk(s, DiskState::Full), Warning, "/two on b is full");
    assert_finding(|s| second_disk(s, DiskState::Drained), Warning, "/two on b is drained");
    assert_finding(|s| second_disk(s, DiskState::Unknown), Unknown, "/two on b did not report");
}

#[test]
fn disk_space_and_file_limits() {
    assert_finding(|s| stats(s).disk_free_bytes = Some(15), Warning, "b is 85% full");
    assert_finding(|s| s.peers[1].peer.used = 95, Failure, "b uses 95%");
    assert_finding(|s| stats(s).max_open_files = Some(1024), Warning, "limited to 1024");
    assert_finding(|s| stats(s).open_files = Some(4000), Failure, "uses 4000");
    assert_finding(|s| s.peers[1].stats = None, Unknown, "no data for b");
}

#[test]
fn usable_space() {
    /// Sets each peer's capacity and used space, in MiB.
    fn resize(status: &mut Status, sizes: [(u64, u64); 3]) {
        for (member, (capacity, used)) in status.peers.iter_mut().zip(sizes) {
            (member.peer.capacity, member.peer.used) = (capacity << 20, used << 20);
        }
        status.capacity =
            Capacity::assess(&Default::default(), &status.peers, ReplicaCount::new(3).unwrap());
    }
    assert!(problems(|s| resize(s, [(200, 10), (100, 10), (100, 10)])).is_empty());
    assert_finding(|s| resize(s, [(4000, 0), (100, 0), (30, 0)]), Warning, "limited by c");
    let with_silent_peer = problems(|s| {
        s.peers[0].stats = None;
        resize(s, [(4000, 0), (100, 0), (100, 0)]);
    });
    assert!(!with_silent_peer.iter().any(|one| one.message.contains("cannot be used")));
    assert_finding(|s| resize(s, [(100, 90); 3]), Warning, "Usable space");
    assert_finding(|s| resize(s, [(4000, 50), (100, 50), (30, 30)]), Warning, "fewer replicas");
    assert_finding(
        |s| resize(s, [(4000, 99), (100, 99), (30, 30)]),
        Failure,
        "on b and c, so uploads fail",
    );
}

#[test]
fn reports_an_unset_clock_instead_of_lost_voters() {
    let defect = |s: &mut Status| (s.time_ms, s.health.quorum) = (60_000, false);
    assert_finding(defect, Failure, "clock is unset");
    assert!(!format!("{:?}", problems(defect)).contains("recover"));
}

#[test]
fn mixed_versions() {
    assert_finding(|s| stats(s).version = "99".into(), Warning, "99 on b");
    assert_finding(|s| s.peers[1].stats = None, Warning, "an older version on b");
}

#[test]
fn each_link_is_listed_once_with_relayed_links_first() {
    let link = |to: &str, relay: Option<&str>, rtt_ms| Link {
        peer_id: to.into(),
        relayed: relay.is_some(),
        relay: relay.map(Into::into),
        rtt_ms: Some(rtt_ms),
    };
    let member = |name: &str, links| PeerStatus {
        peer: Peer { peer_id: name.to_uppercase(), name: name.into(), ..Peer::default() },
        stats: Some(PeerStats { links, ..PeerStats::default() }),
        ..PeerStatus::default()
    };
    let peers = vec![
        member("a", vec![link("B", None, 80.0)]),
        member("b", vec![link("A", None, 81.0), link("C", Some("A"), 40.0)]),
        member("c", Vec::new()),
    ];
    let findings = results("links", Status { peers, ..Status::default() });
    let messages: Vec<_> = findings.iter().map(|finding| finding.message.as_str()).collect();
    assert_eq!(messages, ["b to c: relayed by a, 40.0 ms", "a to b: direct, 80.0 ms"]);
}

#[test]
fn certificates_warn_when_overdue_and_fail_when_expired() {
    for (kind, count) in [("root", 1), ("acme", 1), ("peer", 2), ("file", 2)] {
        let certificate = CertificateStatus {
            kind: kind.into(),
            overdue_ms: 10,
            expires_ms: 20,
            ..CertificateStatus::default()
        };
        let mut details = PeerDetails::default();
        details.certificates.push(certificate);
        let mut status = two_peers_with(&details);
        for (now, expected) in
            [(9, vec![Severity::Ok]), (10, vec![Warning; count]), (20, vec![Failure; count])]
        {
            status.time_ms = now;
            let found: Vec<_> =
                results("certificates", status.clone()).iter().map(|it| it.severity).collect();
            assert_eq!(found, expected, "{kind} at {now}");
        }
    }
}

#[test]
fn a_missing_thumbnail_program_is_reported_once_and_is_no_fault() {
    let mut details = PeerDetails::default();
    details.thumbnail_problems.push("videos need ffmpeg".into());
    let findings = results("thumbnails", two_peers_with(&details));
    assert_eq!(findings.len(), 1);
    assert_eq!(findings[0].message, "optional, missing on a, b: videos need ffmpeg");
    assert_eq!(findings[0].severity, Severity::Ok);
}

#[test]
fn a_broken_program_is_a_warning_with_a_remedy() {
    let mut details = PeerDetails::default();
    details.broken_programs.insert("ffmpeg".into(), "reinstall it".into());
    let finding = &results("programs", two_peers_with(&details))[0];
    assert_eq!(finding.severity, Warning);
    assert_eq!(finding.remedy.as_deref(), Some("On a, reinstall it. No restart is needed."));

    details.broken_programs = [("the sandbox".into(), "allow it".into())].into();
    let finding = &results("programs", two_peers_with(&details))[0];
    assert_eq!(finding.remedy.as_deref(), Some("On a, allow it. Then restart shoald."));
}

fn two_peers_with(details: &PeerDetails) -> Status {
    let mut status = Status::default();
    for id in ["a", "b"] {
        let peer = Peer { peer_id: id.into(), ..Peer::default() };
        status.peers.push(PeerStatus { peer, ..PeerStatus::default() });
        status.peer_details.insert(id.into(), details.clone());
    }
    status
}

#[test]
fn one_bad_block_is_only_a_note() {
    let mut status = healthy();
    let errors = Some(DiskErrors { corrupt_blocks: 1, ..DiskErrors::default() });
    stats(&mut status).disks.push(DiskStatus { errors, ..DiskStatus::default() });
    let [note] = &results("disk-errors", status)[..] else { panic!("expected one result") };
    assert_eq!(note.severity, Severity::Ok);
    assert!(note.message.contains("on b has had 1 corrupt block,"), "{}", note.message);
}

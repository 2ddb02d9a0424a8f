//! Tests that each disk is judged by itself, and that one cause gives one finding.

use protocol_base::topology::ReplicaCount;
use protocol_blocks::transfer::Margin;

use super::tests::healthy;
use super::{Facts, Finding, FullDisks, assess, lacks_space};
use crate::{
    Capacity, CopyCount, DiskErrors, DiskState, DiskStatus, HealthState, SafetyFacts, Status,
    Weakness,
};

pub(super) const MIB: u64 = 1 << 20;
pub(super) const GIB: u64 = 1 << 30;

/// Returns a disk of 4 GiB.
fn disk(path: &str, device: u64, free_bytes: u64) -> DiskStatus {
    DiskStatus {
        path: path.into(),
        state: DiskState::Online,
        free_bytes: Some(free_bytes),
        total_bytes: Some(4 * GIB),
        errors: Some(DiskErrors::default()),
        device: Some(device),
        ..DiskStatus::default()
    }
}

/// Gives a peer a data directory on device 0.
pub(super) fn data_dir(status: &mut Status, peer: usize, free_bytes: u64) -> &mut DiskStatus {
    let details = status.peer_details.entry(status.peers[peer].peer.peer_id.clone()).or_default();
    details.data_dir.insert(disk("/var/lib/shoal", 0, free_bytes))
}

/// Adds a blocks disk on a device of its own.
pub(super) fn blocks_disk<'a>(
    status: &'a mut Status,
    peer: usize,
    path: &str,
    free_bytes: u64,
) -> &'a mut DiskStatus {
    let disks = &mut status.peers[peer].stats.as_mut().unwrap().disks;
    let device = disks.len() as u64 + 1;
    disks.push(DiskStatus { id: Some(path.into()), ..disk(path, device, free_bytes) });
    disks.last_mut().unwrap()
}

/// Assesses a cluster of `size` machines after a change.
fn assessed(size: u8, change: impl FnOnce(&mut Status)) -> Status {
    let mut status = healthy();
    status.peers.truncate(size.into());
    status.peers.iter_mut().for_each(|member| member.peer.capacity = 100 * GIB);
    if size < 3 {
        (status.health.voters, status.health.voters_online) = (1, 1);
        status.peers.iter_mut().skip(1).for_each(|member| member.peer.raft = "learner".into());
    }
    change(&mut status);
    let copies = ReplicaCount::new(size).unwrap();
    status.capacity = Capacity::assess(&Default::default(), &status.peers, copies);
    let margin = Margin::new(u64::from(size) - 1, 0);
    let counted = Some(CopyCount { margin, target: margin, ..CopyCount::default() });
    let safety = SafetyFacts { is_verified: true, counted, ..SafetyFacts::new(copies) };
    assess(&mut status, &Facts { safety: Some(safety), ..Facts::default() });
    status
}

fn checks(status: &Status) -> Vec<&str> {
    status.findings.iter().flatten().map(|finding| finding.check.as_str()).collect()
}

fn worst(status: &Status) -> &Finding {
    &status.findings.as_ref().unwrap()[0]
}

fn verdict(status: &Status) -> &str {
    &status.safety.as_ref().unwrap().summary
}

/// Makes the first peer refuse blocks, of which it holds `used_bytes`.
fn refuse_blocks(status: &mut Status, used_bytes: u64) {
    let stats = status.peers[0].stats.as_mut().unwrap();
    (stats.store_free_bytes, stats.store_used_bytes) = (Some(0), Some(used_bytes));
}

fn full_disks(status: &Status) -> FullDisks {
    let stats = status.peers[0].stats.as_ref().unwrap();
    FullDisks::of("a", stats, status.peer_details.get("id-a")).unwrap()
}

#[test]
fn a_system_disk_is_short_from_85_percent_with_under_5_gib_free() {
    for (free, total, is_short) in
        [(16, 100, false), (5, 100, false), (4, 100, true), (3, 20, true), (4, 20, false)]
    {
        let status = assessed(3, |s| data_dir(s, 0, free * GIB).total_bytes = Some(total * GIB));
        assert_eq!(checks(&status), ["disk-space"][..usize::from(is_short)], "{free} of {total}");
        assert!(!lacks_space(&status));
    }
}

#[test]
fn a_large_disk_that_other_programs_fill_is_short_only_under_5_gib_free() {
    for (own, free, is_short) in [(1, 28, false), (1, 4, true), (200, 28, true)] {
        let status = assessed(3, |s| {
            blocks_disk(s, 0, "/hdd", free * GIB).total_bytes = Some(250 * GIB);
            s.peers[0].stats.as_mut().unwrap().store_used_bytes = Some(own * GIB);
        });
        assert_eq!(checks(&status).contains(&"disk-space"), is_short, "{own} and {free}");
    }
}

#[test]
fn a_full_system_disk_is_named_once_and_the_trash_is_not_advised() {
    for (size, expected) in [(1, &["disk-space", "copies"][..]), (3, &["disk-space"])] {
        let status = assessed(size, |s| {
            blocks_disk(s, 0, "/hdd", 2 * GIB);
            data_dir(s, 0, 25 * MIB).state = DiskState::Full;
            refuse_blocks(s, 2 * GIB);
        });
        assert_eq!(checks(&status), expected);
        assert!(verdict(&status).ends_with("the system disk of a is full, so free space on it."));
        assert!(!format!("{:?}", status.findings).contains("trash") && !lacks_space(&status));
        assert_eq!(full_disks(&status).sentence(), "The system disk of a is full (25.0 MiB free).");
    }
}

#[test]
fn deletion_is_advised_only_for_a_disk_that_the_cluster_fills() {
    for (used_bytes, helps, expected) in
        [(3 * GIB, true, &["capacity", "disk-space"][..]), (10 * MIB, false, &["disk-space"])]
    {
        let mut status = assessed(3, |s| {
            blocks_disk(s, 0, "/hdd", 25 * MIB).state = DiskState::Full;
            // The data directory shares that file system.
            let shared = data_dir(s, 0, 25 * MIB);
            (shared.state, shared.device) = (DiskState::Full, Some(1));
            refuse_blocks(s, used_bytes);
        });
        status.findings.as_mut().unwrap().sort_by(|a, b| a.check.cmp(&b.check));
        assert_eq!(checks(&status), expected);
        assert_eq!((lacks_space(&status), full_disks(&status).deletion_helps), (helps, helps));
        assert_eq!(full_disks(&status).description, "/hdd on a is full (25.0 MiB free)");
    }
}

#[test]
fn the_remedy_for_corrupt_metadata_fits_the_cluster() {
    for (size, has_disk, command) in [
        (
            3,
            false,
            "Run `shoal cluster invite` on another machine. Stop a, and start it once with `shoald --rejoin",
        ),
        (2, false, "Stop every machine. On b, run `shoald recover`"),
        (1, true, "Stop a and run `shoald recover --from /hdd`"),
        (1, false, "Stop a and run `shoald recover --from FILE`"),
    ] {
        let status = assessed(size, |s| {
            data_dir(s, 0, GIB).state = DiskState::Failed;
            if has_disk {
                blocks_disk(s, 0, "/hdd", GIB);
            }
        });
        assert!(
            worst(&status).remedy.as_ref().unwrap().starts_with(command),
            "{:?}",
            worst(&status)
        );
        assert!(verdict(&status).contains("the metadata of a is corrupt"));
        assert_eq!(status.safety.unwrap().state, "at_risk");
        assert_eq!(status.health.state, HealthState::Degraded);
    }
}

#[test]
fn files_in_memory_are_not_safe_and_lead_the_verdict() {
    let status = assessed(3, |s| {
        blocks_disk(s, 0, "/ram", GIB).weakness = Some(Weakness::Memory);
        let shared = data_dir(s, 0, GIB);
        (shared.weakness, shared.device) = (Some(Weakness::Memory), Some(1));
        s.peers[1].clock_offset_ms = Some(60_000);
    });
    assert_eq!(checks(&status), ["clock-skew", "file-systems"]);
    assert!(verdict(&status).contains("a reboot would erase /ram on a"), "{}", verdict(&status));
    assert_eq!(status.safety.unwrap().state, "at_risk");
}

#[test]
fn one_cause_gives_one_finding() {
    assert_eq!(checks(&assessed(1, |_| {})), ["copies"]);
    assert_eq!(checks(&assessed(2, |_| {})), ["two-machines"]);
    assert!(checks(&assessed(3, |_| {})).is_empty());
    let with_offline_machine = assessed(3, |s| {
        let member = &mut s.peers[1];
        (member.reachable, member.stats, member.clock_offset_ms) = (false, None, None);
        (member.peer.state, s.health.voters_online, s.repair.peers_away) = ("dead".into(), 2, 1);
    });
    assert_eq!(checks(&with_offline_machine), ["reachability"]);
    let with_loose_cable = assessed(3, |s| {
        let disk = blocks_disk(s, 0, "/usb", GIB);
        (disk.state, disk.error) = (DiskState::Failed, Some("I/O error".into()));
        disk.errors = Some(DiskErrors { dropouts: 4, ..DiskErrors::default() });
    });
    assert_eq!(checks(&with_loose_cable), ["disks"]);
}

#[test]
fn a_lone_machine_hears_about_its_copies_before_its_certificate() {
    let status = assessed(1, |s| {
        s.peer_details.entry("id-a".into()).or_default().root_exposed_ms = Some(0);
    });
    assert_eq!(checks(&status), ["copies", "certificates"]);
    assert!(verdict(&status).ends_with("add a second machine that has storage."));
}

//! Rollback detection: a peer restored from an old disk backup is refused, and no acknowledged
//! write is lost.

use std::sync::Arc;
use std::time::Duration;

use protocol_base::fault_injection::{Bug, inject};
use testnet_sim::consensus::clients::{read, write};
use testnet_sim::consensus::group::{Group, Host};
use testnet_sim::consensus::history::History;
use testnet_sim::consensus::plan::Plan;
use testnet_sim::properties::{Property, Violation};
use testnet_sim::{CrashKind, LinkProfile, World};

const TIMEOUT: Duration = Duration::from_secs(20);
/// The values to write. Each is written once.
const VALUES: std::ops::Range<u64> = 7_000..7_020;

/// Founds a cluster without faults. Returns its hosts with the leader first.
async fn form_healthy(world: &World, peers: usize) -> (Group, Vec<Arc<Host>>) {
    let drawn = Plan::draw(&mut world.prng(), Some(peers));
    let plan = Plan { isolates_new_leaders: false, churn: false, ..drawn };
    let group = Group::new(world, &History::new(world), plan);
    group.form().await;
    // Let every follower catch up.
    world.clock().sleep(Duration::from_secs(5)).await;
    let leader = group.leader().expect("there is a leader");
    let followers = group.hosts().into_iter().filter(|host| host.number != leader.number);
    let hosts = std::iter::once(Arc::clone(&leader)).chain(followers).collect();
    (group, hosts)
}

/// Returns whether the only violation is one peer's refusal to run after a rollback.
fn is_refusal(violations: &[Violation]) -> bool {
    let is_rollback_error = |violation: &Violation| {
        violation.property == Property::Heals && violation.detail.contains("older copy")
    };
    violations.len() == 1 && violations.iter().all(is_rollback_error)
}

/// Whether the peer is stopped or running when its disk is backed up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BackupMode {
    Stopped,
    Running,
}

async fn restore_old_backup(world: World, mode: BackupMode) {
    let (group, hosts) = form_healthy(&world, 3).await;
    let (leader, restored) = (&hosts[0], &hosts[1]);
    if mode == BackupMode::Stopped {
        restored.crash(CrashKind::Process);
    }
    let backup = restored.machine.device().backup_metadata();
    group.boot(restored);
    // Long enough for several incarnation markers.
    world.clock().sleep(Duration::from_secs(7)).await;
    for value in VALUES {
        assert!(write(&group, leader, value, TIMEOUT).await, "{mode:?}");
    }
    world.clock().sleep(Duration::from_secs(1)).await;
    restored.crash(CrashKind::Process);
    let device = restored.machine.device();
    assert_ne!(
        device.backup_metadata().vote_and_log(),
        backup.vote_and_log(),
        "the vote and log did not change after the backup"
    );
    assert!(group.history.violations().is_empty(), "{:?}", group.history.violations());

    // The other peers' record of the markers survives a power cut.
    for other in [&hosts[0], &hosts[2]] {
        other.crash(CrashKind::Power);
        group.boot(other);
    }
    // Restore once, then check that every restart is refused.
    device.restore_metadata(&backup);
    for start in 1..=3 {
        group.boot(restored);
        world.clock().sleep(Duration::from_secs(3)).await;
        assert!(restored.is_down(), "{mode:?}: the restored peer is running after start {start}");
        let violations = group.history.violations();
        assert_eq!(violations.len(), start, "{mode:?}: {violations:?}");
        assert!(is_refusal(&violations[start - 1..]), "{mode:?}: {violations:?}");
        assert_eq!(device.backup_metadata().vote_and_log(), backup.vote_and_log(), "{mode:?}");
    }
    assert!(write(&group, leader, VALUES.end, TIMEOUT).await, "the remaining peers cannot write");
    assert!(read(&group, leader).await);
}

#[test]
#[ignore = "long"]
fn rolled_back_peer_neither_votes_nor_acknowledges() {
    for mode in [BackupMode::Stopped, BackupMode::Running] {
        for seed in crate::seeds(5) {
            testnet_sim::run(seed, false, async |world| restore_old_backup(world, mode).await)
                .unwrap();
        }
    }
}

/// A backup from before the join lists no peers to check with, so the restored peer checks with the
/// peer that contacts it.
async fn restore_pre_join_backup(world: World) {
    let (group, hosts) = form_healthy(&world, 3).await;
    let new = group.add();
    group.boot(&new);
    assert!(group.wait_started(&new).await.is_some());
    new.crash(CrashKind::Process);
    let device = new.machine.device();
    let backup = device.backup_metadata();
    group.boot(&new);
    group.join(&new).await;
    world.clock().sleep(Duration::from_secs(5)).await;
    assert!(write(&group, &hosts[0], VALUES.start, TIMEOUT).await);
    assert!(read(&group, &new).await);
    assert!(group.history.violations().is_empty(), "{:?}", group.history.violations());

    new.crash(CrashKind::Process);
    device.restore_metadata(&backup);
    group.boot(&new);
    world.clock().sleep(Duration::from_secs(3)).await;
    let violations = group.history.violations();
    assert!(new.is_down() && is_refusal(&violations), "{violations:?}");
    assert_eq!(device.backup_metadata().vote_and_log(), []);
}

#[test]
fn peer_rolled_back_to_before_its_join_accepts_no_entries() {
    for seed in crate::seeds(3) {
        testnet_sim::run(seed, false, async |world| restore_pre_join_backup(world).await).unwrap();
    }
}

/// Three of five voters commit a write. One of the three then crashes, and another is rolled back.
/// The third has the only live copy of the write, and must keep the rolled-back peer from voting.
async fn roll_back_quorum_member(world: World, bug: Option<Bug>) -> Vec<Violation> {
    let _bugs = inject(bug);
    let (group, hosts) = form_healthy(&world, 5).await;
    let [leader, restored, witness, isolated @ ..] = hosts.as_slice() else { panic!("five peers") };
    let network = world.network();
    let set_cut = |one: &Arc<Host>, other: &Arc<Host>, is_cut: bool| {
        let (one, other) = (one.machine.peer(), other.machine.peer());
        for (from, to) in [(one, other), (other, one)] {
            if is_cut { network.cut(&world, from, to) } else { network.restore(&world, from, to) }
        }
    };
    restored.crash(CrashKind::Process);
    let backup = restored.machine.device().backup_metadata();
    for one in isolated {
        [leader, restored, witness].iter().for_each(|other| set_cut(one, other, true));
    }
    group.boot(restored);
    assert!(write(&group, leader, VALUES.start, TIMEOUT).await, "a quorum of three cannot write");
    leader.crash(CrashKind::Process);
    restored.crash(CrashKind::Process);
    restored.machine.device().restore_metadata(&backup);
    isolated.iter().for_each(|one| set_cut(one, restored, false));
    // The peer that can detect the rollback responds more slowly than the candidates.
    let delay = Duration::from_millis(60);
    let slow = LinkProfile { delay: (delay, delay), ..LinkProfile::default() };
    let link = (restored.machine.peer(), witness.machine.peer());
    network.set_profile(link.0, link.1, slow);
    network.set_profile(link.1, link.0, slow);
    group.boot(restored);
    world.clock().sleep(Duration::from_secs(10)).await;
    let _unavailable = write(&group, &isolated[0], VALUES.start + 1, TIMEOUT).await;

    network.clear_faults(&world);
    group.boot(leader);
    world.clock().sleep(Duration::from_secs(10)).await;
    assert!(
        write(&group, &isolated[0], VALUES.start + 2, TIMEOUT).await,
        "the cluster did not recover"
    );
    for host in [witness, leader, &isolated[0], &isolated[1]] {
        read(&group, host).await;
    }
    group.history.violations()
}

#[test]
#[ignore = "long"]
fn rollback_loses_no_acknowledged_write() {
    for seed in crate::seeds(5) {
        let found =
            testnet_sim::run(seed, false, async |world| roll_back_quorum_member(world, None).await)
                .unwrap();
        assert!(is_refusal(&found), "seed {seed}: {found:?}");
    }
    // Without rollback detection, the write is lost.
    let found = testnet_sim::run(1, false, async |world| {
        roll_back_quorum_member(world, Some(Bug::RollbackUndetected)).await
    })
    .unwrap();
    let is_lost = found
        .iter()
        .any(|violation| [Property::Agreed, Property::Named].contains(&violation.property));
    assert!(is_lost, "{found:?}");
}

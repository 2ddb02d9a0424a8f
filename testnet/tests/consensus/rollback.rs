//! Rollback detection: a peer restored from an old disk backup is refused, and no acknowledged
//! write is lost.

use std::sync::Arc;
use std::time::Duration;

use protocol::fault_injection::inject;
use shoal_testnet::sim::agreement::Plant;
use shoal_testnet::sim::agreement::clients::{read, write};
use shoal_testnet::sim::agreement::group::{Group, Host};
use shoal_testnet::sim::agreement::history::History;
use shoal_testnet::sim::agreement::plan::Plan;
use shoal_testnet::sim::properties::{Property, Violation};
use shoal_testnet::sim::{self, LinkHabits, Loss, World};

const PATIENCE: Duration = Duration::from_secs(20);
/// The values to write. Each is written once.
const VALUES: std::ops::Range<u64> = 7_000..7_020;

/// Founds a cluster without faults. Returns its hosts with the leader first.
async fn calm(world: &World, peers: usize, plant: Option<Plant>) -> (Group, Vec<Arc<Host>>) {
    let drawn = Plan::draw(&mut world.prng(), Some(peers));
    let plan = Plan { ambushes: false, churn: false, ..drawn };
    let group = Group::new(world, &History::new(world), plan, plant);
    group.found().await;
    // Let every follower catch up.
    world.clock().sleep(Duration::from_secs(5)).await;
    let leader = group.leader().expect("somebody leads");
    let followers = group.hosts().into_iter().filter(|host| host.number != leader.number);
    let hosts = std::iter::once(Arc::clone(&leader)).chain(followers).collect();
    (group, hosts)
}

/// Returns whether the only violation is one peer's refusal to run after a rollback.
fn is_refusal(violations: &[Violation]) -> bool {
    let is_told = |violation: &Violation| {
        violation.property == Property::Heals && violation.detail.contains("older copy")
    };
    violations.len() == 1 && violations.iter().all(is_told)
}

/// Whether the peer is stopped or running when its disk is backed up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Copied {
    WhileItStands,
    WhileItRuns,
}

async fn put_back(world: World, copied: Copied) {
    let (group, hosts) = calm(&world, 3, None).await;
    let (leader, restored) = (&hosts[0], &hosts[1]);
    if copied == Copied::WhileItStands {
        restored.end(Loss::Process);
    }
    let copy = restored.machine.device().copy_agreement();
    group.boot(restored);
    // Long enough for several incarnation markers.
    world.clock().sleep(Duration::from_secs(7)).await;
    for value in VALUES {
        assert!(write(&group, leader, value, PATIENCE).await, "{copied:?}");
    }
    world.clock().sleep(Duration::from_secs(1)).await;
    restored.end(Loss::Process);
    let device = restored.machine.device();
    assert_ne!(device.copy_agreement().promises(), copy.promises(), "it promised nothing");
    assert!(group.history.violations().is_empty(), "{:?}", group.history.violations());

    // The other peers' record of the markers survives a power cut.
    for other in [&hosts[0], &hosts[2]] {
        other.end(Loss::Power);
        group.boot(other);
    }
    // Restore once, then check that every restart is refused.
    device.restore_agreement(&copy);
    for start in 1..=3 {
        group.boot(restored);
        world.clock().sleep(Duration::from_secs(3)).await;
        assert!(restored.is_down(), "{copied:?}: it runs, at start {start}");
        let violations = group.history.violations();
        assert_eq!(violations.len(), start, "{copied:?}: {violations:?}");
        assert!(is_refusal(&violations[start - 1..]), "{copied:?}: {violations:?}");
        assert_eq!(device.copy_agreement().promises(), copy.promises(), "{copied:?}");
    }
    assert!(write(&group, leader, VALUES.end, PATIENCE).await, "the others do not go on");
    assert!(read(&group, leader).await);
}

#[test]
fn a_disk_that_was_put_back_neither_votes_nor_acknowledges() {
    for copied in [Copied::WhileItStands, Copied::WhileItRuns] {
        for seed in 1..=5 {
            sim::run(seed, false, async |world| put_back(world, copied).await).unwrap();
        }
    }
}

/// A backup from before the join lists no peers to check with, so the restored peer checks with the
/// peer that contacts it.
async fn put_back_to_the_beginning(world: World) {
    let (group, hosts) = calm(&world, 3, None).await;
    let new = group.add();
    group.boot(&new);
    assert!(group.started(&new).await.is_some());
    new.end(Loss::Process);
    let device = new.machine.device();
    let copy = device.copy_agreement();
    group.boot(&new);
    group.join(&new).await;
    world.clock().sleep(Duration::from_secs(5)).await;
    assert!(write(&group, &hosts[0], VALUES.start, PATIENCE).await);
    assert!(read(&group, &new).await);
    assert!(group.history.violations().is_empty(), "{:?}", group.history.violations());

    new.end(Loss::Process);
    device.restore_agreement(&copy);
    group.boot(&new);
    world.clock().sleep(Duration::from_secs(3)).await;
    let violations = group.history.violations();
    assert!(new.is_down() && is_refusal(&violations), "{violations:?}");
    assert_eq!(device.copy_agreement().promises(), []);
}

#[test]
fn a_disk_that_was_put_back_to_before_it_joined_takes_no_entries() {
    for seed in 1..=3 {
        sim::run(seed, false, async |world| put_back_to_the_beginning(world).await).unwrap();
    }
}

/// Three of five voters commit a write. One of the three then crashes, and another is rolled back.
/// The third has the only live copy of the write, and must keep the rolled-back peer from voting.
async fn forgotten(world: World, plant: Option<Plant>) -> Vec<Violation> {
    let _bugs = inject(plant.map(Plant::bug));
    let (group, hosts) = calm(&world, 5, plant).await;
    let [leader, restored, knowing, away @ ..] = hosts.as_slice() else { panic!("five peers") };
    let network = world.network();
    let part = |one: &Arc<Host>, other: &Arc<Host>, is_cut: bool| {
        let (one, other) = (one.machine.peer(), other.machine.peer());
        for (from, to) in [(one, other), (other, one)] {
            if is_cut { network.cut(&world, from, to) } else { network.mend(&world, from, to) }
        }
    };
    restored.end(Loss::Process);
    let copy = restored.machine.device().copy_agreement();
    for one in away {
        [leader, restored, knowing].iter().for_each(|other| part(one, other, true));
    }
    group.boot(restored);
    assert!(write(&group, leader, VALUES.start, PATIENCE).await, "three of five do not write");
    leader.end(Loss::Process);
    restored.end(Loss::Process);
    restored.machine.device().restore_agreement(&copy);
    away.iter().for_each(|one| part(one, restored, false));
    // The peer that can detect the rollback responds more slowly than the candidates.
    let delay = Duration::from_millis(60);
    let slow = LinkHabits { delay: (delay, delay), ..LinkHabits::default() };
    let far = (restored.machine.peer(), knowing.machine.peer());
    network.set_habits(far.0, far.1, slow);
    network.set_habits(far.1, far.0, slow);
    group.boot(restored);
    world.clock().sleep(Duration::from_secs(10)).await;
    let _unavailable = write(&group, &away[0], VALUES.start + 1, PATIENCE).await;

    network.calm(&world);
    group.boot(leader);
    world.clock().sleep(Duration::from_secs(10)).await;
    assert!(write(&group, &away[0], VALUES.start + 2, PATIENCE).await, "it does not heal");
    for host in [knowing, leader, &away[0], &away[1]] {
        read(&group, host).await;
    }
    group.history.violations()
}

#[test]
fn what_a_disk_forgot_that_was_put_back_is_not_lost() {
    for seed in 1..=5 {
        let found = sim::run(seed, false, async |world| forgotten(world, None).await).unwrap();
        assert!(is_refusal(&found), "seed {seed}: {found:?}");
    }
    // Without rollback detection, the write is lost.
    let plant = Plant::ReusedId;
    let found = sim::run(1, false, async |world| forgotten(world, Some(plant)).await).unwrap();
    let is_lost = found.iter().any(|violation| plant.breaks().contains(&violation.property));
    assert!(is_lost, "{found:?}");
}

//! Catalog exchange between clusters: the seeded `catalogs` scenario, leader changes, clock errors
//! and missed gossip.

use std::sync::Arc;
use std::time::Duration;

use protocol_federation::catalog::{ClusterStatus, Reachability};
use testnet_sim::scenario::catalogs::clients::{OBJECTS, set_public};
use testnet_sim::scenario::catalogs::{Options, form_clusters, run};
use testnet_sim::scenario::host::Host;
use testnet_sim::{CrashKind, World};

#[test]
#[ignore = "long"]
fn catalogs_converge_under_faults() {
    // `testnet/test --full` also runs the seeds before this one.
    let outcome = run(3, &Options::default()).unwrap();
    assert_eq!(outcome.violations, [], "{outcome:?}");
    assert!(outcome.changes > 10 && outcome.faults > 5, "{outcome:?}");
}

#[test]
#[ignore = "long"]
fn catalogs_spread_through_holders_that_lie_while_their_origin_is_off() {
    let outcome = run(6, &Options::default()).unwrap();
    assert_eq!(outcome.violations, [], "{outcome:?}");
}

#[test]
#[ignore = "long"]
fn mirrors_converge_beside_others_that_lie_stall_and_leave() {
    let outcome = run(4, &Options::default()).unwrap();
    assert_eq!(outcome.violations, [], "{outcome:?}");
}

/// Returns the status of the only remote cluster, as this peer sees it.
fn remote_status(at: &Host) -> Option<ClusterStatus> {
    at.node().unwrap().catalogs().known().first().cloned()
}

/// Returns the peer that leads a cluster.
fn leader(hosts: &[Arc<Host>]) -> Arc<Host> {
    let is_leader =
        |host: &&Arc<Host>| host.node().is_some_and(|node| node.meta().status().is_leader);
    hosts.iter().find(is_leader).expect("the cluster has a leader").clone()
}

/// A committed change is announced even if the leader crashes before announcing it.
async fn announce_after_failover(world: World) {
    let clusters = form_clusters(&world, &mut world.prng(), &[3, 1]).await;
    let [hosts, others] = [0, 1].map(|cluster: usize| clusters[cluster].hosts());
    world.clock().sleep(Duration::from_secs(40)).await;
    assert_eq!(remote_status(&others[0]).map(|known| known.entries), Some(OBJECTS));
    let first = leader(&hosts);
    assert!(set_public(&first, 3, false).await);
    first.crash(CrashKind::Power);
    // The next periodic announcement would take 30 seconds.
    world.clock().sleep(Duration::from_secs(15)).await;
    assert_eq!(remote_status(&others[0]).map(|known| known.entries), Some(OBJECTS - 1));
}

#[test]
#[ignore = "long"]
fn new_leader_announces_unannounced_changes() {
    // A periodic poll could also deliver the change, but not in every seed.
    (1..=8).for_each(|seed| testnet_sim::run(seed, false, announce_after_failover).unwrap());
}

async fn crash_remote_cluster(world: World) {
    let clusters = form_clusters(&world, &mut world.prng(), &[1, 1]).await;
    let [local, remote] = [0, 1].map(|cluster: usize| clusters[cluster].hosts()[0].clone());
    world.clock().sleep(Duration::from_secs(40)).await;
    assert_eq!(remote_status(&local).map(|known| known.reach), Some(Reachability::Reached));
    remote.crash(CrashKind::Power);
    world.clock().sleep(Duration::from_secs(150)).await;
    assert_eq!(remote_status(&local).map(|known| known.reach), Some(Reachability::Unreached));
}

#[test]
fn only_remote_cluster_is_marked_unreachable() {
    testnet_sim::run(7, false, crash_remote_cluster).unwrap();
}

/// Heads are ordered by the signer's wall clock.
async fn fail_over_from_fast_clock(world: World) {
    let clusters = form_clusters(&world, &mut world.prng(), &[3, 1]).await;
    let [hosts, others] = [0, 1].map(|cluster: usize| clusters[cluster].hosts());
    let first = leader(&hosts);
    first.machine.jump_clock(300_000);
    world.clock().sleep(Duration::from_secs(70)).await;
    first.crash(CrashKind::Power);
    world.clock().sleep(Duration::from_secs(150)).await;
    assert_eq!(remote_status(&others[0]).map(|known| known.reach), Some(Reachability::Reached));
}

#[test]
#[ignore = "long"]
fn cluster_stays_reachable_after_a_leader_with_a_fast_clock() {
    testnet_sim::run(4, false, fail_over_from_fast_clock).unwrap();
}

/// Peers reject a head dated an hour ahead, and accept the cluster's heads again once its clock is
/// corrected.
async fn correct_future_clock(world: World) {
    let clusters = form_clusters(&world, &mut world.prng(), &[1, 1]).await;
    let [own, other] = [0, 1].map(|cluster: usize| clusters[cluster].hosts()[0].clone());
    own.machine.jump_clock(3_600_000);
    world.clock().sleep(Duration::from_secs(40)).await;
    own.machine.jump_clock(-3_600_000);
    world.clock().sleep(Duration::from_secs(150)).await;
    assert_eq!(remote_status(&other).map(|known| known.reach), Some(Reachability::Reached));
}

#[test]
#[ignore = "long"]
fn heads_are_accepted_again_after_a_clock_correction() {
    testnet_sim::run(6, false, correct_future_clock).unwrap();
}

/// Simulated gossip is not forwarded, so news of an unreachable cluster must come from polling
/// other peers.
async fn poll_for_missed_head(world: World) {
    let clusters = form_clusters(&world, &mut world.prng(), &[1, 1, 1]).await;
    let [poller, _, publisher] =
        [0, 1, 2].map(|cluster: usize| clusters[cluster].hosts()[0].clone());
    let id = publisher.node().unwrap().cluster();
    let entries = || {
        let known = poller.node().unwrap().catalogs().known();
        known.iter().find(|known| known.cluster == id).map(|known| known.entries)
    };
    world.clock().sleep(Duration::from_secs(40)).await;
    assert_eq!(entries(), Some(OBJECTS));
    world.network().cut(&world, poller.machine.peer(), publisher.machine.peer());
    assert!(set_public(&publisher, 3, false).await);
    world.clock().sleep(Duration::from_secs(5)).await;
    assert_eq!(entries(), Some(OBJECTS), "the head arrived before the first poll was due");
    // It polls twice a minute, and one of the two other peers has the new head.
    world.clock().sleep(Duration::from_secs(300)).await;
    assert_eq!(entries(), Some(OBJECTS - 1));
}

#[test]
#[ignore = "long"]
fn polling_fetches_heads_that_gossip_missed() {
    testnet_sim::run(2, false, poll_for_missed_head).unwrap();
}

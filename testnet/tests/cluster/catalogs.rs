//! Catalog exchange between clusters: the seeded `catalogs` scenario, leader changes, clock errors
//! and missed gossip.

use std::sync::Arc;
use std::time::Duration;

use protocol::catalog::{Known, Reach};
use shoal_testnet::sim::properties::Property;
use shoal_testnet::sim::scenario::catalogs::people::{OBJECTS, set_public};
use shoal_testnet::sim::scenario::catalogs::{Options, found, run};
use shoal_testnet::sim::scenario::host::Host;
use shoal_testnet::sim::{self, Loss, World};

#[test]
fn catalogs_converge_under_faults() {
    // The `simulation` step of `testnet/test` runs the seeds before this one.
    let outcome = run(3, &Options::default()).unwrap();
    assert_eq!(outcome.violations, [], "{outcome:?}");
    assert!(outcome.changes > 10 && outcome.faults > 5, "{outcome:?}");
}

#[test]
fn a_contact_that_is_behind_and_believed_is_found() {
    let options = Options { believe_lagging: true, ..Options::default() };
    let is_found = |seed: u64| {
        let outcome = run(seed, &options).unwrap();
        outcome.violations.iter().any(|violation| violation.property == Property::Withdrawn)
    };
    // About one seed in 35 detects the bug.
    assert!((1..=200).any(is_found));
}

/// Returns what a peer knows of the only other cluster.
fn known(at: &Host) -> Option<Known> {
    at.node().unwrap().catalogs().known().first().cloned()
}

/// Returns the peer that leads a cluster.
fn leader(hosts: &[Arc<Host>]) -> Arc<Host> {
    let leads = |host: &&Arc<Host>| host.node().is_some_and(|node| node.meta().status().is_leader);
    hosts.iter().find(leads).expect("one leads").clone()
}

/// A committed change is announced even if the leader crashes before announcing it.
async fn told_by_the_next_leader(world: World) {
    let clusters = found(&world, &mut world.prng(), &[3, 1]).await;
    let [hosts, others] = [0, 1].map(|cluster: usize| clusters[cluster].hosts());
    world.clock().sleep(Duration::from_secs(40)).await;
    assert_eq!(known(&others[0]).map(|known| known.entries), Some(OBJECTS));
    let first = leader(&hosts);
    assert!(set_public(&first, 3, false).await);
    first.end(Loss::Power);
    // The next periodic announcement would take 30 seconds.
    world.clock().sleep(Duration::from_secs(15)).await;
    assert_eq!(known(&others[0]).map(|known| known.entries), Some(OBJECTS - 1));
}

#[test]
fn the_next_leader_tells_of_what_the_last_one_did_not() {
    // A periodic poll could also deliver the change, but not in every seed.
    (1..=8).for_each(|seed| sim::run(seed, false, told_by_the_next_leader).unwrap());
}

async fn falls_silent(world: World) {
    let clusters = found(&world, &mut world.prng(), &[1, 1]).await;
    let [here, gone] = [0, 1].map(|cluster: usize| clusters[cluster].hosts()[0].clone());
    world.clock().sleep(Duration::from_secs(40)).await;
    assert_eq!(known(&here).map(|known| known.reach), Some(Reach::Reached));
    gone.end(Loss::Power);
    world.clock().sleep(Duration::from_secs(150)).await;
    assert_eq!(known(&here).map(|known| known.reach), Some(Reach::Unreached));
}

#[test]
fn the_only_other_cluster_is_seen_to_have_gone() {
    sim::run(7, false, falls_silent).unwrap();
}

/// Heads are ordered by the signer's wall clock.
async fn led_by_a_fast_clock(world: World) {
    let clusters = found(&world, &mut world.prng(), &[3, 1]).await;
    let [hosts, others] = [0, 1].map(|cluster: usize| clusters[cluster].hosts());
    let first = leader(&hosts);
    first.machine.jump_clock(300_000);
    world.clock().sleep(Duration::from_secs(70)).await;
    first.end(Loss::Power);
    world.clock().sleep(Duration::from_secs(150)).await;
    assert_eq!(known(&others[0]).map(|known| known.reach), Some(Reach::Reached));
}

#[test]
fn a_cluster_whose_leader_had_a_fast_clock_is_not_taken_for_silent() {
    sim::run(4, false, led_by_a_fast_clock).unwrap();
}

/// Peers reject a head dated an hour ahead, and accept the cluster's heads again once its clock is
/// corrected.
async fn hears_of_a_clock_that_was_put_right(world: World) {
    let clusters = found(&world, &mut world.prng(), &[1, 1]).await;
    let [own, other] = [0, 1].map(|cluster: usize| clusters[cluster].hosts()[0].clone());
    own.machine.jump_clock(3_600_000);
    world.clock().sleep(Duration::from_secs(40)).await;
    own.machine.jump_clock(-3_600_000);
    world.clock().sleep(Duration::from_secs(150)).await;
    assert_eq!(known(&other).map(|known| known.reach), Some(Reach::Reached));
}

#[test]
fn a_clock_that_was_far_ahead_silences_nobody_for_long() {
    sim::run(6, false, hears_of_a_clock_that_was_put_right).unwrap();
}

/// Simulated gossip is not forwarded, so news of an unreachable cluster must come from polling
/// other peers.
async fn hears_by_asking(world: World) {
    let clusters = found(&world, &mut world.prng(), &[1, 1, 1]).await;
    let [asks, _, changes] = [0, 1, 2].map(|cluster: usize| clusters[cluster].hosts()[0].clone());
    let id = changes.node().unwrap().cluster();
    let entries = || {
        let known = asks.node().unwrap().catalogs().known();
        known.iter().find(|known| known.cluster == id).map(|known| known.entries)
    };
    world.clock().sleep(Duration::from_secs(40)).await;
    assert_eq!(entries(), Some(OBJECTS));
    world.network().cut(&world, asks.machine.peer(), changes.machine.peer());
    assert!(set_public(&changes, 3, false).await);
    world.clock().sleep(Duration::from_secs(5)).await;
    assert_eq!(entries(), Some(OBJECTS), "it was asked for too soon to show anything");
    // It polls twice a minute, and one of the two other peers has the new head.
    world.clock().sleep(Duration::from_secs(300)).await;
    assert_eq!(entries(), Some(OBJECTS - 1));
}

#[test]
fn what_gossip_does_not_bring_is_asked_for() {
    sim::run(2, false, hears_by_asking).unwrap();
}

//! Model tests: after crashes, disk loss, corruption and topology changes, repair puts every row on
//! exactly its assigned peers.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use protocol_base::Prng;
use protocol_base::fault_injection::{Bug, inject};
use protocol_base::limits::REPAIR_AWAY;
use protocol_base::placement::{Partition, moved};
use protocol_base::topology::Epoch;

use super::Absence;
use super::model::{World, WorldSettings};
use super::testing::{member, peer, placement};

/// Number of random fault histories.
const SEEDS: u64 = 30;

/// Ticks after the last fault within which repair must converge.
const QUIET_TICKS: u32 = 400;

fn settings(peers: u64) -> WorldSettings {
    WorldSettings { peers, copies: 3, rows: 400 }
}

/// Runs one random fault history and returns the first violation.
fn history(seed: u64, peers: u64, faults: u32, bug: Option<Bug>) -> Result<(), String> {
    let mut prng = Prng::new(seed);
    let rows = 100 + prng.below(300);
    let copies = if prng.chance(1, 4) { 2 } else { 3 };
    let settings = WorldSettings { peers, copies, rows };
    let _bugs = inject(bug);
    let mut world = World::new(prng.fork(), settings);
    for _ in 0..faults {
        world.fault(&mut prng);
        for _ in 0..1 + prng.below(25) {
            world.write(&mut prng);
            world.tick()?;
        }
    }
    world.end_faults();
    world.settle(QUIET_TICKS)
}

fn size(seed: u64) -> u64 {
    4 + seed % 5
}

#[test]
#[ignore = "long"]
fn converges_after_random_faults_without_early_drops() {
    for seed in 0..SEEDS {
        if let Err(violation) = history(seed, size(seed), 8, None) {
            panic!("seed {seed}: {violation}");
        }
    }
}

#[test]
#[ignore = "long"]
fn converges_with_thirty_peers() {
    history(1_000, 30, 5, None).unwrap();
}

#[test]
fn detects_injected_bugs() {
    let _bugs = inject([Bug::Unguarded]);
    for (bug, name) in [(Bug::SkipPartitions, "skips"), (Bug::DropEarly, "drops early")] {
        let finds = |seed: &u64| history(*seed, size(*seed), 8, Some(bug)).is_err();
        assert!((0..SEEDS).any(|seed| finds(&seed)), "{name} was not found");
    }
}

#[test]
fn a_package_refuses_an_early_drop() {
    let _bugs = inject([Bug::GuardsAsPackaged]);
    for seed in 0..3 {
        assert_eq!(history(seed, size(seed), 8, Some(Bug::DropEarly)), Ok(()), "seed {seed}");
    }
}

#[test]
fn equal_inventories_cost_one_small_exchange_per_pair() {
    let mut world = World::new(Prng::new(3), settings(5));
    world.tick().unwrap();
    let sent = world.take_traffic();
    // Each peer sends one request to each of the four others.
    assert_eq!((sent.requests, sent.responses), (20, 20));
    assert!(sent.message_bytes_max <= 64, "{sent:?}");
}

#[test]
fn a_short_absence_moves_nothing() {
    let mut world = World::new(Prng::new(4), settings(6));
    world.take_down(peer(2));
    let ticks = REPAIR_AWAY.as_secs() / World::TICK.as_secs() - 1;
    for _ in 0..ticks {
        world.tick().unwrap();
    }
    world.bring_up(peer(2));
    world.settle(QUIET_TICKS).unwrap();
    assert_eq!(world.take_traffic().copies, 0);
}

#[test]
fn long_absence_copies_each_row_once() {
    let mut world = World::new(Prng::new(5), settings(6));
    let held = world.rows_of(peer(2));
    world.take_down(peer(2));
    for _ in 0..2 * REPAIR_AWAY.as_secs() / World::TICK.as_secs() {
        world.tick().unwrap();
    }
    // Each row that lost a replica got one on a substitute.
    assert_eq!(world.take_traffic().copies, held);
    world.bring_up(peer(2));
    world.settle(QUIET_TICKS).unwrap();
    assert_eq!(world.take_traffic().copies, 0, "the returning peer still has its rows");
}

#[test]
fn refills_an_empty_disk_with_one_copy_per_row() {
    let mut world = World::new(Prng::new(6), settings(5));
    let held = world.rows_of(peer(3));
    world.wipe(peer(3));
    world.settle(QUIET_TICKS).unwrap();
    assert_eq!((world.rows_of(peer(3)), world.take_traffic().copies), (held, held));
}

#[test]
fn join_moves_only_reassigned_rows() {
    let many = WorldSettings { rows: 3_000, ..settings(8) };
    let mut world = World::new(Prng::new(7), many);
    let before = Arc::clone(world.placement());
    world.join(9);
    let after = Arc::clone(world.placement());
    let mut moves: BTreeMap<Partition, u64> = BTreeMap::new();
    moved(&before, &after).moves().for_each(|step| *moves.entry(step.partition).or_default() += 1);
    let rows = world.wanted_rows();
    let least: u64 = rows.map(|row| moves.get(&row.partition()).copied().unwrap_or(0)).sum();
    world.settle(QUIET_TICKS).unwrap();
    let copies = world.take_traffic().copies;
    assert!(least > 500, "{least}");
    // The target is under 1.10 times the minimum. In fact no row is copied twice.
    assert_eq!(copies, least);
    // The former holders dropped their surplus replicas.
    assert_eq!(world.copies_held(), 3 * world.wanted_rows().count() as u64);
}

#[test]
fn leaving_peer_drains_completely() {
    let mut world = World::new(Prng::new(8), settings(5));
    world.leave(peer(1));
    world.settle(QUIET_TICKS).unwrap();
    assert_eq!(world.rows_of(peer(1)), 0);
}

#[test]
fn substitutes_come_from_zones_without_a_replica() {
    let zones = ["a", "b", "c", "a", "b", "c"];
    let peers = (1..).zip(zones).map(|(number, zone)| member(number, zone)).collect();
    let replicas = protocol_base::topology::ReplicaCount::new(3).unwrap();
    let topology = protocol_base::topology::Topology::new(Epoch(1), replicas, peers);
    let placement = Arc::new(protocol_base::placement::Placement::new(&topology));
    let desired = super::testing::desired(&placement, &[(1, Absence::Replaced)]);
    for partition in Partition::all().step_by(97) {
        let mut zones: Vec<_> = desired
            .peers(partition)
            .map(|peer| topology.peer(peer).unwrap().zone.clone())
            .collect();
        assert!(!desired.should_hold(partition, peer(1)));
        zones.sort();
        zones.dedup();
        assert_eq!(zones.len(), 3, "{partition:?}");
    }
}

#[test]
fn briefly_offline_peer_stays_assigned_but_does_not_coordinate() {
    let placement = placement(6, 3);
    let desired = super::testing::desired(&placement, &[(4, Absence::Brief)]);
    for partition in Partition::all().step_by(97) {
        assert!(desired.peers(partition).eq(placement.replica_set(partition)));
        let steward = placement.replica_set(partition).find(|found| *found != peer(4));
        assert_eq!(desired.steward(partition), steward);
    }
    assert!(World::TICK < Duration::from_secs(60));
}

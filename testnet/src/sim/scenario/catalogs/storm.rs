//! Injects faults across several clusters: power cuts, process crashes, whole-cluster outages,
//! partitions and lossy links.
//!
//! Every fault is temporary, and no disk is damaged.

use std::sync::Arc;
use std::time::Duration;

use protocol::{PeerId, Prng};

use super::super::cluster::{Cluster, Host};
use super::super::plan::weather;
use crate::sim::{LinkHabits, Loss, World};

/// Mean pause between two faults, in milliseconds.
const PAUSE_MS: u64 = 2_000;
/// Maximum downtime of a machine.
const DOWN_MS: u64 = 8_000;
/// Maximum downtime of a whole cluster.
const AWAY_MS: u64 = 25_000;
/// Maximum duration of a partition.
const CUT_MS: u64 = 20_000;

/// Injects faults until `until`, in virtual nanoseconds. Returns their number.
pub(super) async fn rage(clusters: &[Arc<Cluster>], mut prng: Prng, until: u64) -> u64 {
    let world = clusters[0].world.clone();
    let mut faults = 0;
    loop {
        world.clock().sleep(Duration::from_millis(prng.below(2 * PAUSE_MS))).await;
        if world.clock().nanos() >= until {
            return faults;
        }
        faults += 1;
        let Some(cluster) = prng.index(clusters.len()).map(|at| &clusters[at]) else { continue };
        let hosts = cluster.hosts();
        let Some(host) = prng.index(hosts.len()).map(|at| &hosts[at]) else { continue };
        match prng.below(10) {
            0 | 1 => crash(&world, host, Loss::Power, prng.below(DOWN_MS)),
            2 => crash(&world, host, Loss::Process, prng.below(DOWN_MS)),
            3 => {
                let away = prng.below(AWAY_MS);
                hosts.iter().for_each(|host| crash(&world, host, Loss::Power, away));
            }
            4 | 5 => {
                let alone = [host.machine.peer()];
                let others = peers(clusters).into_iter().filter(|peer| *peer != alone[0]).collect();
                cut(&world, &alone, others, prng.below(CUT_MS));
            }
            6 | 7 => {
                let mut all = peers(clusters);
                prng.shuffle(&mut all);
                let others = all.split_off(all.len() / 2);
                cut(&world, &all, others, prng.below(CUT_MS));
            }
            _ => change_weather(&world, &peers(clusters), &mut prng),
        }
    }
}

/// Restores the network, and restarts any stopped machine from now on.
pub(super) fn calm(clusters: &[Arc<Cluster>]) {
    let world = clusters[0].world.clone();
    world.network().calm(&world);
    let hosts: Vec<Arc<Host>> = clusters.iter().flat_map(|cluster| cluster.hosts()).collect();
    world.clone().spawn(async move {
        loop {
            hosts.iter().for_each(Host::boot);
            world.clock().sleep(Duration::from_millis(500)).await;
        }
    });
}

fn peers(clusters: &[Arc<Cluster>]) -> Vec<PeerId> {
    let hosts = clusters.iter().flat_map(|cluster| cluster.hosts());
    hosts.map(|host| host.machine.peer()).collect()
}

/// Crashes a process and restarts it after `down` milliseconds.
fn crash(world: &World, host: &Arc<Host>, loss: Loss, down: u64) {
    host.end(loss);
    let (host, clock) = (Arc::clone(host), world.clock());
    world.spawn(async move {
        clock.sleep(Duration::from_millis(down)).await;
        host.boot();
    });
}

/// Cuts the links from one group of peers to another for `apart` milliseconds.
fn cut(world: &World, some: &[PeerId], others: Vec<PeerId>, apart: u64) {
    let pairs = some.iter().flat_map(|one| others.iter().map(|other| (*one, *other)));
    let pairs: Vec<_> = pairs.collect();
    pairs.iter().for_each(|(one, other)| world.network().cut(world, *one, *other));
    let again = world.clone();
    world.spawn(async move {
        again.clock().sleep(Duration::from_millis(apart)).await;
        pairs.iter().for_each(|(one, other)| again.network().mend(&again, *one, *other));
    });
}

fn change_weather(world: &World, peers: &[PeerId], prng: &mut Prng) {
    let is_fine = prng.chance(1, 3);
    for one in peers {
        for other in peers {
            let habits = if is_fine { LinkHabits::default() } else { weather(prng) };
            // The `faults` scenario covers bit flips.
            let habits = LinkHabits { garbles: 0, ..habits };
            world.network().set_habits(*one, *other, habits);
        }
    }
}

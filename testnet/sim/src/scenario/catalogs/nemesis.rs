//! Injects faults across several clusters: power cuts, process crashes, whole-cluster outages,
//! partitions and lossy links.
//!
//! Every fault is temporary, and no disk is damaged.

use std::sync::Arc;
use std::time::Duration;

use protocol_base::{PeerId, Prng};

use super::super::cluster::{Cluster, Host};
use super::super::plan::random_link_profile;
use crate::{CrashKind, LinkProfile, World};

/// Mean pause between two faults, in milliseconds.
const MEAN_INTERVAL_MS: u64 = 2_000;
/// Maximum downtime of a machine.
const DOWNTIME_MS_MAX: u64 = 8_000;
/// Maximum downtime of a whole cluster.
const OUTAGE_MS_MAX: u64 = 25_000;
/// Maximum duration of a partition.
const PARTITION_MS_MAX: u64 = 20_000;

/// Injects faults until `until`, in virtual nanoseconds. Returns their number.
pub(super) async fn run(clusters: &[Arc<Cluster>], mut prng: Prng, until: u64) -> u64 {
    let world = clusters[0].world.clone();
    let mut faults = 0;
    loop {
        world.clock().sleep(Duration::from_millis(prng.below(2 * MEAN_INTERVAL_MS))).await;
        if world.clock().nanos() >= until {
            return faults;
        }
        faults += 1;
        let Some(cluster) = prng.index(clusters.len()).map(|at| &clusters[at]) else { continue };
        let hosts = cluster.hosts();
        let Some(host) = prng.index(hosts.len()).map(|at| &hosts[at]) else { continue };
        match prng.below(10) {
            0 | 1 => crash(&world, host, CrashKind::Power, prng.below(DOWNTIME_MS_MAX)),
            2 => crash(&world, host, CrashKind::Process, prng.below(DOWNTIME_MS_MAX)),
            3 => {
                let downtime = prng.below(OUTAGE_MS_MAX);
                hosts.iter().for_each(|host| crash(&world, host, CrashKind::Power, downtime));
            }
            4 | 5 => {
                let isolated = [host.machine.peer()];
                let others =
                    peers(clusters).into_iter().filter(|peer| *peer != isolated[0]).collect();
                cut(&world, &isolated, others, prng.below(PARTITION_MS_MAX));
            }
            6 | 7 => {
                let mut all = peers(clusters);
                prng.shuffle(&mut all);
                let others = all.split_off(all.len() / 2);
                cut(&world, &all, others, prng.below(PARTITION_MS_MAX));
            }
            _ => randomize_links(&world, &peers(clusters), &mut prng),
        }
    }
}

/// Restores the network, and restarts any stopped machine from now on.
pub(super) fn clear_faults(clusters: &[Arc<Cluster>]) {
    let world = clusters[0].world.clone();
    world.network().clear_faults(&world);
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
fn crash(world: &World, host: &Arc<Host>, loss: CrashKind, down: u64) {
    host.crash(loss);
    let (host, clock) = (Arc::clone(host), world.clock());
    world.spawn(async move {
        clock.sleep(Duration::from_millis(down)).await;
        host.boot();
    });
}

/// Cuts the links from one group of peers to another for `duration_ms`.
fn cut(world: &World, some: &[PeerId], others: Vec<PeerId>, duration_ms: u64) {
    let pairs = some.iter().flat_map(|one| others.iter().map(|other| (*one, *other)));
    let pairs: Vec<_> = pairs.collect();
    pairs.iter().for_each(|(one, other)| world.network().cut(world, *one, *other));
    let handle = world.clone();
    world.spawn(async move {
        handle.clock().sleep(Duration::from_millis(duration_ms)).await;
        pairs.iter().for_each(|(one, other)| handle.network().restore(&handle, *one, *other));
    });
}

fn randomize_links(world: &World, peers: &[PeerId], prng: &mut Prng) {
    let is_healthy = prng.chance(1, 3);
    for one in peers {
        for other in peers {
            let profile =
                if is_healthy { LinkProfile::default() } else { random_link_profile(prng) };
            // The `faults` scenario covers bit flips.
            let profile = LinkProfile { garbles: 0, ..profile };
            world.network().set_profile(*one, *other, profile);
        }
    }
}

//! One peer's disk is full: its replicas are placed elsewhere, and it blocks neither repairs nor
//! drains.

use std::sync::Arc;
use std::time::Duration;

use protocol::topology::ReplicaCount;
use shoal_testnet::sim::Loss;
use shoal_testnet::sim::scenario::cluster::Cluster;
use shoal_testnet::sim::scenario::host::Host;
use shoal_testnet::sim::scenario::operator;
use shoal_testnet::sim::scenario::plan::Plan;

use super::formed::{on_cluster, store};

/// Bytes of an object of several blocks.
const OBJECT_BYTES: usize = 5 << 20;
/// The object's leaf blocks.
const LEAVES: u64 = 5;

/// Time allowed for repair: the settling delay plus a few rounds.
const PATIENCE: Duration = Duration::from_secs(120);

/// Time allowed to detect that a full peer has space. It is skipped for two minutes, then retried
/// every two minutes.
const ROOM_PATIENCE: Duration = Duration::from_secs(400);

/// Stores an object with three replicas on five peers, the last of which has `bytes_left` free.
/// Then runs `go_on`.
fn with_one_full(bytes_left: u64, go_on: impl AsyncFn(&Arc<Cluster>)) {
    let soon_lost = |plan: &mut Plan| {
        plan.replicas = ReplicaCount::new(3).expect("three are few");
        plan.heal.away = Duration::from_secs(5);
    };
    on_cluster(5, 5, soon_lost, async |cluster| {
        cluster.world.clock().sleep(Duration::from_secs(2)).await;
        let hosts = cluster.hosts();
        let device = hosts[4].machine.device();
        let space = device.space();
        device.set_capacity(space.total_bytes - space.free_bytes + bytes_left);
        store(&hosts[0].node().expect("it runs"), OBJECT_BYTES).await;
        go_on(cluster).await;
    });
}

/// Removes the fourth peer with `leave`, and waits until the first three each store the whole
/// object.
fn others_hold_all(bytes_left: u64, leave: impl AsyncFn(&Arc<Cluster>, &Arc<Host>)) {
    with_one_full(bytes_left, async |cluster| {
        let (clock, hosts) = (cluster.world.clock(), cluster.hosts());
        let [others @ .., leaving, _] = &hosts[..] else { panic!("there are five") };
        let nodes: Vec<_> = others.iter().filter_map(|host| host.node()).collect();
        leave(cluster, leaving).await;
        let end = clock.nanos() + u64::try_from(PATIENCE.as_nanos()).expect("it is short");
        loop {
            let held: Vec<u64> = nodes.iter().map(|node| node.usage().blocks).collect();
            if held.iter().all(|held| *held > LEAVES) {
                break;
            }
            assert!(clock.nanos() < end, "{held:?} blocks are held");
            clock.sleep(Duration::from_secs(1)).await;
        }
    });
}

/// Waits until the number of permanently failed jobs satisfies `is_right`.
async fn until_given_up(cluster: &Arc<Cluster>, is_right: impl Fn(usize) -> bool) {
    let clock = cluster.world.clock();
    let end = clock.nanos() + u64::try_from(ROOM_PATIENCE.as_nanos()).expect("it is short");
    loop {
        let mut given_up = Vec::new();
        for node in cluster.hosts().iter().filter_map(|host| host.node()) {
            given_up.extend(node.queue().await.expect("it runs").dead_letters);
        }
        if is_right(given_up.len()) {
            return;
        }
        assert!(clock.nanos() < end, "{given_up:?}");
        clock.sleep(Duration::from_secs(1)).await;
    }
}

#[test]
fn copies_that_a_full_peer_refused_are_not_given_up_any_more_once_it_has_room() {
    with_one_full(100 << 10, async |cluster| {
        until_given_up(cluster, |copies| copies > 0).await;
        let hosts = cluster.hosts();
        let device = hosts[4].machine.device();
        device.set_capacity(1 << 40);
        until_given_up(cluster, |copies| copies == 0).await;
    });
}

#[test]
fn copies_that_are_lost_come_back_elsewhere_while_a_peer_is_full() {
    others_hold_all(100 << 10, async |_, leaving| leaving.end(Loss::Disk));
}

#[test]
fn a_peer_whose_device_is_full_keeps_nobody_from_repairing() {
    others_hold_all(0, async |_, leaving| leaving.end(Loss::Disk));
}

#[test]
fn a_peer_can_be_drained_while_another_one_is_full() {
    others_hold_all(100 << 10, async |cluster, leaving| {
        let clock = cluster.world.clock();
        let end = clock.nanos() + u64::try_from(PATIENCE.as_nanos()).expect("it is short");
        while !operator::drain(&cluster.hosts()[0], leaving).await {
            assert!(clock.nanos() < end, "it is drained");
            clock.sleep(Duration::from_secs(1)).await;
        }
        cluster.retire(leaving);
    });
}

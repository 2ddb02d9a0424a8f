//! One peer's disk is full: its replicas are placed elsewhere, and it blocks neither repairs nor
//! drains.

use std::sync::Arc;
use std::time::Duration;

use protocol_base::topology::ReplicaCount;
use protocol_metadata::metadata::Op;
use testnet_sim::CrashKind;
use testnet_sim::scenario::cluster::Cluster;
use testnet_sim::scenario::host::Host;
use testnet_sim::scenario::operator;
use testnet_sim::scenario::plan::Plan;
use testnet_sim::scenario::requests::actor;

use super::helpers::{on_cluster, store};

/// Large enough for an object to span several blocks.
const OBJECT_BYTES: usize = 5 << 20;
/// The object's leaf blocks.
const LEAVES: u64 = 5;

/// Time allowed for repair: the settling delay plus a few rounds.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Time allowed to detect that a full peer has space. It is skipped for two minutes, then retried
/// every two minutes.
const FREE_SPACE_TIMEOUT: Duration = Duration::from_secs(400);

/// Stores an object with three replicas on five peers, the last of which has `bytes_left` free.
/// Then runs `test`.
fn with_one_full(bytes_left: u64, test: impl AsyncFn(&Arc<Cluster>)) {
    let short_offline_delay = |plan: &mut Plan| {
        plan.replicas = ReplicaCount::new(3).expect("3 is a valid replica count");
        plan.heal.away = Duration::from_secs(5);
    };
    on_cluster(5, 5, short_offline_delay, async |cluster| {
        cluster.world.clock().sleep(Duration::from_secs(2)).await;
        let hosts = cluster.hosts();
        let device = hosts[4].machine.device();
        let space = device.space();
        device.set_capacity(space.total_bytes - space.free_bytes + bytes_left);
        store(&hosts[0].node().expect("the peer is running"), OBJECT_BYTES).await;
        test(cluster).await;
    });
}

/// Removes the fourth peer with `leave`, and waits until the first three each store the whole
/// object.
fn assert_repaired_after(bytes_left: u64, leave: impl AsyncFn(&Arc<Cluster>, &Arc<Host>)) {
    with_one_full(bytes_left, async |cluster| {
        let (clock, hosts) = (cluster.world.clock(), cluster.hosts());
        let [others @ .., leaving, _] = &hosts[..] else { panic!("expected five hosts") };
        let nodes: Vec<_> = others.iter().filter_map(|host| host.node()).collect();
        leave(cluster, leaving).await;
        let end =
            clock.nanos() + u64::try_from(TIMEOUT.as_nanos()).expect("the timeout fits in a u64");
        loop {
            let held: Vec<u64> = nodes.iter().map(|node| node.usage().blocks).collect();
            if held.iter().all(|held| *held > LEAVES) {
                break;
            }
            assert!(clock.nanos() < end, "repair timed out with block counts {held:?}");
            clock.sleep(Duration::from_secs(1)).await;
        }
    });
}

/// Waits until the number of permanently failed jobs satisfies `is_expected`.
async fn wait_for_failed_jobs(cluster: &Arc<Cluster>, is_expected: impl Fn(usize) -> bool) {
    let clock = cluster.world.clock();
    let end = clock.nanos()
        + u64::try_from(FREE_SPACE_TIMEOUT.as_nanos()).expect("the timeout fits in a u64");
    loop {
        let mut failed_jobs = Vec::new();
        for node in cluster.hosts().iter().filter_map(|host| host.node()) {
            failed_jobs.extend(node.queue().await.expect("the peer is running").dead_letters);
        }
        if is_expected(failed_jobs.len()) {
            return;
        }
        assert!(clock.nanos() < end, "{failed_jobs:?}");
        clock.sleep(Duration::from_secs(1)).await;
    }
}

#[test]
#[ignore = "long"]
fn failed_repairs_resume_when_a_full_peer_has_space() {
    with_one_full(100 << 10, async |cluster| {
        wait_for_failed_jobs(cluster, |copies| copies > 0).await;
        let hosts = cluster.hosts();
        let device = hosts[4].machine.device();
        device.set_capacity(1 << 40);
        wait_for_failed_jobs(cluster, |copies| copies == 0).await;
    });
}

#[test]
#[ignore = "long"]
fn a_drain_resumes_when_a_peer_that_it_needs_has_space() {
    let two_replicas = |plan: &mut Plan| plan.replicas = ReplicaCount::new(2).unwrap();
    on_cluster(5, 3, two_replicas, async |cluster| {
        let (clock, hosts) = (cluster.world.clock(), cluster.hosts());
        let device = hosts[2].machine.device();
        let space = device.space();
        device.set_capacity(space.total_bytes - space.free_bytes + (1 << 20));
        store(&hosts[0].node().expect("the peer is running"), OBJECT_BYTES).await;
        let drains_within = async |time: Duration| {
            let end = u128::from(clock.nanos()) + time.as_nanos();
            while u128::from(clock.nanos()) < end {
                if operator::drain(&hosts[0], &hosts[1]).await {
                    return true;
                }
                clock.sleep(Duration::from_secs(1)).await;
            }
            false
        };
        assert!(!drains_within(TIMEOUT).await);
        device.set_capacity(1 << 40);
        assert!(drains_within(FREE_SPACE_TIMEOUT).await);
        assert!(hosts[2].node().expect("the peer is running").usage().blocks > LEAVES);
        wait_for_failed_jobs(cluster, |copies| copies == 0).await;
    });
}

/// No repair finds the blocks of a deleted file missing, so none takes up their failed jobs.
#[test]
#[ignore = "long"]
fn failed_repairs_end_when_their_file_is_deleted_to_make_room() {
    let three_replicas = |plan: &mut Plan| plan.replicas = ReplicaCount::new(3).unwrap();
    on_cluster(5, 3, three_replicas, async |cluster| {
        let (clock, hosts) = (cluster.world.clock(), cluster.hosts());
        // The rounds that follow a start retry every failed job.
        clock.sleep(TIMEOUT).await;
        let device = hosts[2].machine.device();
        let space = device.space();
        device.set_capacity(space.total_bytes - space.free_bytes + (1 << 20));
        let node = hosts[0].node().expect("the peer is running");
        let root = store(&node, OBJECT_BYTES).await;
        wait_for_failed_jobs(cluster, |copies| copies > 0).await;
        clock.sleep(cluster.plan.heal.interval + TIMEOUT).await;
        wait_for_failed_jobs(cluster, |copies| copies > 0).await;

        node.meta()
            .propose(Op::Unpin { root }, actor(), TIMEOUT)
            .await
            .expect("the unpin succeeds");
        wait_for_failed_jobs(cluster, |copies| copies == 0).await;
    });
}

#[test]
#[ignore = "long"]
fn lost_replicas_are_repaired_while_a_peer_is_nearly_full() {
    assert_repaired_after(100 << 10, async |_, leaving| leaving.crash(CrashKind::Disk));
}

#[test]
#[ignore = "long"]
fn completely_full_peer_does_not_block_repair() {
    assert_repaired_after(0, async |_, leaving| leaving.crash(CrashKind::Disk));
}

#[test]
fn a_peer_can_be_drained_while_another_one_is_full() {
    assert_repaired_after(100 << 10, async |cluster, leaving| {
        let clock = cluster.world.clock();
        let end =
            clock.nanos() + u64::try_from(TIMEOUT.as_nanos()).expect("the timeout fits in a u64");
        while !operator::drain(&cluster.hosts()[0], leaving).await {
            assert!(clock.nanos() < end, "the drain timed out");
            clock.sleep(Duration::from_secs(1)).await;
        }
        cluster.retire(leaving);
    });
}

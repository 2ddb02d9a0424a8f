//! Block transfers over links on which one window of blocks takes minutes.

use std::time::Duration;

use node::objects::Root;
use protocol::dag::ByteRange;
use protocol::metadata::{Actor, ControlOp, Op};
use protocol::timeouts::TimeoutPreset;
use protocol::topology::ReplicaCount;

use super::formed::{on_cluster, until};
use super::plan::Plan;
use super::requests::store;
use crate::sim::LinkHabits;

/// More than the upload and download windows.
const OBJECT_BYTES: usize = 40 << 20;

#[test]
fn a_large_object_crosses_slow_links_without_a_timeout() {
    let one_replica = |plan: &mut Plan| plan.replicas = ReplicaCount::MIN;
    on_cluster(1, 3, one_replica, async |cluster| {
        let hosts = cluster.hosts();
        let nodes: Vec<_> = hosts.iter().map(|host| host.node().expect("it runs")).collect();
        let op = Op::Control(ControlOp::SetTimeouts { preset: TimeoutPreset::Wan });
        let set = nodes[0].meta().propose(op, Actor::System, Duration::from_secs(10));
        set.await.expect("it commits");
        let is_wan = || nodes.iter().all(|node| node.meta().timeouts() == TimeoutPreset::Wan);
        until(cluster, "every peer applies the preset", is_wan).await;
        // Two such links share an uplink of 2 Mbit/s.
        let delay = (Duration::from_millis(150), Duration::from_millis(150));
        let habits = LinkHabits { delay, bytes_per_second: 125_000, ..LinkHabits::default() };
        for from in &hosts {
            for to in &hosts {
                cluster.world.network().set_habits(from.machine.peer(), to.machine.peer(), habits);
            }
        }
        cluster.world.clock().sleep(Duration::from_secs(5)).await;
        let timeouts = || -> u64 {
            nodes.iter().map(|node| node.objects().rpc.metrics().requests_timed_out.get()).sum()
        };
        let before = (timeouts(), nodes[0].meta().status().term);

        let clock = cluster.world.clock();
        let small_writes = async {
            for _ in 0..8 {
                clock.sleep(Duration::from_secs(1)).await;
                let started = clock.nanos();
                store(&nodes[0], 4_000).await;
                let waited = Duration::from_nanos(clock.nanos() - started);
                assert!(waited < Duration::from_secs(15), "a small write waited {waited:?}");
            }
        };
        let (root, ()) = futures::join!(store(&nodes[0], OBJECT_BYTES), small_writes);
        let root = Root::Bare(root);
        let whole = ByteRange { start: 0, end: None };
        let mut download = nodes[1].download(root, whole).await.expect("it opens");
        let mut received = 0;
        while let Some(piece) = download.next().await {
            received += piece.expect("every block arrives").len();
        }
        assert_eq!(received, OBJECT_BYTES);
        assert_eq!((timeouts(), nodes[0].meta().status().term), before);
    });
}

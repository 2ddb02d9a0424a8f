//! Block transfers over links on which one window of blocks takes minutes.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures::future::select;
use node_peer::Node;
use node_peer::objects::Root;
use node_services::calls::{HasBlocks, PutBlock};
use protocol_base::dag::ByteRange;
use protocol_base::limits::BLOCK_REQUEST_TIMEOUT;
use protocol_base::timeouts::TimeoutPreset;
use protocol_base::topology::ReplicaCount;
use protocol_base::wire::Class;
use protocol_base::{Cid, Codec, OwnerId};
use protocol_metadata::metadata::{Actor, ControlOp, Op};
use testnet_sim::scenario::cluster::Cluster;
use testnet_sim::scenario::plan::Plan;
use testnet_sim::{LinkProfile, SimEnv};

use super::helpers::{on_any_plan, on_cluster, read, store, wait_until};

/// More than the upload and download windows.
const OBJECT_BYTES: usize = 40 << 20;

/// Applies the preset and slows every link. Returns the peers.
async fn slow_down(cluster: &Cluster, preset: TimeoutPreset) -> Vec<Node<SimEnv>> {
    let hosts = cluster.hosts();
    let nodes: Vec<_> =
        hosts.iter().map(|host| host.node().expect("the peer is running")).collect();
    let op = Op::Control(ControlOp::SetTimeouts { preset });
    let set = nodes[0].meta().propose(op, Actor::System, Duration::from_secs(10));
    set.await.expect("the command commits");
    let is_set = || nodes.iter().all(|node| node.meta().timeouts() == preset);
    wait_until(cluster, "every peer applies the preset", is_set).await;
    // Two such links share an uplink of 2 Mbit/s.
    let one_way = Duration::from_millis(if preset == TimeoutPreset::Wan { 150 } else { 20 });
    let delay = (one_way, one_way);
    let profile = LinkProfile { delay, bytes_per_second: 125_000, ..LinkProfile::default() };
    for from in &hosts {
        for to in &hosts {
            cluster.world.network().set_profile(from.machine.peer(), to.machine.peer(), profile);
        }
    }
    cluster.world.clock().sleep(Duration::from_secs(5)).await;
    nodes
}

#[test]
#[ignore = "long"]
fn a_large_object_crosses_slow_links_without_a_timeout() {
    let one_replica = |plan: &mut Plan| plan.replicas = ReplicaCount::MIN;
    on_cluster(1, 3, one_replica, async |cluster| {
        let nodes = slow_down(cluster, TimeoutPreset::Wan).await;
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
        let mut download = nodes[1].download(root, whole).await.expect("the download starts");
        let mut received = 0;
        while let Some(piece) = download.next().await {
            received += piece.expect("every block arrives").len();
        }
        assert_eq!(received, OBJECT_BYTES);
        assert_eq!((timeouts(), nodes[0].meta().status().term), before);
    });
}

#[test]
fn default_timeouts_allow_for_a_queue_that_keeps_moving() {
    let one_replica = |plan: &mut Plan| plan.replicas = ReplicaCount::MIN;
    on_cluster(1, 2, one_replica, async |cluster| {
        let nodes = slow_down(cluster, TimeoutPreset::Lan).await;
        let root = Root::Bare(store(&nodes[0], 12 << 20).await);
        let bytes = read(&nodes[1], root, ByteRange::default()).await.expect("every block arrives");
        assert_eq!(bytes.len(), 12 << 20);
        let [first, second] = [0, 1].map(|at| cluster.hosts()[at].machine.peer());
        let sent = cluster.world.network().block_bytes(first, second);
        assert!(sent < 13 << 20, "blocks were sent again: {sent} bytes");
    });
}

#[test]
fn cancelled_transfers_build_no_queue_ahead_of_a_small_request() {
    on_any_plan(1, 2, async |cluster| {
        let nodes = slow_down(cluster, TimeoutPreset::Wan).await;
        let (rpc, clock) = (&nodes[0].objects().rpc, cluster.world.clock());
        let peer = cluster.hosts()[1].machine.peer();
        let bytes = Bytes::from(vec![7; 1 << 20]);
        let cid = Cid::of(Codec::Raw, &bytes);
        // Each block occupies the link for over eight seconds.
        for _ in 0..12 {
            let (owner, bytes) = (OwnerId::REPAIR, bytes.clone());
            let put = PutBlock { cid, owner, bytes };
            let put = pin!(rpc.call(peer, Class::Bulk, put, BLOCK_REQUEST_TIMEOUT));
            drop(select(put, pin!(clock.sleep(Duration::from_secs(1)))).await);
        }
        let started = clock.nanos();
        let has = rpc.call(peer, Class::Bulk, HasBlocks(vec![cid]), BLOCK_REQUEST_TIMEOUT);
        has.await.expect("the peer responds");
        let waited = Duration::from_nanos(clock.nanos() - started);
        assert!(waited < Duration::from_secs(15), "a small request waited {waited:?}");
    });
}

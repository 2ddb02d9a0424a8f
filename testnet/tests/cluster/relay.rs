//! Replicas relay an upload's blocks to each other. Every replica gets them, and the gateway sends
//! a block itself if a relay is late.

use std::time::Duration;

use node_peer::Node;
use protocol_base::topology::ReplicaCount;
use protocol_blocks::transfer::ForwardPolicy;
use shoal_testnet::sim::SimEnv;
use shoal_testnet::sim::scenario::plan::Plan;

use super::helpers::{on_cluster, store};

/// Large enough for an object to span several blocks.
const OBJECT_BYTES: usize = 5 << 20;
/// The object's leaves plus its root.
const OBJECT_BLOCKS: u64 = 6;

/// Uploads an object to five replicas under the relay rule `rule`. Returns the copies relayed, the
/// jobs that other peers took from the gateway, and the jobs left in its queue.
fn relay_counts(rule: ForwardPolicy) -> (u64, u64, u64) {
    let mut counts = (0, 0, 0);
    let full_replication = |plan: &mut Plan| {
        plan.replicas = ReplicaCount::new(5).expect("5 is a valid replica count");
        plan.spread = rule;
    };
    on_cluster(11, 5, full_replication, async |cluster| {
        // Wait until every work queue knows the membership.
        let clock = cluster.world.clock();
        clock.sleep(Duration::from_secs(2)).await;
        let nodes: Vec<_> = cluster.hosts().iter().filter_map(|host| host.node()).collect();
        let held = |node: &Node<SimEnv>| node.usage().blocks;
        let before: Vec<u64> = nodes.iter().map(held).collect();
        store(&nodes[0], OBJECT_BYTES).await;
        // Wait for the replicas beyond the write quorum.
        clock.sleep(Duration::from_secs(5)).await;
        for (node, before) in nodes.iter().zip(before) {
            assert_eq!(held(node) - before, OBJECT_BLOCKS, "every peer must store every block");
        }
        let metrics = &nodes[0].objects().metrics;
        let queue = nodes[0].queue().await.expect("the peer is running");
        let taken: u64 = queue.given.iter().map(|moved| moved.jobs).sum();
        counts = (metrics.copies_relayed.get(), taken, queue.by_kind.values().sum());
    });
    counts
}

#[test]
fn gateway_sends_one_of_four_remote_replicas() {
    let rule = ForwardPolicy { after_bytes: 0, block_bytes_min: 0, ..ForwardPolicy::default() };
    assert_eq!(relay_counts(rule), (3 * OBJECT_BLOCKS, 3 * OBJECT_BLOCKS, 0));
}

#[test]
fn small_uploads_are_not_relayed() {
    assert_eq!(relay_counts(ForwardPolicy::default()), (0, 0, 0));
}

#[test]
fn gateway_sends_a_replica_whose_relay_times_out() {
    let rule = ForwardPolicy {
        after_bytes: 0,
        block_bytes_min: 0,
        bring_patience: Duration::ZERO,
        ..ForwardPolicy::default()
    };
    let (relayed, _, left) = relay_counts(rule);
    assert_eq!((relayed, left), (0, 0));
}

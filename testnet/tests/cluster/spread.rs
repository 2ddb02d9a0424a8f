//! Replicas relay an upload's blocks to each other. Every replica gets them, and the gateway sends
//! a block itself if a relay is late.

use std::time::Duration;

use node::Node;
use protocol::topology::ReplicaCount;
use protocol::transfer::SpreadRule;
use shoal_testnet::sim::SimEnv;
use shoal_testnet::sim::scenario::plan::Plan;

use super::formed::{on_cluster, store};

/// Bytes of an object of several blocks.
const OBJECT_BYTES: usize = 5 << 20;
/// Its blocks: leaves and the root.
const OBJECT_BLOCKS: u64 = 6;

/// Uploads an object to five replicas under the relay rule `rule`. Returns the copies relayed, the
/// jobs that other peers took from the gateway, and the jobs left in its queue.
fn brought(rule: SpreadRule) -> (u64, u64, u64) {
    let mut seen = (0, 0, 0);
    let all_hold_all = |plan: &mut Plan| {
        plan.replicas = ReplicaCount::new(5).expect("five are few");
        plan.spread = rule;
    };
    on_cluster(11, 5, all_hold_all, async |cluster| {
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
            assert_eq!(held(node) - before, OBJECT_BLOCKS, "copies at one of five");
        }
        let metrics = &nodes[0].objects().metrics;
        let queue = nodes[0].queue().await.expect("it runs");
        let taken: u64 = queue.given.iter().map(|moved| moved.jobs).sum();
        seen = (metrics.copies_relayed.get(), taken, queue.by_kind.values().sum());
    });
    seen
}

#[test]
fn of_four_copies_at_others_the_gateway_sends_one() {
    let rule = SpreadRule { after_bytes: 0, block_bytes_min: 0, ..SpreadRule::default() };
    assert_eq!(brought(rule), (3 * OBJECT_BLOCKS, 3 * OBJECT_BLOCKS, 0));
}

#[test]
fn short_uploads_are_sent_to_all() {
    assert_eq!(brought(SpreadRule::default()), (0, 0, 0));
}

#[test]
fn a_copy_that_is_not_brought_in_time_is_sent() {
    let rule = SpreadRule {
        after_bytes: 0,
        block_bytes_min: 0,
        bring_patience: Duration::ZERO,
        ..SpreadRule::default()
    };
    let (brought, _, left) = brought(rule);
    assert_eq!((brought, left), (0, 0));
}

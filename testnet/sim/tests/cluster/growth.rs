//! Peers join a cluster that has data: it stays readable, and they soon start to copy it.

use std::time::Duration;

use node_peer::{Node, Root};
use protocol_base::dag::ByteRange;
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_base::{Cid, Codec, Fault, Kind};
use testnet_sim::SimEnv;
use testnet_sim::scenario::plan::Plan;

use super::helpers::{join, on_cluster, store, wait_until};

/// Peers that join. Each join creates a topology epoch.
const JOINS: usize = 24;
/// Delays rebalancing past the end of the test, which models a large backlog.
const SETTLE: Duration = Duration::from_secs(30 * 3_600);
/// Number of objects, each of one block.
const OBJECTS: usize = 100;
const OBJECT_BYTES: usize = 4_000;

async fn read(node: &Node<SimEnv>, root: Cid) -> Result<usize, Fault> {
    Ok(super::helpers::read(node, Root::Bare(root), ByteRange::default()).await?.len())
}

#[test]
#[ignore = "long"]
fn data_stays_readable_while_24_peers_join() {
    let no_rebalancing = |plan: &mut Plan| {
        plan.replicas = ReplicaCount::MIN;
        plan.heal.settle = SETTLE;
        // If the first peer had its own zone, it would rank high for every block.
        plan.zones = vec![Zone::default()];
    };
    on_cluster(3, 1, no_rebalancing, async |cluster| {
        let first = cluster.hosts()[0].node().expect("the peer is running");
        let mut roots = Vec::new();
        for _ in 0..OBJECTS {
            roots.push(store(&first, OBJECT_BYTES).await);
        }
        for _ in 0..JOINS {
            let host = cluster.add(Zone::default());
            join(cluster, &host).await;
            let (node, peers) = (host.node().expect("the peer is running"), cluster.hosts().len());
            // A new peer's initial topology contains only itself.
            let is_placed = || node.peers().view().placement().topology().peers().len() == peers;
            wait_until(cluster, "the new peer has the full topology", is_placed).await;
        }
        let last =
            cluster.hosts().last().and_then(|host| host.node()).expect("the peer is running");
        let (view, holder) = (last.peers().view(), first.peers().view().own());
        let is_unexpected = |root: &Cid| view.holders(root).iter().all(|one| one.peer != holder);
        assert!(
            roots.iter().any(is_unexpected),
            "some blocks must be outside every retained topology"
        );
        for root in roots {
            assert_eq!(read(&last, root).await, Ok(OBJECT_BYTES));
        }
        let unknown = read(&last, Cid::of(Codec::Raw, b"never stored")).await;
        assert_eq!(unknown.map_err(|fault| fault.kind), Err(Kind::NotFound));
    });
}

#[test]
fn a_new_peer_copies_blocks_before_the_settling_time() {
    let settles_slowly = |plan: &mut Plan| {
        plan.replicas = ReplicaCount::new(3).expect("3 is a valid replica count");
        // Twice the timeout of `wait_until`.
        plan.heal.settle = Duration::from_secs(120);
    };
    on_cluster(3, 2, settles_slowly, async |cluster| {
        let first = cluster.hosts()[0].node().expect("the peer is running");
        for _ in 0..20 {
            store(&first, OBJECT_BYTES).await;
        }
        // A peer recognises a join only if it has seen the topology and the commits before it.
        cluster.world.clock().sleep(Duration::from_secs(5)).await;
        let host = cluster.add(Zone::default());
        join(cluster, &host).await;
        let node = host.node().expect("the peer is running");
        let has_all = || node.usage().blocks >= first.usage().blocks.max(20);
        wait_until(cluster, "the new peer has every block", has_all).await;
    });
}

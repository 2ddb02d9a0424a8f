//! Repair of many small blocks, some of which are corrupt on one source.

use std::time::Duration;

use bytes::Bytes;
use node_peer::HealSettings;
use node_services::peers::Placements;
use protocol_base::topology::ReplicaCount;
use protocol_base::{Cid, Codec};
use testnet_sim::Oracle;
use testnet_sim::scenario::cluster::Cluster;
use testnet_sim::scenario::operator;
use testnet_sim::scenario::plan::Plan;

use super::helpers::store;

const BLOCKS: u64 = 2_000;
/// One block in this many is corrupt on each source. No block is corrupt on both.
const CORRUPT_EVERY: u64 = 100;

/// Lets a peer receive [`BLOCKS`] blocks from the two others. Returns the requests that this
/// takes beyond those of an idle cluster.
fn requests_to_repair() -> u64 {
    let mut requests = 0;
    let body = async |world: testnet_sim::World| {
        let mut plan = Plan::draw(&mut world.prng(), Some(3));
        plan.replicas = ReplicaCount::new(3).expect("3 is a valid replica count");
        let interval = Duration::from_secs(20);
        plan.heal = HealSettings { interval, ..HealSettings::default() };
        let cluster = Cluster::new(&world, &Oracle::new(&world), plan, Placements::default());
        let hosts = cluster.hosts();
        assert!(operator::form(&cluster).await, "the cluster forms");
        world.clock().sleep(Duration::from_secs(10)).await;
        let nodes: Vec<_> =
            hosts.iter().map(|host| host.node().expect("the peer is running")).collect();
        let stores: Vec<_> = nodes.iter().map(|node| &node.objects().store).collect();
        store(&nodes[0], 64).await;
        let owner = stores[0].owners_after(None, 1).await.unwrap()[0];

        let content = |number: u64| Bytes::from(number.to_string());
        let cid = |number| Cid::of(Codec::Raw, &content(number));
        let mut puts = Vec::new();
        for number in 0..BLOCKS {
            for (source, store) in (0..2).zip(&stores) {
                let is_corrupt = number % CORRUPT_EVERY == source;
                let bytes = if is_corrupt { Bytes::from("corrupt") } else { content(number) };
                puts.push(store.put(cid(number), bytes, owner, false));
            }
        }
        futures::future::try_join_all(puts).await.unwrap();
        let sent = || -> u64 {
            nodes.iter().map(|node| node.objects().rpc.metrics().requests_sent.get()).sum()
        };
        let before = sent();

        world.clock().sleep(Duration::from_secs(120)).await;

        let after = sent();
        world.clock().sleep(Duration::from_secs(120)).await;
        requests = (after - before).saturating_sub(sent() - after);
        for number in 0..BLOCKS {
            assert_eq!(stores[2].get(cid(number)).await.unwrap(), Some(content(number)));
        }
    };
    testnet_sim::run(1, false, body).expect("the runtime starts");
    requests
}

#[test]
#[ignore = "long"]
fn small_blocks_share_requests_and_corrupt_sources_are_skipped() {
    let requests = requests_to_repair();
    // Without batches, each block takes at least one request.
    assert!(requests < BLOCKS / 2, "{requests} requests");
}

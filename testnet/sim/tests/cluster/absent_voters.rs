//! Desktops that are shut down one after another lose their votes, and regain them when they return.

use std::time::Duration;

use protocol_base::topology::ReplicaCount;
use testnet_sim::CrashKind;
use testnet_sim::scenario::plan::Plan;

use super::helpers::{is_voter, join, node, on_cluster, store, wait_until};

#[test]
#[ignore = "long"]
fn three_servers_outlast_four_desktops() {
    let three_copies = |plan: &mut Plan| plan.replicas = ReplicaCount::new(3).unwrap();
    on_cluster(1, 3, three_copies, async |cluster| {
        for _ in 0..4 {
            let desktop = cluster.add(cluster.plan.zones[0].clone());
            // It stores no blocks.
            desktop.set_witness();
            join(cluster, &desktop).await;
        }
        let hosts = cluster.hosts();
        let all_vote = || hosts.iter().all(|host| is_voter(host));
        wait_until(cluster, "all seven vote", all_vote).await;
        let mut counts = Vec::new();
        for desktop in &hosts[3..] {
            desktop.crash(CrashKind::Power);
            cluster.world.clock().sleep(Duration::from_secs(40)).await;
            store(&node(cluster, 0), 4_000).await;
            counts.push(node(cluster, 0).meta().status().voters().len());
        }
        assert_eq!(counts, [7, 5, 5, 3]);

        hosts[2].crash(CrashKind::Power);
        cluster.world.clock().sleep(Duration::from_secs(60)).await;
        store(&node(cluster, 0), 4_000).await;

        hosts[2..].iter().for_each(|host| host.boot());
        let has_seven = || node(cluster, 0).meta().status().voters().len() == 7;
        wait_until(cluster, "all seven vote again", || has_seven() && all_vote()).await;
    });
}

//! A peer that is partitioned just as it joins reconnects later, even under a leader that it has
//! never seen.

use std::time::Duration;

use protocol::topology::Zone;
use shoal_testnet::sim::Loss;
use shoal_testnet::sim::scenario::cluster::Host;

use super::formed::{join, leads, on_cluster, until, votes};

/// Downtime of a leader. It is long enough for the remaining quorum to elect another.
const AWAY: Duration = Duration::from_secs(5);

const ELECTIONS_MAX: u32 = 30;

#[test]
fn a_peer_that_heard_nothing_since_it_joined_lets_in_who_leads_and_joined_later() {
    on_cluster(
        1,
        2,
        |_| {},
        async |cluster| {
            let (world, network) = (&cluster.world, cluster.world.network());
            let early = cluster.hosts();
            let late = cluster.add(Zone::default());
            join(cluster, &late).await;
            let later = cluster.add(Zone::default());
            for host in early.iter().chain([&later]) {
                network.cut(world, host.machine.peer(), late.machine.peer());
            }
            join(cluster, &later).await;
            until(cluster, "the second newcomer votes", || votes(&later)).await;
            let mut elections = 0;
            while !leads(&later) {
                elections += 1;
                assert!(elections <= ELECTIONS_MAX, "the second newcomer is never elected");
                // Raft redraws its election timeout only at a start or a campaign, so a peer
                // that drew a long one would lose every election.
                later.end(Loss::Power);
                later.boot();
                // Every log also catches up. A leader with the longest log would always win.
                world.clock().sleep(AWAY).await;
                for host in early.iter().filter(|host| leads(host)) {
                    host.end(Loss::Power);
                }
                world.clock().sleep(AWAY).await;
                early.iter().for_each(Host::boot);
                until(cluster, "somebody leads", || cluster.hosts().iter().any(|host| leads(host)))
                    .await;
            }
            let heard = || late.node().expect("it runs").meta().status().leader.is_some();
            assert!(!heard(), "it was cut off");
            network.calm(world);
            until(cluster, "the first newcomer hears of a leader", heard).await;
            assert!(leads(&later), "the one that it did not know still leads");
        },
    );
}

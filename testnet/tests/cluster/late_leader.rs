//! Followers replace a leader whose messages all arrive late, even though they still receive them.

use std::time::Duration;

use shoal_testnet::sim::LinkHabits;

use super::formed::{leads, on_cluster, store, until, votes};

/// Longer than any Raft RPC timeout.
const DELAY: Duration = Duration::from_secs(1);

#[test]
fn others_write_while_their_leader_is_a_second_late() {
    for (seed, peers) in (1..=10).zip([3, 5].into_iter().cycle()) {
        on_cluster(
            seed,
            peers,
            |_| {},
            async |cluster| {
                let hosts = cluster.hosts();
                until(cluster, "all vote", || hosts.iter().all(|host| votes(host))).await;
                let (late, others): (Vec<_>, Vec<_>) = hosts.iter().partition(|host| leads(host));
                let gateway = others[0].node().expect("it runs");
                store(&gateway, 4_000).await;
                let habits = LinkHabits { delay: (DELAY, DELAY), ..LinkHabits::default() };
                for other in &others {
                    cluster.world.network().set_habits(
                        late[0].machine.peer(),
                        other.machine.peer(),
                        habits,
                    );
                }
                // The leader keeps resending this entry, which followers also treat as a heartbeat.
                store(&gateway, 4_000).await;
                until(cluster, "another one leads", || others.iter().any(|host| leads(host))).await;
            },
        );
    }
}

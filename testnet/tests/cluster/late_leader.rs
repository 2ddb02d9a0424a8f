//! A leader all of whose messages are late: the others hear it still, and elect another one all the same.

use std::time::Duration;

use shoal_testnet::sim::LinkHabits;

use super::formed::{leads, on_cluster, store, until, votes};

/// Longer than anybody waits for an answer of the agreement.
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
                // Its entry is sent again and again, which is a sign of life as well.
                store(&gateway, 4_000).await;
                until(cluster, "another one leads", || others.iter().any(|host| leads(host))).await;
            },
        );
    }
}

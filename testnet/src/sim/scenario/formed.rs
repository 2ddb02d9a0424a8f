//! A cluster that has formed, for tests that harm it in one way alone.

use std::sync::Arc;
use std::time::Duration;

use node::peers::Placements;

use super::cluster::{Cluster, Host};
use super::operator;
use super::plan::Plan;
use crate::sim::oracle::Oracle;
use crate::sim::world;

/// How often a test looks: before a newcomer can hear of anything.
const PAUSE: Duration = Duration::from_millis(1);
/// How long anything may take that it waits for.
const PATIENCE: Duration = Duration::from_secs(60);

/// Runs a test against a cluster of so many peers, whose drawn plan `change` may change.
pub(super) fn on_cluster(
    seed: u64,
    peers: usize,
    change: impl FnOnce(&mut Plan),
    test: impl AsyncFnOnce(&Arc<Cluster>),
) {
    let body = async |world: world::World| {
        let mut plan = Plan::draw(&mut world.prng(), Some(peers));
        change(&mut plan);
        let (oracle, placements) = (Oracle::new(&world), Placements::default());
        let cluster = Cluster::new(&world, &oracle, plan, placements);
        assert!(operator::form(&cluster).await, "the cluster forms");
        test(&cluster).await;
    };
    world::run(seed, false, body).expect("there is a runtime");
}

/// Waits until something is so, and fails the test where it does not come to be.
pub(super) async fn until(cluster: &Cluster, what: &str, is_so: impl Fn() -> bool) {
    let clock = cluster.world.clock();
    let end = clock.nanos() + u64::try_from(PATIENCE.as_nanos()).expect("a minute is short");
    while !is_so() {
        assert!(clock.nanos() < end, "{what} within {PATIENCE:?}");
        clock.sleep(PAUSE).await;
    }
}

/// Has one more machine join through the first.
pub(super) async fn join(cluster: &Cluster, host: &Arc<Host>) {
    operator::invite(cluster, &cluster.hosts()[0], host).await;
    host.boot();
    until(cluster, "a new peer is admitted", || host.node().is_some()).await;
}

/// Says whether a peer leads, as far as it knows.
pub(super) fn leads(host: &Host) -> bool {
    host.node().is_some_and(|node| node.meta().status().is_leader)
}

/// Says whether it votes.
pub(super) fn votes(host: &Host) -> bool {
    host.node().is_some_and(|node| {
        let status = node.meta().status();
        status.voters().contains(&status.raft_id)
    })
}

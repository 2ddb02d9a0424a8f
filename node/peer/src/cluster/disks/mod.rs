//! Watches a peer's disks: notices failures, brings back what works again, and tells the other members.

mod retry;
mod weight;

use std::time::Duration;

use node_runtime::env::{Disk, Env};
use node_services::store::Store;
use tracing::debug;

use super::ClusterContext;

/// How often the disks are checked. A check does not wake a sleeping device.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Runs until the peer stops.
pub(crate) async fn follow_disks<E: Env>(
    context: ClusterContext<E>,
    store: Store<E>,
    offline_timeout: Duration,
) {
    let env = &context.env;
    env.spawn("disks.weight", weight::follow(context.clone(), store.clone(), offline_timeout));
    env.spawn("disks.reread", retry::reread(env.clone(), store.clone()));
    let volumes = env.disk().volumes();
    let has_separate = volumes.iter().any(|volume| volume.is_separate);
    for volume in (0..volumes.len()).filter(|_| has_separate) {
        env.spawn("disks.reattach", retry::reattach(env.clone(), store.clone(), volume));
    }
    let observe = || (store.absent_segments().len(), store.returns());
    let mut announced = observe();
    let mut previous = announced;
    loop {
        env.sleep_until(env.now().after(POLL_INTERVAL)).await;
        if has_separate && let Err(err) = store.check_disks().await {
            debug!(%err, "cannot check the disks");
        }
        let current = observe();
        // Each announcement starts a repair round on every member, so wait until the blocks have stopped returning.
        if current == previous && current != announced {
            context.peers.renew_incarnation().await;
            announced = current;
        }
        previous = current;
    }
}

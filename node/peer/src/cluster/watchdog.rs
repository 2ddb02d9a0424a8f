//! Stops a peer whose disk hangs.
//!
//! Such a peer would still appear online, so it would never be replaced as a replica or repair
//! coordinator. The watchdog does no disk I/O itself. It spares a peer that holds the only replicas
//! or whose vote is needed.

use std::time::Duration;

use node_runtime::env::Env;
use node_services::store::Store;
use protocol_base::limits::STORE_STALL_MAX;

use super::ClusterContext;

/// How often the store's progress is checked.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Runs until the store stalls, then marks it failed.
pub(crate) async fn watchdog<E: Env>(context: ClusterContext<E>, store: Store<E>) {
    let mut seen = None;
    let mut stalled = Duration::ZERO;
    while stalled < STORE_STALL_MAX || !context.can_stop_safely() {
        context.env.sleep_until(context.env.now().after(POLL_INTERVAL)).await;
        let step = store.writer_progress();
        // Count polls instead of elapsed time, so that a suspended process is not mistaken for a
        // hung disk.
        stalled =
            if step.is_some() && step == seen { stalled + POLL_INTERVAL } else { Duration::ZERO };
        seen = step;
    }
    store.fail(format!("a disk write has been stalled for {} s", stalled.as_secs()));
}

//! Ending a peer whose disk hangs.
//!
//! It would go on saying that it lives, so that nobody would take its place as a holder or as a steward. Owns nothing. Never: touches the
//! disk; ends a peer whose blocks nobody else holds, or whose vote is needed.

use std::time::Duration;

use protocol::limits::STORE_STALL_MAX;

use super::ClusterContext;
use crate::env::Env;
use crate::store::Store;

/// How often the store is looked at.
const LOOK: Duration = Duration::from_secs(5);

/// Watches the store until it gives it up.
pub(crate) async fn watchdog<E: Env>(context: ClusterContext<E>, store: Store<E>) {
    let (mut seen, mut stalled) = (None, Duration::ZERO);
    while stalled < STORE_STALL_MAX || !context.can_be_spared() {
        context.env.sleep_until(context.env.now().after(LOOK)).await;
        let step = store.step_under_way();
        // Looks count, and not the clock: the disk is not to blame while the whole process stands.
        stalled = if step.is_some() && step == seen { stalled + LOOK } else { Duration::ZERO };
        seen = step;
    }
    store.give_up(format!("a write has not returned for {} s", stalled.as_secs()));
}

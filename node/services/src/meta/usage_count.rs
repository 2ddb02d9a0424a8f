//! The leader's task that backfills usage counters for buckets and pins created before
//! feature level 3.
//!
//! The position is in the replicated state, so a new leader continues where the last one stopped.

use std::time::Duration;

use node_runtime::env::Env;
use protocol_base::Fault;
use protocol_metadata::metadata::{Actor, Op, QuotaOp, query};
use tracing::debug;

use super::handle::Meta;
use super::read::Freshness;

/// How often to check whether the level was raised.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after each step, which leaves time for client writes.
const STEP_PAUSE: Duration = Duration::from_millis(20);

const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn run<E: Env>(meta: Meta<E>) {
    loop {
        let has_advanced = advance(&meta).await.unwrap_or_else(|fault| {
            debug!(err = %fault, "cannot count the usage of existing data");
            false
        });
        let pause = if has_advanced { STEP_PAUSE } else { POLL_INTERVAL };
        meta.env().sleep_until(meta.env().now().after(pause)).await;
    }
}

async fn advance<E: Env>(meta: &Meta<E>) -> Result<bool, Fault> {
    let is_counting = meta.read(Freshness::Local, query::is_counting_usage).await?;
    if is_counting {
        meta.propose(Op::Quota(QuotaOp::Count), Actor::System, PROPOSAL_TIMEOUT).await?;
    }
    Ok(is_counting)
}

//! The leader's task that backfills usage counters for buckets and pins created before
//! feature level 3, and sweeps the buckets with thinned history.
//!
//! The position is in the replicated state, so a new leader continues where the last one stopped.

use std::time::Duration;

use node_runtime::env::Env;
use protocol_base::Fault;
use protocol_metadata::metadata::{Actor, Op, QuotaOp, Source, query, thinning};
use tracing::debug;

use super::handle::Meta;
use super::read::Freshness;

/// How often to check for work.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after each step, which leaves time for client writes.
const STEP_PAUSE: Duration = Duration::from_millis(20);

const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn run<E: Env>(meta: Meta<E>) {
    loop {
        let has_advanced = advance(&meta).await.unwrap_or_else(|fault| {
            debug!(err = %fault, "cannot count or thin existing data");
            false
        });
        let pause = if has_advanced { STEP_PAUSE } else { POLL_INTERVAL };
        meta.env().sleep_until(meta.env().now().after(pause)).await;
    }
}

async fn advance<E: Env>(meta: &Meta<E>) -> Result<bool, Fault> {
    let next = |state: &dyn Source| match query::is_counting_usage(state)? {
        true => Ok(Some(QuotaOp::Count)),
        false => Ok(thinning::has_due_sweep(state)?.then_some(QuotaOp::Sweep)),
    };
    let Some(op) = meta.read(Freshness::Local, next).await? else { return Ok(false) };
    meta.propose(Op::Quota(op), Actor::System, PROPOSAL_TIMEOUT).await?;
    Ok(true)
}

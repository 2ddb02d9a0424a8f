//! The leader's task that scans buckets for the versions that a change of class makes pending.
//!
//! Each scan's position is in the replicated state, so a new leader continues where the last one
//! stopped, and a duplicate step is harmless.

use std::time::Duration;

use node_runtime::env::Env;
use protocol_base::Fault;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_metadata::metadata::{Actor, ClassOp, Op, query};
use tracing::debug;

use super::handle::Meta;
use super::read::Freshness;

/// How often to look for new scans.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after each step, which leaves time for client writes.
const STEP_PAUSE: Duration = Duration::from_millis(20);

const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn run<E: Env>(meta: Meta<E>) {
    loop {
        match advance_all(&meta).await {
            Ok(true) => continue,
            Ok(false) => {}
            Err(fault) => debug!(err = %fault, "cannot scan a bucket for versions to convert"),
        }
        meta.env().sleep_until(meta.env().now().after(POLL_INTERVAL)).await;
    }
}

/// Gives each scan one step. Returns whether there was any.
async fn advance_all<E: Env>(meta: &Meta<E>) -> Result<bool, Fault> {
    let scans =
        meta.read(Freshness::Local, |state| query::class_scans(state, LIST_ROWS_MAX)).await?;
    for bucket in scans.iter().cloned() {
        meta.propose(Op::Class(ClassOp::Scan { bucket }), Actor::System, PROPOSAL_TIMEOUT).await?;
        meta.env().sleep_until(meta.env().now().after(STEP_PAUSE)).await;
    }
    Ok(!scans.is_empty())
}

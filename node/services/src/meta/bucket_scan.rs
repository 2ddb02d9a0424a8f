//! The leader's task that advances the scans of buckets and folders whose visibility changed.
//!
//! Each scan's position is in the replicated state, so a new leader continues where the last one
//! stopped, and a duplicate step is harmless.

use std::time::Duration;

use node_runtime::env::Env;
use protocol_base::Fault;
use protocol_metadata::metadata::{Actor, BucketName, Op, query};
use tracing::debug;

use super::handle::Meta;
use super::read::Freshness;

/// How often to look for new scans.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after each step, which leaves time for client writes and for the search indexers.
const STEP_PAUSE: Duration = Duration::from_millis(20);

const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn run<E: Env>(meta: Meta<E>) {
    loop {
        match advance_all(&meta).await {
            Ok(true) => continue,
            Ok(false) => {}
            Err(fault) => debug!(err = %fault, "cannot update the catalog for a bucket"),
        }
        meta.env().sleep_until(meta.env().now().after(POLL_INTERVAL)).await;
    }
}

/// Gives each scan one step, so that a large bucket does not delay the others. Returns whether any
/// scan advanced.
async fn advance_all<E: Env>(meta: &Meta<E>) -> Result<bool, Fault> {
    let mut after: Option<BucketName> = None;
    let mut has_advanced = false;
    loop {
        let next = meta.read(Freshness::Local, move |state| {
            let next = query::scanning_buckets(state, after.as_ref(), 1)?.pop();
            let Some(bucket) = next else { return Ok(None) };
            Ok(Some((query::scan_budget(state, &bucket)?, bucket)))
        });
        let Some((budget, bucket)) = next.await? else { return Ok(has_advanced) };
        after = Some(bucket.clone());
        if budget > 0 {
            meta.propose(Op::ScanBucket { bucket }, Actor::System, PROPOSAL_TIMEOUT).await?;
            meta.env().sleep_until(meta.env().now().after(STEP_PAUSE)).await;
            has_advanced = true;
        }
    }
}

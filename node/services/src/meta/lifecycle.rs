//! The leader's task that applies S3 lifecycle rules.
//!
//! It reads local state, because the state machine checks each command again.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use node_runtime::env::Env;
use protocol_base::{Fault, Instant};
use protocol_metadata::metadata::s3::{LifecycleScan, query};
use protocol_metadata::metadata::{Actor, BucketName, Op};
use tracing::debug;

use super::handle::Meta;
use super::read::Freshness;

/// How often to look for new or changed rules.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// How often a bucket with unchanged rules is scanned. Rules count in whole days.
const SCAN_INTERVAL: Duration = Duration::from_secs(3600);

const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Concurrent proposals: enough to share log syncs, and few enough not to delay clients.
const PROPOSALS_MAX: usize = 8;

/// The revision of each bucket's rules at its last scan, and when the next one is due.
type Schedule = BTreeMap<BucketName, (u64, Instant)>;

pub(super) async fn expire<E: Env>(meta: Meta<E>) {
    let mut schedule = Schedule::new();
    loop {
        meta.env().sleep_until(meta.env().now().after(POLL_INTERVAL)).await;
        if let Err(fault) = scan_due_buckets(&meta, &mut schedule).await {
            debug!(err = %fault, "cannot apply lifecycle rules");
        }
    }
}

async fn scan_due_buckets<E: Env>(meta: &Meta<E>, schedule: &mut Schedule) -> Result<(), Fault> {
    let now = meta.env().now();
    schedule.retain(|_, (_, due)| *due > now);
    let mut after: Option<BucketName> = None;
    loop {
        let page = meta
            .read(Freshness::Local, move |state| query::lifecycle_revisions(state, after.as_ref()))
            .await?;
        let Some((last, _)) = page.last() else { return Ok(()) };
        after = Some(last.clone());
        for (bucket, revision) in page {
            if schedule.get(&bucket).is_none_or(|(scanned, _)| *scanned != revision) {
                scan(meta, LifecycleScan::new(bucket.clone(), revision)).await?;
                schedule.insert(bucket, (revision, meta.env().now().after(SCAN_INTERVAL)));
            }
        }
    }
}

async fn scan<E: Env>(meta: &Meta<E>, mut scan: LifecycleScan) -> Result<(), Fault> {
    let mut pacer = meta.walk_pacer();
    while !scan.is_done() {
        pacer.begin_step();
        let now = meta.env().wall();
        let step = meta.read(Freshness::Local, move |state| {
            let mut next = scan.clone();
            Ok((next.step(state, now)?, next))
        });
        let (ops, next) = step.await?;
        scan = next;
        pacer.rest().await;
        stream::iter(ops)
            .map(|op| meta.propose(Op::S3(op), Actor::System, PROPOSAL_TIMEOUT))
            .buffered(PROPOSALS_MAX)
            .try_collect::<Vec<_>>()
            .await?;
    }
    Ok(())
}

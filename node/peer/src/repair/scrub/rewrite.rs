//! Rewrites corrupt replicas as soon as the store reports them.
//!
//! A corrupt replica keeps its references, so only the bytes need replacing. Each rewrite is a
//! queue job: this peer fetches the block, or an idle holder sends it. A block with no reachable
//! replica is left to anti-entropy.

use std::collections::BTreeSet;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use node_runtime::env::Env;
use protocol_base::limits::WORK_JOBS_MAX;
use protocol_base::{Cid, Fault, OwnerId, PeerId};
use protocol_blocks::repair::Restore;
use protocol_blocks::work::JobKind;
use tokio::sync::mpsc;
use tracing::debug;

use super::ScrubMetrics;
use crate::repair::{Heal, RepairContext, lost};

/// Queued rewrites: a quarter of the queue, so that a failing disk leaves room for other work.
const JOBS_MAX: usize = WORK_JOBS_MAX / 4;

/// Rewrites reported blocks until the peer stops.
pub(crate) async fn rewrite<E: Env>(
    context: RepairContext<E>,
    heal: Heal,
    metrics: ScrubMetrics,
    mut corrupt: mpsc::Receiver<Cid>,
) {
    let mut in_flight = BTreeSet::new();
    let mut jobs = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased; // completions free slots
            Some((cid, outcome)) = jobs.next(), if !jobs.is_empty() => {
                in_flight.remove(&cid);
                match outcome {
                    Ok(true) => {
                        metrics.repaired_blocks.inc();
                        debug!(%cid, "corrupt replica rewritten");
                    }
                    // The block is no longer referenced.
                    Ok(false) => {}
                    Err(fault) => {
                        metrics.repair_failures.inc();
                        debug!(%cid, err = %fault, "cannot rewrite corrupt replica");
                        // Anti-entropy also finds misplaced replicas, and retries until one
                        // appears.
                        heal.call();
                    }
                }
            }
            found = corrupt.recv(), if in_flight.len() < JOBS_MAX => {
                let Some(cid) = found else { return };
                if in_flight.insert(cid) {
                    let context = context.clone();
                    jobs.push(async move { (cid, rewrite_one(&context, cid).await) });
                }
            }
        }
    }
}

/// Runs one rewrite and returns whether the local replica is now intact.
async fn rewrite_one<E: Env>(context: &RepairContext<E>, cid: Cid) -> Result<bool, Fault> {
    let (own, copies, sources) = {
        let view = context.peers.view();
        let own = view.own();
        // Include offline holders, which may return before the job runs.
        let holders = view.holders(&cid).into_iter().map(|holder| holder.peer);
        (
            own,
            view.other_online_replicas(&cid),
            holders.filter(|holder| *holder != own).collect::<Vec<PeerId>>(),
        )
    };
    let copies = cid.class().equivalent_copies(u8::try_from(copies).unwrap_or(u8::MAX));
    let restore = Restore { owner: OwnerId::REPAIR, target: own, sources };
    // The block's size is unknown, so the budget is charged afterwards.
    if let Err(fault) =
        context.work.submit_and_wait(restore.job(JobKind::Scrub, cid, 0, copies)).await
    {
        lost::record_if_lost(context, cid).await?;
        return Err(fault);
    }
    Ok(context.store.has(vec![cid]).await? == [true])
}

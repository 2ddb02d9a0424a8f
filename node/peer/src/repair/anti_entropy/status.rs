//! Repair status of this peer and of the cluster.
//!
//! Each partition has one repair coordinator, so the cluster's status is the sum over its peers.

use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use node_runtime::env::Env;
use node_services::calls::GetRepairStatus;
use node_services::work::Work;
use protocol_base::wire::Class;
use protocol_base::{Fault, PeerId};
use protocol_blocks::repair::{RepairStatus, Restore};
use protocol_blocks::work::JobKind;
use tracing::debug;

use super::Heal;
use crate::repair::{RepairContext, Scrub};

/// Timeout for a peer's status. It is short because a client is waiting.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Peers contacted concurrently.
const FANOUT_MAX: usize = 64;

/// Returns this peer's scrub progress and the repair status of the partitions that it coordinates,
/// or else of the replicas that its uploads have left to repair.
///
/// # Errors
/// [`Kind::Unavailable`] during shutdown.
pub async fn repair_status(heal: &Heal, scrub: &Scrub, work: &Work) -> Result<RepairStatus, Fault> {
    let mut status = heal.status().await?;
    let (queue, failed_jobs) = work.inspect().await?;
    // An upload queues the replicas of a slow peer, which no plan has until the next round.
    if let Some(&queued) = queue.by_kind.get(&JobKind::Repair)
        && status.blocks_missing_copies == 0
        && !status.is_more
    {
        status.blocks_missing_copies = queued as u64;
        status.blocks_by_missing_copies = vec![queued as u64];
        status.bytes_missing = queue.bytes;
        status.left_ms = None;
    }
    let copies = failed_jobs.iter().filter(|failed| Restore::of(&failed.job.spec).is_some());
    let copies_given_up = copies.count() as u64;
    Ok(RepairStatus { scrub: scrub.progress().await?, copies_given_up, ..status })
}

/// Adds the status of all other online peers to the local one. If a peer does not respond, the sum
/// is marked as incomplete.
pub(crate) async fn cluster_repair_status<E: Env>(
    context: &RepairContext<E>,
    mut total: RepairStatus,
) -> RepairStatus {
    let others: Vec<PeerId> = {
        let view = context.peers.view();
        let online = view.peers().keys().copied().filter(|peer| view.is_online(*peer));
        online.filter(|peer| *peer != view.own()).collect()
    };
    let requests =
        others.into_iter().map(|peer| async move { (peer, request_status(context, peer).await) });
    let mut requests = stream::iter(requests).buffer_unordered(FANOUT_MAX);
    while let Some((peer, response)) = requests.next().await {
        match response {
            Ok(status) => total = total.and(&status),
            Err(fault) => {
                debug!(%peer, err = %fault, "cannot get repair status from peer");
                total.is_more = true;
            }
        }
    }
    total
}

async fn request_status<E: Env>(
    context: &RepairContext<E>,
    peer: PeerId,
) -> Result<RepairStatus, Fault> {
    context.rpc.call(peer, Class::Control, GetRepairStatus, STATUS_TIMEOUT).await
}

//! Hands the replicas that an upload did not write to the work queue.

use std::sync::Arc;

use node_runtime::env::Env;
use node_services::peers::View;
use protocol_base::placement::Partition;
use protocol_base::{Cid, PeerId};
use protocol_blocks::repair::Restore;
use protocol_blocks::work::{JobKind, JobSpec};

use super::UploadTask;
use crate::objects::ObjectContext;

/// Returns an online source in the target's zone. A fragment has none, because it is computed from
/// the fragments of several peers.
pub(crate) fn source_in_zone(view: &View, cid: &Cid, restore: &Restore) -> Option<PeerId> {
    restore.sources.iter().copied().find(|source| {
        !cid.is_fragment()
            && *source != restore.target
            && view.is_online(*source)
            && view.is_same_zone(*source, restore.target)
    })
}

impl<E: Env> UploadTask<E> {
    /// Queues repair jobs for assigned peers that are online but were too busy or too slow.
    /// Anti-entropy covers offline peers, and jobs that do not fit in the queue.
    pub(super) fn queue_missing_replicas(&self, cid: Cid, bytes_len: u32, stored: Vec<PeerId>) {
        let view = self.context.peers.view();
        let owner = self.owner;
        let holders = view.placement().replica_set(Partition::of(&cid));
        let mut lacking: Vec<PeerId> =
            holders.filter(|peer| view.is_online(*peer) && !stored.contains(peer)).collect();
        while let Some(first) = lacking.pop() {
            let mut restore = Restore { owner, target: first, sources: stored.clone() };
            let job = repair_job(&self.context, cid, bytes_len, &restore);
            let is_neighbour = |peer: PeerId| view.is_same_zone(peer, first);
            let would_cross_again = !stored.iter().copied().any(is_neighbour)
                && lacking.iter().copied().any(is_neighbour);
            let slots = Arc::clone(&self.context.state.handoffs);
            let Some(slot) = slots.try_acquire_owned().ok().filter(|_| would_cross_again) else {
                self.context.work.try_submit(job);
                continue;
            };
            let neighbours: Vec<PeerId> =
                lacking.extract_if(.., |peer| is_neighbour(*peer)).collect();
            let context = self.context.clone();
            self.context.env.spawn("upload.handoff", async move {
                if context.work.submit_and_wait(job).await.is_ok() {
                    restore.sources.insert(0, first);
                }
                for target in neighbours {
                    restore.target = target;
                    context.work.try_submit(repair_job(&context, cid, bytes_len, &restore));
                }
                drop(slot);
            });
        }
    }
}

/// Returns the job for one replica. It is reserved for another peer if that keeps the block within
/// the target's zone, or keeps a slow peer's backlog off the gateway's link.
fn repair_job<E: Env>(
    context: &ObjectContext<E>,
    cid: Cid,
    bytes_len: u32,
    restore: &Restore,
) -> JobSpec {
    let view = context.peers.view();
    let own = view.own();
    let is_remote = !view.is_same_zone(own, restore.target);
    let holder = source_in_zone(&view, &cid, restore).filter(|_| is_remote).or_else(|| {
        let sources = restore.sources.iter().copied();
        let others = sources.filter(|source| *source != own && !context.is_slow_peer(*source));
        let nearest = others.min_by_key(|source| !view.is_same_zone(own, *source));
        nearest.filter(|source| {
            context.is_slow_peer(restore.target) && (is_remote || view.is_same_zone(own, *source))
        })
    });
    let copies = u8::try_from(restore.sources.len()).unwrap_or(u8::MAX);
    JobSpec { holder, ..restore.job(JobKind::Repair, cid, bytes_len, copies) }
}

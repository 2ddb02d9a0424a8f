//! Restores several small blocks on one target, sharing requests, index lookups and a sync.
//!
//! This handles the common case: the target lacks the block and the first source has it. The caller
//! passes any other block to [`super::restore`], which tries further sources and fallback peers.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::future::join_all;
use node_runtime::env::Env;
use node_services::calls::{GetBlocks, PutBlocks};
use protocol_base::limits::BLOCK_REQUEST_TIMEOUT;
use protocol_base::wire::{BlockOutcome, Class, OwnedBlock};
use protocol_base::{Cid, Fault, PeerId};
use protocol_blocks::repair::Restore;
use tracing::debug;

use super::RestoreOutcome;
use crate::objects::replica::{has_each, mismatched_response};
use crate::repair::{RepairContext, gc};

/// Copies the blocks of `jobs`, which have the same target. Returns each job's outcome and bytes
/// sent, or `None` if it must run individually. The target verifies every block.
pub(super) async fn restore_batch<E: Env>(
    context: &RepairContext<E>,
    jobs: &[(Cid, Restore)],
) -> Result<Vec<Option<(RestoreOutcome, u64)>>, Fault> {
    let mut results = vec![None; jobs.len()];
    let Some(target) = jobs.first().map(|(_, job)| job.target) else { return Ok(results) };
    if context.is_full(target) {
        return Ok(results);
    }
    let dead = gc::dead_owners(context, jobs.iter().map(|(_, job)| job.owner).collect()).await?;
    let cids = jobs.iter().map(|(cid, _)| *cid).collect();
    let held = has_each(&context.objects, cids, target, Class::Background).await?;
    let mut by_source: BTreeMap<PeerId, Vec<usize>> = BTreeMap::new();
    for (position, ((_, job), is_held)) in jobs.iter().zip(held).enumerate() {
        if dead.contains(&job.owner) {
            results[position] = Some((RestoreOutcome::Unwanted, 0));
        } else if !is_held && let Some(source) = best_source(context, &job.sources) {
            by_source.entry(source).or_default().push(position);
        }
    }

    let mut reads = Vec::new();
    for (source, positions) in &by_source {
        let cids = positions.iter().map(|position| jobs[*position].0).collect();
        reads.push(get_blocks(context, *source, cids));
    }
    let reads = join_all(reads).await;
    let mut sent = Vec::new();
    let mut blocks = Vec::new();
    for ((source, positions), read) in by_source.into_iter().zip(reads) {
        let read = read.unwrap_or_else(|fault| {
            debug!(peer = %source, err = %fault, "cannot read a repair batch");
            Vec::new()
        });
        for (position, bytes) in positions.into_iter().zip(read) {
            let Some(bytes) = bytes else { continue };
            let (cid, job) = &jobs[position];
            sent.push((position, bytes.len() as u64));
            blocks.push(OwnedBlock { cid: *cid, owner: job.owner, bytes });
        }
    }
    if blocks.is_empty() {
        return Ok(results);
    }

    let stored = put_blocks(context, target, blocks).await.unwrap_or_else(|fault| {
        debug!(peer = %target, err = %fault, "cannot write a repair batch");
        Vec::new()
    });
    for ((position, bytes), outcome) in sent.into_iter().zip(stored) {
        results[position] = outcome.map(|outcome| match outcome {
            BlockOutcome::Stored => (RestoreOutcome::Block, bytes),
            BlockOutcome::AlreadyHeld => (RestoreOutcome::Reference, bytes),
        });
    }
    Ok(results)
}

/// Returns this peer if it is a source, or else an online source, preferably in its zone.
fn best_source<E: Env>(context: &RepairContext<E>, sources: &[PeerId]) -> Option<PeerId> {
    let view = context.peers.view();
    let online = sources.iter().copied().filter(|source| view.is_online(*source));
    online.min_by_key(|source| (*source != view.own(), !view.is_same_zone(*source, view.own())))
}

fn is_local<E: Env>(context: &RepairContext<E>, peer: PeerId) -> bool {
    peer == context.peers.view().own()
}

async fn get_blocks<E: Env>(
    context: &RepairContext<E>,
    peer: PeerId,
    cids: Vec<Cid>,
) -> Result<Vec<Option<Bytes>>, Fault> {
    if is_local(context, peer) {
        return Ok(context.store.get_batch(&cids).await?);
    }
    context.rpc.call(peer, Class::Background, GetBlocks(cids), BLOCK_REQUEST_TIMEOUT).await
}

async fn put_blocks<E: Env>(
    context: &RepairContext<E>,
    peer: PeerId,
    blocks: Vec<OwnedBlock>,
) -> Result<Vec<Option<BlockOutcome>>, Fault> {
    if is_local(context, peer) {
        return Ok(context.store.put_batch(blocks).await);
    }
    let count = blocks.len();
    let call = context.rpc.call(peer, Class::Background, PutBlocks(blocks), BLOCK_REQUEST_TIMEOUT);
    let outcomes = call.await?;
    if outcomes.len() == count { Ok(outcomes) } else { Err(mismatched_response(peer)) }
}

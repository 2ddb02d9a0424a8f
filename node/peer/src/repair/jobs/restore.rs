//! Restores one missing replica, fragment or reference on a target peer. The target verifies the
//! bytes before it stores them.

use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::erasure::Coding;
use protocol_base::wire::{BlockOutcome, Class};
use protocol_base::{Cid, Fault, Kind, OwnerId, PeerId};
use protocol_blocks::repair::Restore;
use protocol_blocks::transfer::Candidate;
use protocol_metadata::metadata::{Source, UploadState, query};
use tracing::debug;

use super::source::block_for;
use crate::objects::{ClaimOutcome, ReplicaWrite, replica};
use crate::repair::{RepairContext, gc};

/// Marks a copy that failed for lack of space. A dead letter stores only the text of its error, so
/// these words must not change.
pub(crate) const NO_ROOM: &str = "has no room for a replica";

/// The result of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RestoreOutcome {
    /// The block was copied.
    Block,
    /// The target had the block and added the reference.
    Reference,
    /// The block is no longer needed or is already intact.
    Unwanted,
}

/// Ensures that the target stores the block. Also returns the bytes sent, even if they were
/// redundant.
///
/// # Errors
/// Fails if no source supplies the block or the target rejects it. On [`Kind::Full`], fallback
/// peers store extra replicas where possible.
pub(crate) async fn restore<E: Env>(
    context: &RepairContext<E>,
    cid: Cid,
    job: &Restore,
) -> Result<(RestoreOutcome, u64), Fault> {
    let Restore { owner, target, sources } = job;
    let copy = || {
        let context = context.objects.as_ref().clone();
        let class = Class::Background;
        ReplicaWrite { context, cid, bytes: None, owner: *owner, class }
    };
    let is_rewrite = *owner == OwnerId::REPAIR;
    if is_rewrite {
        if replica::has(&context.objects, cid, *target, Class::Background).await? {
            return Ok((RestoreOutcome::Unwanted, 0));
        }
    } else if !gc::dead_owners(context, vec![*owner]).await?.is_empty()
        || is_complete_here(context, cid, job).await?
    {
        return Ok((RestoreOutcome::Unwanted, 0));
    } else {
        match copy().claim(*target).await {
            Ok(ClaimOutcome::Held { .. }) => return Ok((RestoreOutcome::Reference, 0)),
            Ok(ClaimOutcome::NotHeld) => {}
            // There is not even room for a reference.
            Err(fault) if fault.kind == Kind::Full => context.note_full(*target),
            Err(fault) => return Err(fault),
        }
    }
    if !context.is_full(*target) {
        let (sent, length) = match push_local(context, job, copy()).await {
            Some(pushed) => pushed,
            None => {
                let block = Box::pin(block_for(context, cid, sources)).await;
                // An interrupted upload can leave too few fragments of a block that was never
                // acknowledged. That is not a failure of repair.
                if block.is_err()
                    && cid.is_fragment()
                    && !is_rewrite
                    && is_uncommitted(context, *owner).await?
                {
                    return Ok((RestoreOutcome::Unwanted, 0));
                }
                let block = block?;
                let needed = cid.class().coding().map_or(1, Coding::needed);
                let length = block.len().div_ceil(needed) as u64;
                (copy().send_block(*target, block).await, length)
            }
        };
        match sent {
            Ok(BlockOutcome::Stored) => return Ok((RestoreOutcome::Block, length)),
            Ok(BlockOutcome::AlreadyHeld) if is_rewrite => {
                return Ok((RestoreOutcome::Unwanted, length));
            }
            // The block arrived in the meantime for another owner.
            Ok(BlockOutcome::AlreadyHeld) => return Ok((RestoreOutcome::Reference, length)),
            // The target no longer references the block.
            Err(fault) if is_rewrite && fault.kind == Kind::NotFound => {
                return Ok((RestoreOutcome::Unwanted, length));
            }
            Err(fault) if fault.kind == Kind::Full => context.note_full(*target),
            Err(fault) => return Err(fault),
        }
    }
    if !is_rewrite {
        place_fallbacks(context, &cid, copy).await;
    }
    Err(Fault::new(
        Kind::Full,
        format!("peer {target} {NO_ROOM} of block {cid}; free space or add a peer"),
    ))
}

/// Returns whether this peer is the target, and has both the block and the reference, as it does after a pull.
async fn is_complete_here<E: Env>(
    context: &RepairContext<E>,
    cid: Cid,
    job: &Restore,
) -> Result<bool, Fault> {
    let own = context.peers.view().own();
    Ok(job.target == own
        && context.store.has(vec![cid]).await? == [true]
        && context.store.referenced(vec![cid], vec![job.owner]).await? == [true])
}

/// Returns whether `upload` has written fragments directly and is not committed.
async fn is_uncommitted<E: Env>(
    context: &RepairContext<E>,
    upload: OwnerId,
) -> Result<bool, Fault> {
    let read = move |state: &dyn Source| {
        Ok(query::upload_state(state, upload)? == UploadState::InProgress
            && !query::upload_form(state, upload)?.codings().is_empty())
    };
    context.meta.read(Freshness::Local, read).await
}

/// Sends the local replica to a remote target without hashing it, because the store checks its
/// checksum and the target its CID. Returns the target's response and the bytes sent, or `None` if
/// there is no usable local replica.
async fn push_local<E: Env>(
    context: &RepairContext<E>,
    job: &Restore,
    copy: ReplicaWrite<E>,
) -> Option<(Result<BlockOutcome, Fault>, u64)> {
    let own = context.peers.view().own();
    if copy.cid.is_fragment() || job.target == own || !job.sources.contains(&own) {
        return None;
    }
    let bytes = context.store.get(copy.cid).await.ok()??;
    let length = bytes.len() as u64;
    match copy.send(job.target, bytes).await {
        // The bytes do not match the CID. `block_for` marks the replica corrupt and tries the others.
        Err(fault) if fault.kind == Kind::Invalid => None,
        sent => Some((sent, length)),
    }
}

/// Reaches the replication factor on peers with free space, as an upload would. They keep their
/// replicas until all assigned peers have the block. The next round detects any failure here.
async fn place_fallbacks<E: Env>(
    context: &RepairContext<E>,
    cid: &Cid,
    copy: impl Fn() -> ReplicaWrite<E>,
) {
    let (candidates, copies) = {
        let view = context.peers.view();
        (view.candidates(cid), view.holders_wanted(cid))
    };
    let mut held = 0;
    for Candidate { peer, .. } in candidates.into_iter().filter(|candidate| candidate.usable) {
        if held == copies {
            break;
        }
        // A full peer may already have the block.
        let placed = if context.is_full(peer) {
            copy().claim(peer).await.map(|claimed| claimed != ClaimOutcome::NotHeld)
        } else {
            place(context, copy(), peer).await.map(|()| true)
        };
        match placed {
            Ok(is_held) => held += usize::from(is_held),
            Err(fault) => {
                if fault.kind == Kind::Full {
                    context.note_full(peer);
                }
                debug!(%peer, %cid, err = %fault, "cannot write fallback replica for a full peer");
            }
        }
    }
}

async fn place<E: Env>(
    context: &RepairContext<E>,
    copy: ReplicaWrite<E>,
    peer: PeerId,
) -> Result<(), Fault> {
    if copy.claim(peer).await? == ClaimOutcome::NotHeld {
        copy.send_block(peer, Box::pin(block_for(context, copy.cid, &[])).await?).await?;
    }
    Ok(())
}

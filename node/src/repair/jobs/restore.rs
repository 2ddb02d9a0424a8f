//! Restores one missing replica or reference on a target peer. The target verifies the bytes before
//! it stores them.

use std::time::Duration;

use bytes::Bytes;
use protocol::limits::BLOCK_REQUEST_TIMEOUT;
use protocol::repair::Restore;
use protocol::transfer::Candidate;
use protocol::wire::{BlockOutcome, Class, Reply, Request};
use protocol::{Cid, Fault, Kind, OwnerId, PeerId};
use tracing::debug;

use crate::env::Env;
use crate::objects::replica::{self, unexpected_reply};
use crate::objects::{ClaimOutcome, ReplicaWrite};
use crate::repair::{RepairContext, gc};

/// Timeout for the last online source. Several repairs share its uplink, and a home connection can
/// take seconds per block.
const LAST_SOURCE_TIMEOUT: Duration = Duration::from_secs(30);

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
        let (context, class) = (context.objects.as_ref().clone(), Class::Background);
        ReplicaWrite { context, cid, bytes: None, owner: *owner, class }
    };
    let is_rewrite = *owner == OwnerId::REPAIR;
    if is_rewrite {
        if replica::has(&context.objects, cid, *target, Class::Background).await? {
            return Ok((RestoreOutcome::Unwanted, 0));
        }
    } else if !gc::dead_owners(context, vec![*owner]).await?.is_empty() {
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
                let bytes = fetch(context, cid, sources).await?;
                let length = bytes.len() as u64;
                (copy().send(*target, bytes).await, length)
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
        format!("peer {target} has no room for a replica of block {cid}; free space or add a peer"),
    ))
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
    if job.target == own || !job.sources.contains(&own) {
        return None;
    }
    let bytes = context.store.get(copy.cid).await.ok()??;
    let length = bytes.len() as u64;
    match copy.send(job.target, bytes).await {
        // The bytes do not match the CID. `fetch` marks the replica corrupt and tries the others.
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
        (view.candidates(cid), view.placement().topology().copies().get())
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
            copy().place(peer).await.map(|_| true)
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

/// Returns the verified block from the first source that has it. This peer is tried first and
/// offline peers last.
///
/// # Errors
/// [`Kind::NotFound`] if there are no sources, or the last source's error.
async fn fetch<E: Env>(
    context: &RepairContext<E>,
    cid: Cid,
    sources: &[PeerId],
) -> Result<Bytes, Fault> {
    let no_source =
        || Fault::new(Kind::NotFound, format!("no replica of block {cid} is available"));
    let mut sources = sources.to_vec();
    let last_online = {
        let view = context.peers.view();
        sources.sort_by_key(|source| (*source != view.own(), !view.is_online(*source)));
        sources.iter().rfind(|source| view.is_online(**source)).copied()
    };
    let mut last = None;
    for source in sources {
        let is_last = Some(source) == last_online;
        let timeout = if is_last { LAST_SOURCE_TIMEOUT } else { BLOCK_REQUEST_TIMEOUT };
        match fetch_from(context, cid, source, timeout).await {
            Ok(bytes) => return Ok(bytes),
            Err(fault) => {
                debug!(peer = %source, %cid, err = %fault, "cannot read repair source");
                last = Some(fault);
            }
        }
    }
    Err(last.unwrap_or_else(no_source))
}

async fn fetch_from<E: Env>(
    context: &RepairContext<E>,
    cid: Cid,
    source: PeerId,
    timeout: Duration,
) -> Result<Bytes, Fault> {
    let is_own = source == context.peers.view().own();
    let bytes = if is_own {
        let missing =
            || Fault::new(Kind::NotFound, format!("block {cid} is not stored on this peer"));
        context.store.get(cid).await?.ok_or_else(missing)?
    } else {
        let get = Request::GetBlock { cid };
        let call = context.rpc.call(source, Class::Background, get, timeout);
        let Reply::Block(bytes) = call.await? else { return Err(unexpected_reply(source)) };
        bytes
    };
    let checked = bytes.clone();
    if context.env.compute(move || cid.matches(&checked)).await {
        return Ok(bytes);
    }
    context.objects.metrics.corrupt_blocks.inc();
    if is_own {
        context.store.mark_corrupt(cid).await;
    }
    Err(Fault::new(
        Kind::Corrupt,
        format!("the replica of block {cid} on peer {source} is corrupt"),
    ))
}

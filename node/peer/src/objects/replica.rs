//! Reads one block from a replica that the caller chose.
//!
//! The bytes are verified against the CID before they are cached or returned.

use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use node_runtime::cache::VerifiedBlock;
use node_runtime::env::Env;
use node_services::calls::{GetBlock, HasBlocks};
use protocol_base::fault_injection::Bug;
use protocol_base::limits::BLOCK_REQUEST_TIMEOUT;
use protocol_base::wire::Class;
use protocol_base::{Cid, Fault, Kind, PeerId};
use protocol_blocks::transfer::{Candidate, DownloadInput};

use super::ObjectContext;

/// Concurrent presence checks for one block. This covers 100 peers in a few round trips.
const FANOUT_MAX: usize = 16;

/// Reads a block from `peer` and returns the input for the download state machine. The machine
/// knows the block as `cid`, and the replica as `stored`.
pub(super) async fn read_verified<E: Env>(
    context: &ObjectContext<E>,
    cid: Cid,
    stored: Cid,
    peer: PeerId,
    is_urgent: bool,
) -> DownloadInput {
    let started = context.env.now();
    let is_local = peer == context.peers.view().own();
    let found = if is_local && !context.bugs.has(Bug::SkipHashCheck) {
        context.store.get_verified(stored).await.map_err(Fault::from)
    } else {
        get(context, stored, peer, is_urgent).await
    };
    if matches!(found, Ok(Some(_))) {
        context.metrics.block_responses.note(context.env.now().since(started));
    }
    match found {
        Ok(None) => DownloadInput::Missing { cid, peer },
        Err(Fault { kind: Kind::NotFound, .. }) => DownloadInput::Missing { cid, peer },
        Err(Fault { kind: Kind::Corrupt, .. }) => {
            context.metrics.corrupt_blocks.inc();
            DownloadInput::Corrupt { cid, peer }
        }
        Err(fault) => DownloadInput::Failed { cid, peer, kind: fault.kind },
        // Unverified bytes never enter the cache.
        Ok(Some(bytes)) if context.bugs.has(Bug::SkipHashCheck) => {
            DownloadInput::Got { cid, peer, bytes }
        }
        Ok(Some(bytes)) => {
            let checked = if is_local {
                Some(VerifiedBlock::from_store(stored, bytes))
            } else {
                VerifiedBlock::verify(&context.env, stored, bytes).await
            };
            if let Some(block) = checked {
                context.cache.offer(&context.env, &block).await;
                return DownloadInput::Got { cid, peer, bytes: block.into_bytes() };
            }
            context.metrics.corrupt_blocks.inc();
            DownloadInput::Corrupt { cid, peer }
        }
    }
}

/// Returns a replica's verified bytes without caching them, or `None` if it cannot supply them.
pub(crate) async fn read_uncached<E: Env>(
    context: &ObjectContext<E>,
    cid: Cid,
    peer: PeerId,
) -> Option<Bytes> {
    let bytes = get(context, cid, peer, false).await.ok()??;
    let block = VerifiedBlock::verify(&context.env, cid, bytes).await;
    if block.is_none() && peer == context.peers.view().own() {
        context.store.mark_corrupt(cid).await;
    }
    block.map(VerifiedBlock::into_bytes)
}

/// Returns whether a peer has a replica that is not known to be corrupt.
///
/// # Errors
/// Fails if the peer cannot respond.
pub(crate) async fn has<E: Env>(
    context: &ObjectContext<E>,
    cid: Cid,
    peer: PeerId,
    class: Class,
) -> Result<bool, Fault> {
    Ok(has_each(context, vec![cid], peer, class).await? == [true])
}

/// Like [`has`], for up to [`protocol_base::limits::HAS_CIDS_MAX`] blocks or fragment keys.
pub(crate) async fn has_each<E: Env>(
    context: &ObjectContext<E>,
    cids: Vec<Cid>,
    peer: PeerId,
    class: Class,
) -> Result<Vec<bool>, Fault> {
    if peer == context.peers.view().own() {
        return Ok(context.store.has(cids).await?);
    }
    Ok(context.rpc.call(peer, class, HasBlocks(cids), BLOCK_REQUEST_TIMEOUT).await?.held)
}

/// Returns the first candidate to report that it has the block. Requests start in order, each with
/// its own timeout. In the worst case every candidate gets one small request.
pub(crate) async fn find<E: Env>(
    context: &ObjectContext<E>,
    cid: Cid,
    candidates: Vec<Candidate>,
    timeout: Duration,
) -> Option<Candidate> {
    let timeout = context.rpc.timeouts().scale(timeout);
    let mut left = candidates.into_iter();
    let mut responses = FuturesUnordered::new();
    loop {
        for candidate in left.by_ref().take(FANOUT_MAX - responses.len()) {
            let request = has(context, cid, candidate.peer, Class::Control);
            responses.push(async move { (candidate, context.env.in_time(timeout, request).await) });
        }
        if let (candidate, Ok(true)) = responses.next().await? {
            return Some(candidate);
        }
    }
}

/// Returns a replica's bytes without verifying them.
async fn get<E: Env>(
    context: &ObjectContext<E>,
    stored: Cid,
    peer: PeerId,
    is_urgent: bool,
) -> Result<Option<Bytes>, Fault> {
    if peer == context.peers.view().own() {
        return context.store.get(stored).await.map_err(Fault::from);
    }
    let get = GetBlock(stored);
    context.rpc.call_with(peer, Class::Bulk, get, BLOCK_REQUEST_TIMEOUT, is_urgent).await.map(Some)
}

/// Returns the error for a response that has the right type, but does not answer the request.
pub(crate) fn mismatched_response(peer: PeerId) -> Fault {
    Fault::new(
        Kind::Internal,
        format!("peer {peer} sent a response that does not match the request"),
    )
}

//! Reads a verified block for a background job, from a replica or from fragments.

use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::Env;
use node_services::calls::GetBlock;
use protocol_base::limits::BLOCK_REQUEST_TIMEOUT;
use protocol_base::wire::Class;
use protocol_base::{Cid, Fault, Kind, PeerId};
use tracing::debug;

use crate::objects::coded::{self, Reader};
use crate::repair::RepairContext;

/// Timeout for the last online source. Several repairs share its uplink, and a home connection can
/// take seconds per block.
const LAST_SOURCE_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the block from which to write `key`. `sources` are peers that have that key.
///
/// # Errors
/// The reason why the block could not be read in the form of `key`.
pub(super) async fn block_for<E: Env>(
    context: &RepairContext<E>,
    key: Cid,
    sources: &[PeerId],
) -> Result<Bytes, Fault> {
    let cid = key.block();
    let objects = context.objects.as_ref();
    let (fault, mut tried) = match key.class().coding() {
        None => match fetch(context, cid, sources).await {
            Ok(bytes) => return Ok(bytes),
            Err(fault) => (fault, sources.to_vec()),
        },
        Some(coding) => {
            if let Ok(Some(bytes)) = context.store.get_verified(cid).await {
                return Ok(bytes);
            }
            match Box::pin(coded::decode(objects, cid, coding, Reader::Repair)).await {
                Ok(block) => return Ok(block.into_bytes()),
                Err(fault) => (fault, Vec::new()),
            }
        }
    };
    // During a conversion, the block exists only in another form.
    let mut assigned = context.peers.view().assigned(&cid);
    assigned.retain(|peer| !tried.contains(peer) && context.peers.view().is_online(*peer));
    if let Ok(bytes) = fetch(context, cid, &assigned).await {
        return Ok(bytes);
    }
    tried.extend(assigned);
    let mut codings = coded::codings(objects).await?;
    codings.retain(|coding| Some(*coding) != key.class().coding());
    match Box::pin(coded::decode_any(objects, cid, &codings, Reader::Repair)).await {
        Some((_, block)) => Ok(block.into_bytes()),
        // Replicas that wait for rebalancing are on other peers.
        None => fetch(context, cid, &online_holders(context, &cid, &tried)).await.or(Err(fault)),
    }
}

/// Reads a block without a list of sources.
pub(crate) async fn read_block<E: Env>(
    context: &RepairContext<E>,
    cid: Cid,
) -> Result<Bytes, Fault> {
    block_for(context, cid, &online_holders(context, &cid, &[])).await
}

/// Returns the online peers that may have a replica, except those in `tried`.
fn online_holders<E: Env>(context: &RepairContext<E>, cid: &Cid, tried: &[PeerId]) -> Vec<PeerId> {
    let online = context.peers.view().holders(cid).into_iter().filter(|holder| holder.usable);
    online.map(|holder| holder.peer).filter(|peer| !tried.contains(peer)).collect()
}

/// Returns the verified block from the first source that has it. This peer is tried first, then
/// its zone, and offline peers last.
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
        sources.sort_by_key(|source| {
            let is_near = view.is_same_zone(*source, view.own());
            (*source != view.own(), !view.is_online(*source), !is_near)
        });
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
        context.rpc.call(source, Class::Background, GetBlock(cid), timeout).await?
    };
    if context.env.matches(cid, bytes.clone()).await {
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

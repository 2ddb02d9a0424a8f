//! Collects the fragments of one block, decodes them and verifies the result against the CID.
//!
//! [`Gather`] selects the holders. If the first `k` fragments do not give the block, further ones
//! show which is wrong, and its holder gets a new one.

use bytes::Bytes;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use node_runtime::cache::VerifiedBlock;
use node_runtime::env::Env;
use node_services::calls::GetBlock;
use protocol_base::erasure::{Coding, Fragment, StorageClass, decodings};
use protocol_base::limits::{BLOCK_REQUEST_TIMEOUT, CANDIDATES_MAX};
use protocol_base::wire::Class;
use protocol_base::{Cid, Codec, Fault, Kind, OwnerId, PeerId};
use protocol_blocks::transfer::{Gather, GatherStep, LatencyTracker};
use tracing::{debug, warn};

use crate::objects::{ObjectContext, ReplicaWrite};

/// On whose behalf a block is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    /// A client waits. An urgent read does not queue behind large downloads.
    Client { is_urgent: bool },
    /// Background work, which does not affect the downloads' latency estimates.
    Repair,
    /// Like `Repair`, but it does not wait for offline holders, because the next pass tries again.
    Scrub,
}

/// The result of collecting one block's fragments.
#[derive(Debug)]
pub(crate) struct Collected {
    /// `None` if no subset of the fragments matches the CID.
    pub(crate) block: Option<VerifiedBlock>,
    pub(crate) received: Vec<(PeerId, Fragment)>,
    /// The most fragments that crossed the network. A cancelled request may still be served.
    pub(crate) transfers: u64,
}

/// Like [`decode`], for a block in any of these codings. They are tried in order.
pub(crate) async fn decode_any<E: Env>(
    context: &ObjectContext<E>,
    cid: Cid,
    codings: &[Coding],
    reader: Reader,
) -> Option<(Coding, VerifiedBlock)> {
    for coding in codings.iter().filter(|_| cid.codec() == Codec::Raw) {
        match decode(context, cid, *coding, reader).await {
            Ok(block) => return Some((*coding, block)),
            Err(fault) => debug!(err = %fault, "cannot decode a block"),
        }
    }
    None
}

/// Restores a block from its fragments. Cancel-safe.
///
/// # Errors
/// [`Kind::NotFound`] if no peer supplied a fragment, or [`Kind::Unavailable`] if too few did.
pub(crate) async fn decode<E: Env>(
    context: &ObjectContext<E>,
    cid: Cid,
    coding: Coding,
    reader: Reader,
) -> Result<VerifiedBlock, Fault> {
    let key = cid.in_class(StorageClass::Coded(coding));
    let mut own_pace = (!matches!(reader, Reader::Client { .. })).then(LatencyTracker::default);
    let Collected { block, received, .. } =
        collect(context, cid, coding, reader, own_pace.as_mut()).await;
    let found = received.len();
    let needed = coding.needed();
    let Some(block) = block else {
        let kind = if found == 0 { Kind::NotFound } else { Kind::Unavailable };
        let detail =
            format!("block {key} needs {needed} intact fragments, and {found} peers sent one");
        return Err(Fault::new(kind, detail));
    };
    context.state.coding.decoded_blocks.inc();
    if found > needed {
        let replace = replace_wrong(context.clone(), block.bytes().clone(), key, received);
        context.env.spawn("coded.replace", replace.map(drop));
    }
    Ok(block)
}

/// Collects fragments until some of them decode to the block, or no holder is left. Without
/// `own_pace`, it uses the latency estimates that all downloads share. Cancel-safe.
pub(crate) async fn collect<E: Env>(
    context: &ObjectContext<E>,
    cid: Cid,
    coding: Coding,
    reader: Reader,
    own_pace: Option<&mut LatencyTracker>,
) -> Collected {
    let env = &context.env;
    let key = cid.in_class(StorageClass::Coded(coding));
    let view = context.peers.view();
    let mut candidates = view.holders(&key);
    candidates.retain(|candidate| candidate.usable || reader != Reader::Scrub);
    // A full list may have omitted a holder.
    let mut listed = (candidates.len() > CANDIDATES_MAX)
        .then(|| candidates.iter().map(|candidate| candidate.peer).collect::<Vec<_>>());
    let gather = Gather::new(coding, view.own(), candidates);
    let mut selection = HolderSelection { context, gather, own_pace };
    let mut prng = env.prng();
    let mut requests = FuturesUnordered::new();
    let mut senders = Vec::new();
    let mut fragments = Vec::new();
    let mut transfers = 0;
    let mut block: Option<VerifiedBlock> = None;
    // One more than all holders bounds the subsets to try.
    while block.is_none() && fragments.len() <= coding.holders() {
        let until = match selection.with(|gather, pace| gather.step(env.now(), pace, &mut prng)) {
            GatherStep::Request(peer) => {
                transfers += u64::from(peer != view.own());
                requests.push(async move { (peer, fetch(context, key, peer, reader).await) });
                continue;
            }
            GatherStep::Wait(until) => until,
            GatherStep::Exhausted => match listed.take().filter(|_| !fragments.is_empty()) {
                Some(listed) => {
                    selection.gather.extend(view.remaining_peers(&listed));
                    continue;
                }
                None => break,
            },
        };
        let (peer, response) = tokio::select! {
            biased; // a response makes the hedge unnecessary
            Some(response) = requests.next(), if !requests.is_empty() => response,
            () = env.sleep_until(until.unwrap_or_default()), if until.is_some() => continue,
        };
        match response {
            Ok(fragment) => {
                selection.with(|gather, pace| gather.received(env.now(), peer, pace));
                senders.push(peer);
                fragments.push(fragment);
            }
            Err(fault) => {
                transfers -= u64::from(peer != view.own() && fault.kind == Kind::NotFound);
                selection.with(|gather, pace| gather.failed(env.now(), peer, fault.kind, pace));
                continue;
            }
        }
        if fragments.len() < coding.needed() {
            continue;
        }
        block = restore(env, cid, fragments.clone(), coding).await;
    }
    Collected { block, received: senders.into_iter().zip(fragments).collect(), transfers }
}

/// Returns the block if a subset of the fragments that includes the last one decodes to it.
async fn restore<E: Env>(
    env: &E,
    cid: Cid,
    fragments: Vec<Fragment>,
    coding: Coding,
) -> Option<VerifiedBlock> {
    if fragments.len() > coding.needed() {
        let search = move || decodings(&fragments).find_map(|it| VerifiedBlock::check(cid, it));
        return env.compute(search).await;
    }
    // The usual case has one subset, and its hash can share vector lanes with other blocks.
    let bytes = env.compute(move || decodings(&fragments).next()).await?;
    VerifiedBlock::verify(env, cid, bytes).await
}

/// A [`Gather`] with the latency estimates that it updates.
struct HolderSelection<'a, E: Env> {
    context: &'a ObjectContext<E>,
    gather: Gather,
    /// `None` to use the latency estimates shared by all downloads.
    own_pace: Option<&'a mut LatencyTracker>,
}

impl<E: Env> HolderSelection<'_, E> {
    fn with<T>(&mut self, call: impl FnOnce(&mut Gather, &mut LatencyTracker) -> T) -> T {
        match self.own_pace.as_deref_mut() {
            Some(pace) => call(&mut self.gather, pace),
            None => call(&mut self.gather, &mut self.context.pace()),
        }
    }
}

impl<E: Env> Drop for HolderSelection<'_, E> {
    fn drop(&mut self) {
        let now = self.context.env.now();
        self.with(|gather, pace| gather.close(now, pace));
    }
}

async fn fetch<E: Env>(
    context: &ObjectContext<E>,
    key: Cid,
    peer: PeerId,
    reader: Reader,
) -> Result<Fragment, Fault> {
    let started = context.env.now();
    let (class, is_urgent) = match reader {
        Reader::Client { is_urgent } => (Class::Bulk, is_urgent),
        Reader::Repair | Reader::Scrub => (Class::Background, false),
    };
    let bytes = if peer == context.peers.view().own() {
        let read = async { Ok(context.store.get(key).await?) };
        let found = context.env.in_time(BLOCK_REQUEST_TIMEOUT, read).await?;
        found
            .ok_or_else(|| Fault::new(Kind::NotFound, "the fragment is not stored on this peer"))?
    } else {
        context.rpc.call_with(peer, class, GetBlock(key), BLOCK_REQUEST_TIMEOUT, is_urgent).await?
    };
    if matches!(reader, Reader::Client { .. }) {
        context.metrics.block_requests.inc();
        context.metrics.block_responses.note(context.env.now().since(started));
    }
    let fragment = Fragment::parse(bytes).filter(|it| Some(it.coding()) == key.class().coding());
    fragment.ok_or_else(|| {
        context.state.coding.wrong_fragments.inc();
        Fault::new(Kind::Corrupt, format!("peer {peer} sent an invalid fragment {key}"))
    })
}

/// Sends a correct fragment to each peer whose fragment does not fit the verified block. Returns
/// those peers.
pub(crate) async fn replace_wrong<E: Env>(
    context: ObjectContext<E>,
    block: Bytes,
    key: Cid,
    received: Vec<(PeerId, Fragment)>,
) -> Vec<PeerId> {
    let mut wrong = Vec::new();
    for (peer, fragment) in received {
        let verified = block.clone();
        let fits = move || {
            Fragment::derive(&key, &verified, fragment.coding(), fragment.point()) == Some(fragment)
        };
        if context.env.compute(fits).await {
            continue;
        }
        context.state.coding.wrong_fragments.inc();
        wrong.push(peer);
        warn!(%peer, cid = %key, "a peer sent a wrong fragment");
        let owner = OwnerId::REPAIR;
        let class = Class::Background;
        let write = ReplicaWrite { context: context.clone(), cid: key, bytes: None, owner, class };
        match write.send_block(peer, block.clone()).await {
            Ok(_) => _ = context.metrics.repaired_blocks.inc(),
            Err(fault) => debug!(%peer, cid = %key, err = %fault, "read repair failed"),
        }
    }
    wrong
}

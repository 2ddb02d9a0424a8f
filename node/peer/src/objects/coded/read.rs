//! Collects the fragments of one block, decodes them and verifies the result against the CID.
//!
//! [`Gather`] selects the holders. If the first `k` fragments do not give the block, further ones
//! show which is wrong, and its holder gets a new one.

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use node_runtime::cache::VerifiedBlock;
use node_runtime::env::Env;
use protocol_base::erasure::{Coding, Fragment, StorageClass, decodings};
use protocol_base::limits::{BLOCK_REQUEST_TIMEOUT, CANDIDATES_MAX};
use protocol_base::wire::{Class, Reply, Request};
use protocol_base::{Cid, Codec, Fault, Kind, OwnerId, PeerId};
use protocol_blocks::transfer::{Gather, GatherStep, LatencyTracker};
use tracing::{debug, warn};

use crate::objects::replica::unexpected_reply;
use crate::objects::{ObjectContext, ReplicaWrite};

/// On whose behalf a block is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    /// A client waits. An urgent read does not queue behind large downloads.
    Client { is_urgent: bool },
    /// Background work, which neither hedges nor affects the latency estimates.
    Repair,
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
    let env = &context.env;
    let key = cid.in_class(StorageClass::Coded(coding));
    let view = context.peers.view();
    let candidates = view.holders(&key);
    // A full list may have omitted a holder.
    let mut listed = (candidates.len() > CANDIDATES_MAX)
        .then(|| candidates.iter().map(|candidate| candidate.peer).collect::<Vec<_>>());
    let mut selection = HolderSelection {
        context,
        gather: Gather::new(coding, view.own(), candidates),
        own_pace: (reader == Reader::Repair).then(LatencyTracker::default),
    };
    let mut prng = env.prng();
    let mut requests = FuturesUnordered::new();
    let mut senders = Vec::new();
    let mut fragments = Vec::new();
    // One more than all holders bounds the subsets to try.
    while fragments.len() <= coding.holders() {
        let until = match selection.with(|gather, pace| gather.step(env.now(), pace, &mut prng)) {
            GatherStep::Request(peer) => {
                requests.push(async move { (peer, fetch(context, key, peer, reader).await) });
                continue;
            }
            GatherStep::Wait(until) => until,
            GatherStep::Exhausted | _ => match listed.take().filter(|_| !fragments.is_empty()) {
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
                selection.with(|gather, pace| gather.failed(env.now(), peer, fault.kind, pace));
                continue;
            }
        }
        if fragments.len() < coding.needed() {
            continue;
        }
        let all = fragments.clone();
        let verify = move || decodings(&all).find_map(|bytes| VerifiedBlock::check(cid, bytes));
        let Some(block) = env.compute(verify).await else { continue };
        context.state.coding.decoded_blocks.inc();
        if fragments.len() > coding.needed() {
            let received = senders.into_iter().zip(fragments).collect();
            env.spawn(
                "coded.replace",
                replace_wrong(context.clone(), block.bytes().clone(), key, received),
            );
        }
        return Ok(block);
    }
    let found = fragments.len();
    let needed = coding.needed();
    let kind = if found == 0 { Kind::NotFound } else { Kind::Unavailable };
    let detail = format!("block {key} needs {needed} intact fragments, and {found} peers sent one");
    Err(Fault::new(kind, detail))
}

/// A [`Gather`] with the latency estimates that it updates.
struct HolderSelection<'a, E: Env> {
    context: &'a ObjectContext<E>,
    gather: Gather,
    /// `None` to use the latency estimates shared by all downloads.
    own_pace: Option<LatencyTracker>,
}

impl<E: Env> HolderSelection<'_, E> {
    fn with<T>(&mut self, call: impl FnOnce(&mut Gather, &mut LatencyTracker) -> T) -> T {
        match &mut self.own_pace {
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
        Reader::Repair => (Class::Background, false),
    };
    let bytes = if peer == context.peers.view().own() {
        let read = async { Ok(context.store.get(key).await?) };
        let found = context.env.in_time(BLOCK_REQUEST_TIMEOUT, read).await?;
        found
            .ok_or_else(|| Fault::new(Kind::NotFound, "the fragment is not stored on this peer"))?
    } else {
        let request = Request::GetBlock { cid: key };
        let call = context.rpc.call_with(peer, class, request, BLOCK_REQUEST_TIMEOUT, is_urgent);
        let Reply::Block(bytes) = call.await? else { return Err(unexpected_reply(peer)) };
        bytes
    };
    if reader != Reader::Repair {
        context.metrics.block_requests.inc();
        context.metrics.block_responses.note(context.env.now().since(started));
    }
    let fragment = Fragment::parse(bytes).filter(|it| Some(it.coding()) == key.class().coding());
    fragment.ok_or_else(|| {
        context.state.coding.wrong_fragments.inc();
        Fault::new(Kind::Corrupt, format!("peer {peer} sent an invalid fragment {key}"))
    })
}

/// Sends a correct fragment to each peer whose fragment does not fit the block.
async fn replace_wrong<E: Env>(
    context: ObjectContext<E>,
    block: Bytes,
    key: Cid,
    received: Vec<(PeerId, Fragment)>,
) {
    for (peer, fragment) in received {
        let verified = block.clone();
        let fits = move || {
            Fragment::derive(&key, &verified, fragment.coding(), fragment.point()) == Some(fragment)
        };
        if context.env.compute(fits).await {
            continue;
        }
        context.state.coding.wrong_fragments.inc();
        warn!(%peer, cid = %key, "a peer sent a wrong fragment");
        let owner = OwnerId::REPAIR;
        let class = Class::Background;
        let write = ReplicaWrite { context: context.clone(), cid: key, bytes: None, owner, class };
        match write.send_block(peer, block.clone()).await {
            Ok(_) => _ = context.metrics.repaired_blocks.inc(),
            Err(fault) => debug!(%peer, cid = %key, err = %fault, "read repair failed"),
        }
    }
}

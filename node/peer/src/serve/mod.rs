//! Serves requests from other members by passing each to the subsystem that owns it.
//!
//! It contains no policy.

mod extensions;

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use node_runtime::env::Env;
use node_runtime::env::LogLimiter;
use node_runtime::rpc::Handler;
use node_services::meta::Meta;
use node_services::peers::StatsSource;
use node_services::store::Store;
use node_services::work::Work;
use parking_lot::Mutex;
use protocol_base::membership::Counters;
use protocol_base::wire::{BlockOutcome, ExtensionRequest, Reply, Request};
use protocol_base::{Cid, Fault, Kind, PeerId};
use tracing::warn;

use crate::federation::{Catalogs, FederationContext};
use crate::follow::Follows;
use crate::objects::ObjectContext;
use crate::objects::coded::{distribute_fragments, measure_block};
use crate::repair::{ConversionSpace, Heal, Scrub, repair_status};
use crate::texts::Texts;
use node_services::work::WorkQueue;

/// The RPC handler of this peer. Clones share its services.
#[derive(Clone, Debug)]
pub struct PeerHandler<E: Env> {
    env: E,
    store: Store<E>,
    meta: Meta<E>,
    heal: Heal,
    scrub: Scrub,
    work: Work,
    limiter: Arc<Mutex<LogLimiter>>,
    pub(crate) stats: StatsSource,
    pub(crate) conversion_space: ConversionSpace,
    pub(crate) joined: Arc<OnceLock<Joined<E>>>,
}

/// The subsystems that exist only once this peer has joined its cluster.
#[derive(Debug)]
pub(crate) struct Joined<E: Env> {
    pub(crate) objects: Arc<ObjectContext<E>>,
    pub(crate) texts: Texts<E>,
    pub(crate) follows: Follows<E>,
    pub(crate) federation: FederationContext<E>,
    pub(crate) catalogs: Catalogs,
}

impl<E: Env> PeerHandler<E> {
    #[must_use]
    pub fn new(
        env: E,
        store: Store<E>,
        meta: Meta<E>,
        (heal, scrub): (Heal, Scrub),
        work: Work,
    ) -> Self {
        let limiter = Arc::new(Mutex::new(LogLimiter::new()));
        let (stats, conversion_space, joined) = Default::default();
        Self { env, store, meta, heal, scrub, work, limiter, stats, conversion_space, joined }
    }

    fn joined(&self) -> Result<&Joined<E>, Fault> {
        self.joined.get().ok_or_else(|| Fault::new(Kind::Unavailable, "this peer is starting"))
    }
}

impl<E: Env> Handler for PeerHandler<E> {
    fn work(&self, from: PeerId, body: Bytes) {
        if let Some(counters) = body.strip_prefix(Counters::PREFIX) {
            // A peer that is still starting misses only a round of gossip.
            let peers = self.joined.get().map(|joined| &joined.objects.peers);
            return peers.into_iter().for_each(|peers| peers.deliver_counters(from, counters));
        }
        let queue = WorkQueue::of(&body);
        let message = body.slice(queue.prefix().len()..);
        match (queue, self.joined.get()) {
            (WorkQueue::Repair, _) => self.work.deliver(from, message),
            (WorkQueue::TextExtraction, Some(joined)) => joined.texts.deliver(from, message),
            (WorkQueue::Import, Some(joined)) => {
                if let Some(imports) = joined.follows.queue() {
                    imports.deliver(from, message);
                }
            }
            (WorkQueue::TextExtraction | WorkQueue::Import, None) => {}
        }
    }

    async fn handle(&self, from: PeerId, request: Request) -> Result<Reply, Fault> {
        if let Some(extension) = ExtensionRequest::of(&request) {
            return Box::pin(self.serve_extension(extension)).await;
        }
        let store = &self.store;
        match request {
            // No fragment is referenced as a root, so that flag marks `DistributeFragments` and `MeasureBlock`.
            Request::PutBlock { cid, owner, root: true, bytes } if cid.is_fragment() => {
                Box::pin(distribute_fragments(&self.joined()?.objects, cid, owner, bytes)).await?;
                Ok(Reply::Put(BlockOutcome::Stored))
            }
            Request::Claim { cids, owner, root: true }
                if let [key] = cids[..]
                    && key.is_fragment() =>
            {
                let bytes = Box::pin(measure_block(&self.joined()?.objects, key, owner)).await?;
                Ok(Reply::Held { held: vec![true], bytes: vec![bytes] })
            }
            Request::PutBlock { cid, owner, root, bytes } => {
                // Verify before storing, because later uploads of the same content rely on this
                // replica.
                let is_intact = if cid.is_fragment() {
                    self.env.matches(cid, bytes.clone()).await
                } else {
                    self.env.sha256_of_upload(owner, bytes.clone()).await == *cid.digest()
                };
                if !is_intact {
                    let mut limiter = self.limiter.lock();
                    if limiter.may_log(from, self.env.now()) {
                        warn!(peer = %from, %cid, "block rejected: its bytes do not match its CID");
                    }
                    return Err(Fault::new(
                        Kind::Invalid,
                        format!("the bytes do not hash to {cid}"),
                    ));
                }
                if cid.is_fragment() {
                    return store.put_fragment(cid, bytes, owner).await.map(Reply::Put);
                }
                let outcome = store.put_verified(cid, bytes.clone(), owner, root).await?;
                if let Some(joined) = self.joined.get() {
                    joined.objects.keep_for_forwarding(cid, bytes);
                }
                Ok(Reply::Put(outcome))
            }
            Request::Claim { cids, owner, root } => {
                let is_one_block = matches!(cids[..], [cid] if !cid.is_fragment());
                let claimed = store.claim(cids, owner, root).await?;
                // The sender of a large block claims it first.
                if is_one_block && claimed == [None] {
                    self.env.announce_block(owner);
                }
                let held = claimed.iter().map(Option::is_some).collect();
                let bytes = claimed.into_iter().map(Option::unwrap_or_default).collect();
                Ok(Reply::Held { held, bytes })
            }
            Request::GetBlock { cid } => {
                let found = store.get(cid).await?;
                found.map(Reply::Block).ok_or_else(|| not_held(cid))
            }
            Request::GetBlocks { cids } => Ok(Reply::Blocks(store.get_batch(&cids).await?)),
            Request::PutBlocks { blocks } => Ok(Reply::Stored(store.put_batch(blocks).await)),
            Request::HasBlocks { cids } => {
                let (held, bytes) = store.has_or_awaits(cids).await?;
                Ok(Reply::Held { held, bytes })
            }
            Request::Referenced { cids, owners } => {
                Ok(Reply::Held { held: store.referenced(cids, owners).await?, bytes: Vec::new() })
            }
            Request::Release { owner } => {
                let (blocks, bytes) = store.release(owner).await?;
                Ok(Reply::Released { blocks, bytes })
            }
            Request::Owners { cid } => Ok(Reply::Owners(store.owners(cid).await?)),
            Request::Inventory { body } => {
                Ok(Reply::Inventory { body: self.heal.handle_request(from, body).await? })
            }
            Request::RepairStatus => {
                let status = repair_status(&self.heal, &self.scrub, &self.work).await?;
                let body = status.encode();
                let body = body.map_err(|error| Fault::new(Kind::Internal, error.to_string()))?;
                Ok(Reply::RepairStatus { body })
            }
            Request::Meta { body } => Ok(Reply::Meta { body: self.meta.serve(from, body).await? }),
        }
    }
}

fn not_held(cid: Cid) -> Fault {
    Fault::new(Kind::NotFound, format!("block {cid} is not stored on this peer"))
}

#[cfg(test)]
mod tests {
    use super::WorkQueue::{self, Import, Repair, TextExtraction};

    #[test]
    fn work_queues_keep_their_prefixes() {
        let prefixes: [&[u8]; 3] = [&[], &[1, 131, 1], &[1, 132, 1]];
        assert_eq!([Repair, TextExtraction, Import].map(WorkQueue::prefix), prefixes);
        assert_eq!(prefixes.map(WorkQueue::of), [Repair, TextExtraction, Import]);
    }
}

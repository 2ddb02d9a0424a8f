//! Serves requests from other members by passing each to the store, repair, the job queue or Raft.
//!
//! It contains no policy.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use node_runtime::env::Env;
use node_runtime::env::LogLimiter;
use node_runtime::rpc::Handler;
use node_services::meta::Meta;
use node_services::store::Store;
use node_services::work::Work;
use protocol_base::wire::{Reply, Request};
use protocol_base::{Cid, Fault, Kind, PeerId};
use tracing::warn;

use crate::repair::{Heal, Scrub, repair_status};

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
        Self { env, store, meta, heal, scrub, work, limiter }
    }
}

impl<E: Env> Handler for PeerHandler<E> {
    fn work(&self, from: PeerId, body: Bytes) {
        self.work.deliver(from, body);
    }

    async fn handle(&self, from: PeerId, request: Request) -> Result<Reply, Fault> {
        let store = &self.store;
        match request {
            Request::PutBlock { cid, owner, root, bytes } => {
                // Verify before storing, because later uploads of the same content rely on this
                // replica.
                let checked = bytes.clone();
                if !self.env.hash(bytes.len(), move || cid.matches(&checked)).await {
                    let limiter = self.limiter.lock();
                    let mut limiter = limiter.unwrap_or_else(PoisonError::into_inner);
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
                Ok(Reply::Put(store.put_verified(cid, bytes, owner, root).await?))
            }
            Request::Claim { cids, owner, root } => {
                let claimed = store.claim(cids, owner, root).await?;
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

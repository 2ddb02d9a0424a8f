//! Serves the two requests in which a gateway asks a fragment's holder about the whole block.
//!
//! No fragment is referenced as a root, so the `root` flag marks these requests.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use node_runtime::env::Env;
use node_runtime::rpc::Handler;
use protocol_base::wire::{BlockOutcome, Class, Reply, Request};
use protocol_base::{Cid, Fault, Kind, OwnerId, PeerId};

use super::{FragmentWrite, working_bytes};
use crate::objects::ObjectContext;

/// Passes all other requests to `inner`.
#[derive(Clone, Debug)]
pub(crate) struct FragmentHandler<E: Env, H> {
    /// Empty until this peer has joined.
    pub(crate) objects: Arc<OnceLock<ObjectContext<E>>>,
    pub(crate) inner: H,
}

impl<E: Env, H: Handler> Handler for FragmentHandler<E, H> {
    async fn handle(&self, from: PeerId, request: Request) -> Result<Reply, Fault> {
        if let Request::PutBlock { cid, owner, root: true, bytes } = &request
            && cid.is_fragment()
        {
            return Box::pin(self.distribute(*cid, *owner, bytes.clone())).await;
        }
        if let Request::Claim { cids, owner, root: true } = &request
            && let [key] = cids[..]
            && key.is_fragment()
        {
            return Box::pin(self.measure(key, *owner)).await;
        }
        self.inner.handle(from, request).await
    }

    fn work(&self, from: PeerId, body: Bytes) {
        self.inner.work(from, body);
    }
}

impl<E: Env, H: Handler> FragmentHandler<E, H> {
    fn context(&self) -> Result<&ObjectContext<E>, Fault> {
        self.objects.get().ok_or_else(|| unavailable("this peer is still starting"))
    }

    async fn distribute(&self, key: Cid, owner: OwnerId, block: Bytes) -> Result<Reply, Fault> {
        let context = self.context()?;
        // Waiting for memory could deadlock two gateways that delegate to each other.
        let _permit = Arc::clone(&context.state.memory)
            .try_acquire_many_owned(working_bytes(key.class().coding(), block.len()))
            .map_err(|_| unavailable("this peer has no memory to compute fragments"))?;
        let cid = key.block();
        let checked = block.clone();
        if !context.env.hash(block.len(), move || cid.matches(&checked)).await {
            return Err(Fault::new(Kind::Invalid, format!("the bytes do not hash to {cid}")));
        }
        context.catch_up(owner).await?;
        let write =
            FragmentWrite { context: context.clone(), key, owner, block: Some(block.clone()) };
        let holders =
            write.holders().ok_or_else(|| unavailable("a holder is offline, slow or full"))?;
        // Those gateways could also hold all of each other's credit in the bulk class.
        write.distribute(block, holders, Class::Background).await?;
        Ok(Reply::Put(BlockOutcome::Stored))
    }

    async fn measure(&self, key: Cid, owner: OwnerId) -> Result<Reply, Fault> {
        let write = FragmentWrite { context: self.context()?.clone(), key, owner, block: None };
        let bytes_len = write.claim_and_measure().await?;
        Ok(Reply::Held { held: vec![true], bytes: vec![bytes_len] })
    }
}

fn unavailable(detail: &str) -> Fault {
    Fault::new(Kind::Unavailable, detail)
}

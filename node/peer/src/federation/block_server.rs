//! Serves slices and batches of public blocks to remote clusters.

use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::Fault;
use protocol_federation::catalog::OverlayResponse;
use protocol_federation::catalog::parts::{BlockPath, Part, PartsRequest};
use protocol_metadata::metadata::{Source, query};
use tracing::debug;

use super::block_cache::PublicBlocks;
use super::{Catalogs, FederationContext, swarm};
use crate::objects::{PathReader, block_of};

/// A response ends early after this time, or once its paths have needed this many bytes of nodes.
const READ_TIME_MAX: Duration = Duration::from_secs(1);
const NODE_BYTES_MAX: usize = 2 << 20;

#[derive(Clone, Debug, Default)]
pub(super) struct BlockServer {
    /// The blocks that are being sent in slices, so that each is read and verified once.
    sliced: PublicBlocks,
}

impl BlockServer {
    pub(super) async fn respond<E: Env>(
        &self,
        context: &FederationContext<E>,
        catalogs: &Catalogs,
        request: &PartsRequest,
    ) -> Result<OverlayResponse, Fault> {
        let end = context.env.now().after(READ_TIME_MAX);
        let roots: Vec<_> = request.blocks.iter().map(|block| block.root).collect();
        let read = move |state: &dyn Source| {
            roots.iter().map(|root| query::is_public(state, root)).collect()
        };
        let are_public: Vec<bool> = context.meta.read(Freshness::Local, read).await?;
        let mut reader = PathReader::default();
        let mut parts = Vec::new();
        for (block, is_public) in request.blocks.iter().zip(are_public) {
            if !is_public {
                let is_offered =
                    Box::pin(swarm::is_offered(context, catalogs, block.root, block.cid())).await?;
                if is_offered != Some(true) {
                    // "Not found" would tell the reader that the file was withdrawn.
                    parts.push(is_offered.map_or(Part::NotFound, |_| Part::Unavailable));
                    continue;
                }
            }
            let part = match self
                .read(context, is_public.then_some(&mut reader), block, request.room(&parts))
                .await
            {
                Ok(Some(bytes)) => request.slice(&parts, &bytes),
                Ok(None) => Part::NotFound,
                Err(err) => {
                    debug!(cid = %block.cid(), %err, "cannot read a public block");
                    Part::Unavailable
                }
            };
            parts.push(part);
            let is_costly = reader.node_bytes > NODE_BYTES_MAX || context.env.now() >= end;
            if is_costly || request.room(&parts) == 0 {
                break;
            }
        }
        Ok(OverlayResponse::Parts(parts))
    }

    /// Reads a block, and keeps it if it is longer than `room`. Without a `reader` that checks its path,
    /// it must be offered to a swarm.
    async fn read<E: Env>(
        &self,
        context: &FederationContext<E>,
        reader: Option<&mut PathReader>,
        block: &BlockPath,
        room: u32,
    ) -> Result<Option<Bytes>, Fault> {
        let key = (block.root, block.cid());
        if let Some(bytes) = self.sliced.get(key) {
            return Ok(Some(bytes));
        }
        let found = match reader {
            Some(reader) => {
                Box::pin(reader.read(&context.objects, block.root, &block.path)).await?
            }
            None => Some(Box::pin(block_of(&context.objects, block.root, block.cid())).await?),
        };
        if let Some(bytes) = found.as_ref().filter(|bytes| bytes.len() > room as usize) {
            self.sliced.put(key, bytes.clone(), context.objects.public_cache_bytes() / 2);
        }
        Ok(found)
    }
}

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

use super::FederationContext;
use super::block_cache::PublicBlocks;
use crate::objects::PathReader;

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
                parts.push(Part::NotFound);
                continue;
            }
            let part = match self.read(context, &mut reader, block, request.room(&parts)).await {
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

    /// Reads a block below a public root, and keeps it if it is longer than `room`.
    async fn read<E: Env>(
        &self,
        context: &FederationContext<E>,
        reader: &mut PathReader,
        block: &BlockPath,
        room: u32,
    ) -> Result<Option<Bytes>, Fault> {
        let key = (block.root, block.cid());
        if let Some(bytes) = self.sliced.get(key) {
            return Ok(Some(bytes));
        }
        let found = Box::pin(reader.read(&context.objects, block.root, &block.path)).await?;
        if let Some(bytes) = found.as_ref().filter(|bytes| bytes.len() > room as usize) {
            self.sliced.put(key, bytes.clone(), context.objects.public_cache_bytes() / 2);
        }
        Ok(found)
    }
}

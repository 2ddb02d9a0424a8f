//! Compares a local file with an origin's file that may be chunked differently. It fetches only the
//! origin's interior nodes, and hashes the local bytes at the boundaries of their leaves.

use bytes::BytesMut;
use node_runtime::env::Env;
use protocol_base::dag::{ByteRange, Leaf, LeafStep, Leaves};
use protocol_base::limits::BLOCK_BYTES_MAX;
use protocol_base::{Cid, Fault, Kind};

use super::Follows;
use crate::federation::fetch_block;
use crate::objects::{Root, download};

/// The origin's nodes may total this much, and one byte for every [`BYTES_PER_NODE_BYTE`] of the file.
const NODE_BYTES_FREE: u64 = 1 << 20;
const BYTES_PER_NODE_BYTE: u64 = 256;

impl<E: Env> Follows<E> {
    /// Returns whether two roots hold the same bytes. A DAG that is malformed, has too many nodes or
    /// keeps file data in them counts as different.
    pub(super) async fn has_equal_bytes(&self, (local, remote): (Cid, Cid)) -> Result<bool, Fault> {
        let context = &self.context;
        let mut file =
            match download(&context.objects, Root::Named(local), ByteRange::default()).await {
                // The object is a directory tree.
                Err(fault) if fault.kind == Kind::Invalid => return Ok(false),
                opened => opened?,
            };
        let mut leaves = Leaves::new(remote, file.size());
        let mut node_budget = NODE_BYTES_FREE + file.size() / BYTES_PER_NODE_BYTE;
        let mut buffer = BytesMut::new();
        let mut equal_bytes = 0;
        // A mismatch does not end the walk. The origin sees which nodes are fetched, and could
        // otherwise guess a private file byte by byte.
        loop {
            match leaves.step() {
                Ok(LeafStep::Fetch(cid)) => {
                    let chain = [leaves.ancestors(), &[cid]].concat();
                    let node = Box::pin(fetch_block(context, &self.catalogs, &chain)).await?;
                    node_budget = node_budget.saturating_sub(node.len() as u64);
                    if node_budget == 0 || leaves.supply(&node).is_err() {
                        return Ok(false);
                    }
                }
                Ok(LeafStep::Leaf(Leaf { cid: Some(cid), bytes_len, .. }))
                    if bytes_len <= BLOCK_BYTES_MAX =>
                {
                    while buffer.len() < bytes_len as usize {
                        let Some(piece) = file.next().await else { return Ok(false) };
                        buffer.extend_from_slice(&piece?);
                    }
                    let bytes = buffer.split_to(bytes_len as usize);
                    if context.env.compute(move || cid.matches(&bytes)).await {
                        equal_bytes += u64::from(bytes_len);
                    }
                }
                Ok(LeafStep::End) => return Ok(equal_bytes == file.size()),
                Ok(LeafStep::Leaf(_)) | Err(_) => return Ok(false),
            }
        }
    }
}

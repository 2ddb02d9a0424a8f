//! Reads a block by its path from a root, for callers who may read only what is below that root.

use bytes::Bytes;
use node_runtime::env::Env;
use protocol_base::dag::pb::Node;
use protocol_base::limits::READ_LINKS_MAX;
use protocol_base::{Cid, Codec, Fault};

use super::ObjectContext;
use super::download::block_of;

/// Returns the last block of `path`, or the root if `path` is empty. Returns `None` unless each
/// block links to the next. Committed metadata must reference the root.
///
/// # Errors
/// A block on the path cannot be read.
pub async fn block_at_path<E: Env>(
    context: &ObjectContext<E>,
    root: Cid,
    path: &[Cid],
) -> Result<Option<Bytes>, Fault> {
    let mut at = root;
    for &next in path {
        if at.codec() != Codec::DagPb {
            return Ok(None);
        }
        let parent = block_of(context, root, at).await?;
        let links = move || {
            let node = Node::decode(&parent, READ_LINKS_MAX);
            node.is_ok_and(|node| node.links.iter().any(|link| link.cid == next))
        };
        if !context.env.compute(links).await {
            return Ok(None);
        }
        at = next;
    }
    block_of(context, root, at).await.map(Some)
}

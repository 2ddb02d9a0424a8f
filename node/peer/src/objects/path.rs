//! Reads a block by its path from a root, for callers who may read only what is below that root.

use std::collections::{BTreeMap, BTreeSet};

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
    PathReader::default().read(context, root, path).await
}

/// Reads several paths, and decodes the nodes that they share once.
#[derive(Debug, Default)]
pub(crate) struct PathReader {
    /// The node that was last read at each depth, and its links.
    nodes: BTreeMap<usize, (Cid, BTreeSet<Cid>)>,
    /// The total size of the nodes that were decoded.
    pub(crate) node_bytes: usize,
}

impl PathReader {
    /// See [`block_at_path`].
    pub(crate) async fn read<E: Env>(
        &mut self,
        context: &ObjectContext<E>,
        root: Cid,
        path: &[Cid],
    ) -> Result<Option<Bytes>, Fault> {
        let mut at = root;
        for (depth, next) in path.iter().enumerate() {
            if at.codec() != Codec::DagPb {
                return Ok(None);
            }
            if self.nodes.get(&depth).is_none_or(|(node, _)| *node != at) {
                let parent = block_of(context, root, at).await?;
                self.node_bytes += parent.len();
                let decode = move || {
                    let node = Node::decode(&parent, READ_LINKS_MAX).unwrap_or_default();
                    node.links.iter().map(|link| link.cid).collect()
                };
                self.nodes.insert(depth, (at, context.env.compute(decode).await));
            }
            if !self.nodes[&depth].1.contains(next) {
                return Ok(None);
            }
            at = *next;
        }
        block_of(context, root, at).await.map(Some)
    }
}

//! Measures a DAG from its root block, and reports malformed DAGs.

use bytes::Bytes;
use protocol_base::dag::DagError;
use protocol_base::dag::pb::Node;
use protocol_base::{Cid, Codec, Fault};

/// Returns a block's number of links, and the size of its DAG according to those links.
pub fn links_of(cid: Cid, block: &Bytes) -> Result<(u64, u64), DagError> {
    let links = match cid.codec() {
        Codec::Raw => Vec::new(),
        Codec::DagPb => Node::decode(block, usize::MAX)?.links,
    };
    // The sizes are untrusted and may overflow.
    let linked_bytes = links.iter().fold(0_u64, |sum, link| sum.saturating_add(link.dag_bytes));
    Ok((links.len() as u64, linked_bytes.saturating_add(block.len() as u64)))
}

/// Returns the error for a malformed DAG whose blocks match their CIDs.
pub fn dag_fault(cid: Cid, error: &DagError) -> Fault {
    Fault::new(error.kind(), format!("cannot read {cid}: {error}"))
}

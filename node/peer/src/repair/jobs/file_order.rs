//! Finds the order in which a pull writes its blocks. The blocks of an upload reach a replica over several routes, so
//! neighbours on its disk are only roughly in the order of their file.

use std::collections::BTreeMap;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::dag::pb::Node;
use protocol_base::limits::READ_LINKS_MAX;
use protocol_base::{Cid, Codec, Fault, Kind, OwnerId};
use protocol_blocks::repair::ExtentBlock;
use protocol_metadata::metadata::{Source, query};
use tracing::debug;

use super::source::read_block;
use crate::repair::RepairContext;

/// Links followed per upload, which cover a file of 128 GiB. Each costs 40 bytes while it waits.
const LINKS_MAX: usize = 1 << 17;

/// Interior nodes read per upload.
const NODES_MAX: usize = 256;

/// Time for all uploads of an extent. The order only affects speed, so repair must not wait long for it.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the rank of each block. The blocks of one upload trade places, so that they follow their file. Any that are
/// not found in it stay where they are.
pub(super) async fn ranks<E: Env>(
    context: &RepairContext<E>,
    blocks: &[ExtentBlock],
) -> Vec<usize> {
    let mut uploads: BTreeMap<OwnerId, BTreeMap<Cid, usize>> = BTreeMap::new();
    for (position, block) in blocks.iter().enumerate() {
        uploads.entry(block.owner).or_default().insert(block.cid.block(), position);
    }
    uploads.retain(|_, positions| positions.len() > 1);
    let mut ranks: Vec<usize> = (0..blocks.len()).collect();
    let sorting = async {
        for (owner, positions) in uploads {
            let in_file_order = walk(context, owner, positions).await?;
            let mut places = in_file_order.clone();
            places.sort_unstable();
            for (position, place) in in_file_order.into_iter().zip(places) {
                ranks[position] = place;
            }
        }
        Ok(())
    };
    if let Err(fault) = context.env.in_time(context.rpc.timeouts().scale(TIMEOUT), sorting).await {
        debug!(err = %fault, "cannot find the order of a file's blocks");
    }
    ranks
}

/// Returns the `positions` of an upload's blocks in the order of its DAG.
async fn walk<E: Env>(
    context: &RepairContext<E>,
    owner: OwnerId,
    mut positions: BTreeMap<Cid, usize>,
) -> Result<Vec<usize>, Fault> {
    let read = move |state: &dyn Source| query::committed_upload(state, owner);
    let upload = context.meta.read(Freshness::Local, read).await?;
    let mut pending = Vec::from_iter(upload.map(|upload| upload.root));
    let (mut found, mut nodes, mut links) = (Vec::new(), 0, 0);
    while !positions.is_empty()
        && let Some(cid) = pending.pop()
    {
        found.extend(positions.remove(&cid));
        if cid.codec() == Codec::DagPb && nodes < NODES_MAX && links < LINKS_MAX {
            let node = Node::decode(&read_block(context, cid).await?, READ_LINKS_MAX)
                .map_err(|error| Fault::new(Kind::Internal, format!("block {cid}: {error}")))?;
            (nodes, links) = (nodes + 1, links + node.links.len());
            pending.extend(node.links.iter().rev().map(|link| link.cid));
        }
    }
    Ok(found)
}

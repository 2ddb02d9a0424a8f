//! Selects the blocks that this peer fetches together with the block of a repair job.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use futures::future::join_all;
use node_runtime::env::Env;
use node_services::calls::GetExtent;
use protocol_base::erasure::Coding;
use protocol_base::limits::BLOCK_REQUEST_TIMEOUT;
use protocol_base::placement::Partition;
use protocol_base::wire::Class;
use protocol_base::{Cid, Fault, OwnerId, PeerId};
use protocol_blocks::repair::{Extent, ExtentBlock, Restore};

use super::file_order;
use crate::objects::replica::has_each;
use crate::repair::{RepairContext, gc};

/// How long a peer gets to report which blocks it has. A later response counts as none.
const HOLDER_TIMEOUT: Duration = Duration::from_secs(2);

/// A block to fetch.
#[derive(Clone, Debug)]
pub(super) struct Neighbour {
    pub(super) block: ExtentBlock,
    /// The peers that have it, starting with the one whose extent it is in.
    pub(super) sources: Vec<PeerId>,
    /// Its place in the order of writing. No two blocks of an extent have the same.
    pub(super) rank: usize,
}

/// Returns the extent of `source` that has `key`.
pub(super) async fn extent_of<E: Env>(
    context: &RepairContext<E>,
    source: PeerId,
    key: Cid,
) -> Result<Extent, Fault> {
    context.rpc.call(source, Class::Background, GetExtent(key), BLOCK_REQUEST_TIMEOUT).await
}

/// Returns the blocks of an extent that this peer should hold but lacks, in order. It leaves out those with more
/// copies than the block of `job`, because they must not overtake more urgent repairs.
pub(super) async fn select<E: Env>(
    context: &RepairContext<E>,
    (key, job): (Cid, &Restore),
    source: PeerId,
    extent: Extent,
) -> Result<VecDeque<Neighbour>, Fault> {
    let blocks = lacking(context, extent.blocks).await?;
    let mut others = other_holders(context, source, &blocks).await;
    // A job lists only the sources that had answered its survey.
    let copies_max = job.sources.len().max(1 + others.get(&key).map_or(0, Vec::len));
    let ranks = file_order::ranks(context, &blocks).await;
    let neighbours = blocks.into_iter().zip(ranks).filter_map(|(block, rank)| {
        let mut sources = vec![source];
        sources.extend(others.remove(&block.cid).unwrap_or_default());
        let needed = block.cid.class().coding().map_or(1, Coding::needed);
        let is_wanted = (needed..=copies_max).contains(&sources.len());
        is_wanted.then_some(Neighbour { block, sources, rank })
    });
    Ok(neighbours.collect())
}

/// Returns the committed blocks that this peer should hold but does not. The others are in flight or about to be freed.
async fn lacking<E: Env>(
    context: &RepairContext<E>,
    mut blocks: Vec<ExtentBlock>,
) -> Result<Vec<ExtentBlock>, Fault> {
    let view = context.peers.view();
    // Only anti-entropy knows for which offline peers this one substitutes.
    let assignment = blocks.first().and_then(|block| context.pulls.assignment(block.cid.class()));
    let assignment = assignment.filter(|it| it.epoch() == view.placement().topology().epoch());
    blocks.retain(|block| match &assignment {
        Some(assignment) => assignment.should_hold(Partition::of(&block.cid), view.own()),
        None => view.assigned(&block.cid).contains(&view.own()),
    });
    let held = context.store.has(blocks.iter().map(|block| block.cid).collect()).await?;
    let mut held = held.into_iter();
    blocks.retain(|_| held.next() == Some(false));
    let owners: BTreeSet<OwnerId> = blocks.iter().map(|block| block.owner).collect();
    let (dead, uncommitted) = gc::dead_and_uncommitted(context, Vec::from_iter(owners)).await?;
    let skipped: BTreeSet<OwnerId> = dead.into_iter().chain(uncommitted).collect();
    blocks.retain(|block| !skipped.contains(&block.owner));
    Ok(blocks)
}

/// Returns the online assigned peers, other than `source`, that have each block.
async fn other_holders<E: Env>(
    context: &RepairContext<E>,
    source: PeerId,
    blocks: &[ExtentBlock],
) -> BTreeMap<Cid, Vec<PeerId>> {
    let view = context.peers.view();
    let mut questions: BTreeMap<PeerId, Vec<Cid>> = BTreeMap::new();
    for block in blocks {
        for peer in view.assigned(&block.cid) {
            if peer != view.own() && peer != source && view.is_online(peer) {
                questions.entry(peer).or_default().push(block.cid);
            }
        }
    }
    let timeout = context.rpc.timeouts().scale(HOLDER_TIMEOUT);
    let mut requests = Vec::new();
    for (peer, cids) in &questions {
        let request = has_each(&context.objects, cids.clone(), *peer, Class::Background);
        requests.push(context.env.in_time(timeout, request));
    }
    let responses = join_all(requests).await;
    let mut holders: BTreeMap<Cid, Vec<PeerId>> = BTreeMap::new();
    for ((peer, cids), held) in questions.into_iter().zip(responses) {
        for (cid, _) in cids.into_iter().zip(held.unwrap_or_default()).filter(|(_, held)| *held) {
            holders.entry(cid).or_default().push(peer);
        }
    }
    holders
}

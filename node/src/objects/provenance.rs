//! Checks that a restricted user uploaded every block of a DAG that they want to name or pin.
//!
//! Otherwise a CID alone, or a node that links to one, would give access to other users' data. A
//! block counts if one of the user's unfinished uploads references it, which takes sending its bytes.
//! The result does not depend on what other users store.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::{join_all, try_join_all};
use protocol::dag::pb::Node;
use protocol::limits::{
    AUDIT_NODES_MAX, BLOCK_REQUEST_TIMEOUT, HAS_CIDS_MAX, READ_LINKS_MAX, REFERENCED_OWNERS_MAX,
};
use protocol::metadata::{Source, UserName, query};
use protocol::placement::Partition;
use protocol::wire::{Class, Reply, Request};
use protocol::{Cid, Codec, Fault, Kind, OwnerId, PeerId};

use super::replica::unexpected_reply;
use super::{ObjectContext, Root, block};
use crate::env::Env;
use crate::meta::Freshness;

/// Blocks that are read concurrently to learn their sizes.
const SIZE_READS_MAX: usize = 8;

/// Walks the DAG and reads each interior node only after it is confirmed. Returns the size of the
/// blocks that the upload `metered` does not reference yet, or 0 without one.
///
/// # Errors
/// [`Kind::Conflict`] names a block that `user` did not upload.
pub(super) async fn require_uploaded<E: Env>(
    context: &ObjectContext<E>,
    user: &UserName,
    root: Cid,
    metered: Option<OwnerId>,
) -> Result<u64, Fault> {
    let _permit = context.admit()?;
    let name = user.clone();
    let uploads = move |state: &dyn Source| query::uploads_of(state, &name);
    let uploads = context.meta.read(Freshness::Latest, uploads).await?;

    let (mut nodes, mut seen) = (Vec::new(), BTreeSet::new());
    let (mut links, mut shared_bytes) = (vec![root], 0);
    loop {
        for batch in links.chunks(HAS_CIDS_MAX) {
            confirm(context, &uploads, batch).await?;
            if let Some(upload) = metered {
                shared_bytes += bytes_outside(context, upload, batch).await?;
            }
        }
        nodes.extend(links.iter().filter(|cid| cid.codec() == Codec::DagPb && seen.insert(**cid)));
        if seen.len() > AUDIT_NODES_MAX {
            let detail = format!("{root} has more than {AUDIT_NODES_MAX} nodes");
            return Err(Fault::new(Kind::Invalid, detail));
        }
        let Some(cid) = nodes.pop() else { return Ok(shared_bytes) };
        let node = Node::decode(&block(context, Root::Named(cid)).await?, READ_LINKS_MAX);
        let node =
            node.map_err(|error| Fault::new(Kind::Invalid, format!("block {cid}: {error}")))?;
        links = node.links.iter().map(|link| link.cid).collect();
    }
}

/// Returns the size of the blocks that `upload` does not reference. It reads them, because the sizes
/// in their parents are not verified yet.
async fn bytes_outside<E: Env>(
    context: &ObjectContext<E>,
    upload: OwnerId,
    cids: &[Cid],
) -> Result<u64, Fault> {
    let outside = Vec::from_iter(unreferenced(context, &[upload], cids).await.0);
    let mut bytes = 0;
    for batch in outside.chunks(SIZE_READS_MAX) {
        let blocks =
            try_join_all(batch.iter().map(|cid| block(context, Root::Named(*cid)))).await?;
        bytes += blocks.iter().map(|block| block.len() as u64).sum::<u64>();
    }
    Ok(bytes)
}

async fn confirm<E: Env>(
    context: &ObjectContext<E>,
    uploads: &[OwnerId],
    cids: &[Cid],
) -> Result<(), Fault> {
    let (missing, failure) = unreferenced(context, uploads, cids).await;
    let Some(cid) = missing.first() else { return Ok(()) };
    let detail = format!(
        "block {cid} is not part of your uploads: upload it first, or copy its object by name"
    );
    // A peer that failed may have the reference.
    Err(failure.unwrap_or_else(|| Fault::new(Kind::Conflict, detail)))
}

/// Asks one replica about each block, then all online peers about the blocks that remain. Returns
/// the blocks that none of `uploads` is known to reference, and the last failed request.
async fn unreferenced<E: Env>(
    context: &ObjectContext<E>,
    uploads: &[OwnerId],
    cids: &[Cid],
) -> (BTreeSet<Cid>, Option<Fault>) {
    let mut missing: BTreeSet<Cid> = cids.iter().copied().collect();
    let mut failure = None;
    for query_all in [false, true] {
        let requests = plan(context, &missing, query_all);
        for owners in uploads.chunks(REFERENCED_OWNERS_MAX) {
            let calls =
                requests.iter().map(|(peer, cids)| referenced(context, *peer, cids, owners));
            for response in join_all(calls).await {
                match response {
                    Ok(found) => found.iter().for_each(|cid| _ = missing.remove(cid)),
                    Err(fault) => failure = Some(fault),
                }
            }
        }
    }
    (missing, failure)
}

fn plan<E: Env>(
    context: &ObjectContext<E>,
    cids: &BTreeSet<Cid>,
    query_all: bool,
) -> BTreeMap<PeerId, Vec<Cid>> {
    let view = context.peers.view();
    let online = |peer: &PeerId| *peer == view.own() || view.is_online(*peer);
    let mut requests: BTreeMap<PeerId, Vec<Cid>> = BTreeMap::new();
    for cid in cids {
        let peers: Vec<PeerId> = if query_all {
            view.peers().keys().copied().filter(online).collect()
        } else {
            let replicas = view.placement().replica_set(Partition::of(cid));
            replicas.filter(online).min_by_key(|peer| *peer != view.own()).into_iter().collect()
        };
        for peer in peers {
            requests.entry(peer).or_default().push(*cid);
        }
    }
    requests
}

/// Returns the blocks that one of `owners` references on `peer`.
async fn referenced<E: Env>(
    context: &ObjectContext<E>,
    peer: PeerId,
    cids: &[Cid],
    owners: &[OwnerId],
) -> Result<Vec<Cid>, Fault> {
    let held = if peer == context.peers.view().own() {
        context.store.referenced(cids.to_vec(), owners.to_vec()).await?
    } else {
        let request = Request::Referenced { cids: cids.to_vec(), owners: owners.to_vec() };
        let reply = context.rpc.call(peer, Class::Control, request, BLOCK_REQUEST_TIMEOUT).await?;
        let Reply::Held { held, .. } = reply else { return Err(unexpected_reply(peer)) };
        held
    };
    Ok(cids.iter().zip(held).filter_map(|(cid, held)| held.then_some(*cid)).collect())
}

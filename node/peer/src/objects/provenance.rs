//! Checks that a restricted user uploaded every block of a DAG that they want to name or pin.
//!
//! Otherwise a CID alone, or a node that links to one, would give access to other users' data. A
//! block counts if one of the user's unfinished uploads references it, which takes sending its bytes.
//! It also counts if it belongs to a base: an object that the user could download and send again.
//! The result does not depend on what other users store.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use node_runtime::env::Env;
use node_services::calls::Referenced;
use node_services::meta::Freshness;
use protocol_base::dag::pb::Node;
use protocol_base::erasure::{Coding, StorageClass};
use protocol_base::limits::{
    AUDIT_NODES_MAX, BLOCK_REQUEST_TIMEOUT, HAS_CIDS_MAX, READ_LINKS_MAX, REFERENCED_OWNERS_MAX,
};
use protocol_base::placement::Partition;
use protocol_base::wire::Class;
use protocol_base::{Cid, Codec, Fault, Kind, OwnerId, PeerId};
use protocol_metadata::metadata::{Actor, Source, UserName, query};

use super::{ObjectContext, Root, block, coded, presence};

/// Blocks that are read concurrently to learn their sizes.
const SIZE_READS_MAX: usize = 8;

/// The most blocks and subtrees that one commit can take from its base, at about 60 bytes each.
const BASE_LINKS_MAX: usize = 1 << 20;

/// The content of an object that the user may read.
#[derive(Clone, Copy, Debug)]
pub struct Base {
    /// The root of its DAG.
    pub root: Cid,
    /// Its size in bytes.
    pub size: u64,
}

/// The part of a DAG that was not sent in the upload that commits it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reused {
    /// The size of the blocks from the user's other uploads, or 0 if no upload is metered.
    pub(super) shared_bytes: u64,
    /// The size of the base if any block comes from it. The sizes of its parts are not verified yet.
    pub(super) base_bytes: u64,
}

/// Walks the DAG and reads each interior node only after it is confirmed. `metered` is the upload
/// that commits the DAG, if its user has a quota.
///
/// # Errors
/// [`Kind::Conflict`] names a block that `user` did not upload and that is not in `base`.
pub(super) async fn require_uploaded<E: Env>(
    context: &ObjectContext<E>,
    user: &UserName,
    root: Cid,
    metered: Option<OwnerId>,
    base: Option<Base>,
) -> Result<Reused, Fault> {
    let _permit = context.admit()?;
    let uploads = uploads_of(context, user).await?;

    let mut nodes = Vec::new();
    let mut seen = BTreeSet::new();
    let mut links = vec![root];
    let mut reused = Reused::default();
    let mut unsent = BTreeSet::new();
    let mut failure = None;
    let unsent_max = if base.is_some() { BASE_LINKS_MAX } else { 0 };
    loop {
        for batch in links.chunks(HAS_CIDS_MAX) {
            let (missing, failed) = unreferenced(context, &uploads, batch).await;
            let sent: Vec<Cid> =
                batch.iter().copied().filter(|cid| !missing.contains(cid)).collect();
            if !missing.is_empty() {
                failure = failed.or(failure);
            }
            unsent.extend(missing);
            if unsent.len() > unsent_max {
                return refuse(&unsent, failure).map(|()| reused);
            }
            if let Some(upload) = metered {
                reused.shared_bytes += bytes_outside(context, upload, &sent).await?;
            }
            nodes.extend(sent.into_iter().filter(|cid| is_new_node(*cid, &mut seen)));
        }
        if seen.len() > AUDIT_NODES_MAX {
            let detail = format!("{root} has more than {AUDIT_NODES_MAX} nodes");
            return Err(Fault::new(Kind::Invalid, detail));
        }
        let Some(cid) = nodes.pop() else { break };
        links = links_of(context, cid).await?;
    }
    if let Some(base) = base.filter(|_| !unsent.is_empty()) {
        remove_blocks_of(context, base.root, &mut unsent).await?;
        reused.base_bytes = base.size;
    }
    refuse(&unsent, failure).map(|()| reused)
}

/// Returns those of up to [`HAS_CIDS_MAX`] blocks that a commit would accept without their bytes.
/// `confined` is the user, unless they may read any CID.
///
/// # Errors
/// The metadata or the holders of the blocks cannot be queried.
pub async fn held_blocks<E: Env>(
    context: &ObjectContext<E>,
    confined: Option<&UserName>,
    cids: &[Cid],
) -> Result<Vec<Cid>, Fault> {
    let _permit = context.admit()?;
    let Some(user) = confined else {
        let holders = presence::probe(context, cids).await?.holders;
        let found = cids.iter().zip(holders);
        return Ok(found.filter_map(|(cid, holders)| holders.can_read().then_some(*cid)).collect());
    };
    let uploads = uploads_of(context, user).await?;
    let (missing, _) = unreferenced(context, &uploads, cids).await;
    Ok(cids.iter().copied().filter(|cid| !missing.contains(cid)).collect())
}

/// Reads a block of one of the actor's unfinished uploads.
///
/// # Errors
/// [`Kind::NotFound`] if the upload has ended or is another user's, or [`Kind::Conflict`] if it lacks
/// the block.
pub async fn uploaded_block<E: Env>(
    context: &ObjectContext<E>,
    actor: Actor,
    upload: OwnerId,
    cid: Cid,
) -> Result<Bytes, Fault> {
    let is_own = move |state: &dyn Source| query::is_upload_of(state, upload, &actor);
    if !context.meta.read(Freshness::Latest, is_own).await? {
        return Err(Fault::new(Kind::NotFound, format!("you have no unfinished upload {upload}")));
    }
    let (unsent, failure) = unreferenced(context, &[upload], &[cid]).await;
    refuse(&unsent, failure)?;
    block(context, Root::Named(cid)).await
}

async fn uploads_of<E: Env>(
    context: &ObjectContext<E>,
    user: &UserName,
) -> Result<Vec<OwnerId>, Fault> {
    let name = user.clone();
    let uploads = move |state: &dyn Source| query::uploads_of(state, &name);
    context.meta.read(Freshness::Latest, uploads).await
}

fn is_new_node(cid: Cid, seen: &mut BTreeSet<Cid>) -> bool {
    cid.codec() == Codec::DagPb && seen.insert(cid)
}

async fn links_of<E: Env>(context: &ObjectContext<E>, cid: Cid) -> Result<Vec<Cid>, Fault> {
    let node = Node::decode(&block(context, Root::Named(cid)).await?, READ_LINKS_MAX);
    let node = node.map_err(|error| Fault::new(Kind::Invalid, format!("block {cid}: {error}")))?;
    Ok(node.links.iter().map(|link| link.cid).collect())
}

/// Returns up to about [`BASE_LINKS_MAX`] blocks of a committed DAG. It stops at an unreadable node.
pub(crate) async fn blocks_of<E: Env>(context: &ObjectContext<E>, root: Cid) -> BTreeSet<Cid> {
    let mut blocks = BTreeSet::new();
    let mut links = vec![root];
    let mut nodes = Vec::new();
    loop {
        links.retain(|cid| blocks.insert(*cid) && cid.codec() == Codec::DagPb);
        nodes.append(&mut links);
        let Some(node) = nodes.pop().filter(|_| blocks.len() < BASE_LINKS_MAX) else { break };
        let Ok(below) = links_of(context, node).await else { break };
        links = below;
    }
    blocks
}

/// Removes the blocks of a committed DAG from `cids`. Everything below such a block is also in that
/// DAG, so it needs no check.
async fn remove_blocks_of<E: Env>(
    context: &ObjectContext<E>,
    root: Cid,
    cids: &mut BTreeSet<Cid>,
) -> Result<(), Fault> {
    let mut links = vec![root];
    let mut nodes = Vec::new();
    let mut seen = BTreeSet::new();
    loop {
        for cid in links {
            cids.remove(&cid);
            if is_new_node(cid, &mut seen) {
                nodes.push(cid);
            }
        }
        let Some(node) = nodes.pop().filter(|_| !cids.is_empty()) else { return Ok(()) };
        links = match links_of(context, node).await {
            // The object was removed and collected meanwhile.
            Err(fault) if fault.kind == Kind::NotFound => return Ok(()),
            links => links?,
        };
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

/// Fails unless `unsent` is empty.
fn refuse(unsent: &BTreeSet<Cid>, failure: Option<Fault>) -> Result<(), Fault> {
    let Some(cid) = unsent.first() else { return Ok(()) };
    let detail = format!(
        "block {cid} is not part of your uploads: upload it first, or copy its object by name"
    );
    // A peer that failed may have the reference.
    Err(failure.unwrap_or_else(|| Fault::new(Kind::Conflict, detail)))
}

/// Asks one replica about each block, then all online peers about the blocks that remain and their
/// fragments. Returns the blocks that none of `uploads` is known to reference, and the last failed
/// request.
async fn unreferenced<E: Env>(
    context: &ObjectContext<E>,
    uploads: &[OwnerId],
    cids: &[Cid],
) -> (BTreeSet<Cid>, Option<Fault>) {
    let mut missing: BTreeSet<Cid> = cids.iter().copied().collect();
    let codings = coded::codings(context).await;
    let mut failure = codings.as_ref().err().cloned();
    let mut classes = vec![StorageClass::Replicated];
    classes.extend(codings.unwrap_or_default().into_iter().map(StorageClass::Coded));
    classes.push(StorageClass::Replicated);
    for (round, class) in classes.into_iter().enumerate() {
        let keys: BTreeSet<Cid> = missing.iter().map(|cid| cid.in_class(class)).collect();
        let requests = plan(context, &keys, round > 0);
        let mut holders: BTreeMap<Cid, BTreeSet<PeerId>> = BTreeMap::new();
        for owners in uploads.chunks(REFERENCED_OWNERS_MAX) {
            let calls =
                requests.iter().map(|(peer, cids)| referenced(context, *peer, cids, owners));
            let responses = join_all(calls).await;
            for (peer, response) in requests.keys().zip(responses) {
                match response {
                    Ok(found) => {
                        for key in found {
                            holders.entry(key).or_default().insert(*peer);
                        }
                    }
                    Err(fault) => failure = Some(fault),
                }
            }
        }
        for (key, peers) in holders {
            // A failed request can leave too few fragments to restore the block.
            if peers.len() >= key.class().coding().map_or(1, Coding::needed) {
                missing.remove(&key.block());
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
pub(crate) async fn referenced<E: Env>(
    context: &ObjectContext<E>,
    peer: PeerId,
    cids: &[Cid],
    owners: &[OwnerId],
) -> Result<Vec<Cid>, Fault> {
    let held = if peer == context.peers.view().own() {
        context.store.referenced(cids.to_vec(), owners.to_vec()).await?
    } else {
        let call = Referenced { cids: cids.to_vec(), owners: owners.to_vec() };
        context.rpc.call(peer, Class::Control, call, BLOCK_REQUEST_TIMEOUT).await?
    };
    Ok(cids.iter().zip(held).filter_map(|(cid, held)| held.then_some(*cid)).collect())
}

//! References blocks and fragments on every peer that is assigned them.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use node_runtime::env::Env;
use protocol_base::limits::BLOCK_REQUEST_TIMEOUT;
use protocol_base::wire::{Class, Reply, Request};
use protocol_base::{Cid, Fault, Kind, OwnerId, PeerId};

use crate::objects::ObjectContext;
use crate::objects::replica::unexpected_reply;

/// Returns the keys that each peer is assigned.
///
/// # Errors
/// [`Kind::Unavailable`] if a key has too few assigned peers, or one of them is offline.
pub(crate) fn require_holders<E: Env>(
    context: &ObjectContext<E>,
    keys: impl IntoIterator<Item = Cid>,
) -> Result<BTreeMap<PeerId, Vec<Cid>>, Fault> {
    let view = context.peers.view();
    let mut assigned: BTreeMap<PeerId, Vec<Cid>> = BTreeMap::new();
    for key in keys {
        let peers = view.assigned(&key);
        let wanted = view.holders_wanted(&key);
        if peers.len() < wanted {
            let detail = format!("class {} needs {wanted} peers that store data", key.class());
            return Err(Fault::new(Kind::Unavailable, detail));
        }
        peers.into_iter().for_each(|peer| assigned.entry(peer).or_default().push(key));
    }
    match assigned.keys().find(|peer| !view.is_online(**peer)) {
        Some(peer) => Err(Fault::new(Kind::Unavailable, format!("peer {peer} is offline"))),
        None => Ok(assigned),
    }
}

/// Durably adds the owner's reference to up to [`protocol_base::limits::HAS_CIDS_MAX`] keys on all their
/// assigned peers. Returns each key that a peer lacks, with that peer.
///
/// # Errors
/// As [`require_holders`], or the first failed request.
pub(crate) async fn claim_on_holders<E: Env>(
    context: &ObjectContext<E>,
    owner: OwnerId,
    keys: Vec<Cid>,
    class: Class,
) -> Result<Vec<(Cid, PeerId)>, Fault> {
    // Until this peer has caught up, placement may be an old or provisional one with fewer holders.
    context.catch_up(owner).await?;
    let assigned = require_holders(context, keys)?;
    let claims = assigned.into_iter().map(|(peer, keys)| claim(context, peer, owner, keys, class));
    Ok(try_join_all(claims).await?.concat())
}

/// Like [`claim_on_holders`], on one peer.
pub(crate) async fn claim<E: Env>(
    context: &ObjectContext<E>,
    peer: PeerId,
    owner: OwnerId,
    keys: Vec<Cid>,
    class: Class,
) -> Result<Vec<(Cid, PeerId)>, Fault> {
    let held = if peer == context.peers.view().own() {
        context.store.claim(keys.clone(), owner, false).await?.iter().map(Option::is_some).collect()
    } else {
        let request = Request::Claim { cids: keys.clone(), owner, root: false };
        let reply = context.rpc.call(peer, class, request, BLOCK_REQUEST_TIMEOUT).await?;
        let Reply::Held { held, .. } = reply else { return Err(unexpected_reply(peer)) };
        held
    };
    if held.len() != keys.len() {
        return Err(unexpected_reply(peer));
    }
    Ok(keys.into_iter().zip(held).filter(|(_, held)| !held).map(|(key, _)| (key, peer)).collect())
}

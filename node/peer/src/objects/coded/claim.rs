//! References blocks and fragments on every peer that is assigned them.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use node_runtime::env::Env;
use node_services::calls::Claim;
use protocol_base::erasure::Coding;
use protocol_base::limits::BLOCK_REQUEST_TIMEOUT;
use protocol_base::wire::Class;
use protocol_base::{Cid, Fault, Kind, OwnerId, PeerId};

use crate::objects::ObjectContext;
use crate::objects::replica::mismatched_response;

/// Which peers must store a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HolderChoice {
    Assigned,
    /// An online peer stands in for each assigned one that is offline. Repair moves its copy later.
    OrSubstitutes,
}

/// Returns the keys that each peer must store.
///
/// # Errors
/// [`Kind::Unavailable`] if a key has too few such peers online.
pub(crate) fn require_holders<E: Env>(
    context: &ObjectContext<E>,
    keys: impl IntoIterator<Item = Cid>,
    choice: HolderChoice,
) -> Result<BTreeMap<PeerId, Vec<Cid>>, Fault> {
    let view = context.peers.view();
    let always_on = |peers: &[PeerId]| peers.iter().filter(|it| !view.is_part_time(**it)).count();
    let mut holders: BTreeMap<PeerId, Vec<Cid>> = BTreeMap::new();
    for key in keys {
        let mut peers = view.assigned(&key);
        // With one more than a read needs, the block bears a restart at night.
        let needed = key.class().coding().map_or(1, Coding::needed);
        let always_on_min = always_on(&peers).min(needed + 1);
        match choice {
            HolderChoice::Assigned => peers.retain(|peer| view.is_online(*peer)),
            HolderChoice::OrSubstitutes => peers = view.assigned_online(&key),
        }
        let wanted = view.holders_wanted(&key);
        if peers.len() < wanted || always_on(&peers) < always_on_min {
            let detail = format!(
                "class {} needs {wanted} online peers that store data, {always_on_min} of them always on",
                key.class()
            );
            return Err(Fault::new(Kind::Unavailable, detail));
        }
        peers.into_iter().for_each(|peer| holders.entry(peer).or_default().push(key));
    }
    Ok(holders)
}

/// Durably adds the owner's reference to up to [`protocol_base::limits::HAS_CIDS_MAX`] keys on all their
/// holders. Returns each key that a peer lacks, with that peer.
///
/// # Errors
/// As [`require_holders`], or the first failed request.
pub(crate) async fn claim_on_holders<E: Env>(
    context: &ObjectContext<E>,
    owner: OwnerId,
    keys: Vec<Cid>,
    choice: HolderChoice,
    class: Class,
) -> Result<Vec<(Cid, PeerId)>, Fault> {
    // Until this peer has caught up, placement may be an old or provisional one with fewer holders.
    context.catch_up(owner).await?;
    let assigned = require_holders(context, keys, choice)?;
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
        let claim = Claim { cids: keys.clone(), owner };
        context.rpc.call(peer, class, claim, BLOCK_REQUEST_TIMEOUT).await?.held
    };
    if held.len() != keys.len() {
        return Err(mismatched_response(peer));
    }
    Ok(keys.into_iter().zip(held).filter(|(_, held)| !held).map(|(key, _)| (key, peer)).collect())
}

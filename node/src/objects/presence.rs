//! Finds out which members store a batch of blocks, regardless of placement.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use protocol::limits::CLUSTER_PEERS_MAX;
use protocol::metadata::{Member, Source, SourceError, query};
use protocol::wire::{Class, Reply, Request};
use protocol::{Cid, Fault, Kind, PeerId};

use super::ObjectContext;
use crate::env::Env;
use crate::meta::Freshness;

/// Members queried concurrently.
const FANOUT_MAX: usize = 16;

/// Timeout for one member's index lookups.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The locations of a batch of blocks.
#[derive(Debug)]
pub(crate) struct Presence {
    /// For each block, the members with a replica that is not known to be corrupt.
    pub(crate) holders: Vec<Vec<PeerId>>,
    /// Names of the members that did not respond.
    pub(crate) unreachable: BTreeSet<String>,
}

/// Queries every member for up to [`protocol::limits::HAS_CIDS_MAX`] blocks.
///
/// # Errors
/// Fails if the local metadata cannot be read or lists no members yet.
pub(crate) async fn probe<E: Env>(
    context: &ObjectContext<E>,
    cids: &[Cid],
) -> Result<Presence, Fault> {
    let mut presence = query_members(context, cids).await?;
    let absent = |(_, holders): &(&Cid, &mut Vec<PeerId>)| holders.is_empty();
    let (cids, slots): (Vec<Cid>, Vec<_>) =
        cids.iter().zip(&mut presence.holders).filter(absent).unzip();
    // Members respond at different times, so one round can miss a block that is being moved.
    if !cids.is_empty() && presence.unreachable.is_empty() {
        let again = query_members(context, &cids).await?;
        slots.into_iter().zip(again.holders).for_each(|(slot, holders)| *slot = holders);
        presence.unreachable = again.unreachable;
    }
    Ok(presence)
}

async fn query_members<E: Env>(
    context: &ObjectContext<E>,
    cids: &[Cid],
) -> Result<Presence, Fault> {
    // The peer table is incomplete just after startup, which would make blocks look lost.
    let members = context.meta.read(Freshness::Local, members).await?;
    if members.is_empty() {
        return Err(Fault::new(Kind::Unavailable, "this peer is still joining the cluster"));
    }
    let requests = members.into_iter().map(|member| {
        let (context, cids) = (context.clone(), cids.to_vec());
        async move { (held_by(&context, member.peer, cids).await, member) }
    });
    let mut responses = stream::iter(requests.collect::<Vec<_>>()).buffered(FANOUT_MAX);
    let mut presence =
        Presence { holders: vec![Vec::new(); cids.len()], unreachable: BTreeSet::new() };
    while let Some((held, member)) = responses.next().await {
        let Some(held) = held.filter(|held| held.len() == cids.len()) else {
            presence.unreachable.insert(member.name.to_string());
            continue;
        };
        for (holders, is_held) in presence.holders.iter_mut().zip(held) {
            holders.extend(is_held.then_some(member.peer));
        }
    }
    Ok(presence)
}

async fn held_by<E: Env>(
    context: &ObjectContext<E>,
    peer: PeerId,
    cids: Vec<Cid>,
) -> Option<Vec<bool>> {
    let view = context.peers.view();
    if peer == view.own() {
        return context.env.within(TIMEOUT, context.store.has(cids)).await?.ok();
    }
    if !view.is_online(peer) {
        return None;
    }
    let reply = context.rpc.call(peer, Class::Control, Request::HasBlocks { cids }, TIMEOUT).await;
    if let Ok(Reply::Held { held, .. }) = reply { Some(held) } else { None }
}

fn members(state: &dyn Source) -> Result<Vec<Member>, SourceError> {
    let mut members: Vec<Member> = Vec::new();
    loop {
        let after = members.last().map(|member| member.raft_id);
        let page = query::members(state, after, CLUSTER_PEERS_MAX)?;
        if page.is_empty() {
            return Ok(members);
        }
        members.extend(page);
    }
}

//! Finds out which members store a batch of blocks or their fragments, regardless of placement.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use node_runtime::env::Env;
use node_services::calls::{HasBlocks, Held};
use node_services::meta::Freshness;
use protocol_base::erasure::{Coding, StorageClass};
use protocol_base::limits::{CLUSTER_PEERS_MAX, HAS_CIDS_MAX};
use protocol_base::wire::Class;
use protocol_base::{Cid, Codec, Fault, Kind, PeerId};
use protocol_metadata::metadata::{Member, Source, SourceError, query};

use super::{ObjectContext, coded};

/// Members queried concurrently.
const FANOUT_MAX: usize = 16;

/// Concurrent requests to one member.
const MEMBER_REQUESTS_MAX: usize = 4;

/// Timeout for one member's index lookups.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// The locations of a batch of blocks.
#[derive(Debug)]
pub(crate) struct Presence {
    /// One entry per block.
    pub(crate) holders: Vec<Holders>,
    /// Names of the members that did not respond, or whose failed disk has a block that no other member can supply.
    pub(crate) unreachable: BTreeSet<String>,
}

/// The members that store one block and do not know it to be corrupt.
#[derive(Clone, Debug, Default)]
pub(crate) struct Holders {
    pub(crate) replicas: Vec<PeerId>,
    /// The members with a fragment in each coding.
    fragments: BTreeMap<Coding, Vec<PeerId>>,
}

impl Holders {
    /// Returns whether these members can supply the block.
    pub(crate) fn can_read(&self) -> bool {
        !self.replicas.is_empty()
            || self.fragments.iter().any(|(it, held)| held.len() >= it.needed())
    }

    /// Returns the key and the holders of each form of `block` that has any. Replicas come last.
    pub(crate) fn forms(&self, block: Cid) -> impl Iterator<Item = (Cid, &[PeerId])> {
        let coded = self.fragments.iter();
        let coded =
            coded.map(move |(it, held)| (block.in_class(StorageClass::Coded(*it)), &held[..]));
        coded.chain([(block, &self.replicas[..])]).filter(|(_, held)| !held.is_empty())
    }

    /// Returns those of the [`Self::forms`] that can supply `block`.
    pub(crate) fn readable_forms(&self, block: Cid) -> Vec<(Cid, &[PeerId])> {
        let needed = |key: &Cid| key.class().coding().map_or(1, Coding::needed);
        self.forms(block).filter(|(key, held)| held.len() >= needed(key)).collect()
    }

    /// Returns whether the block has `copies` replicas, or all fragments of one coding.
    pub(crate) fn is_complete(&self, copies: usize) -> bool {
        self.replicas.len() >= copies
            || self.fragments.iter().any(|(it, held)| held.len() >= it.holders())
    }
}

/// Queries every member for up to [`protocol_base::limits::HAS_CIDS_MAX`] blocks.
///
/// # Errors
/// Fails if the local metadata cannot be read or lists no members yet, or if a block looks lost and
/// this peer cannot catch up with the leader.
pub(crate) async fn probe<E: Env>(
    context: &ObjectContext<E>,
    cids: &[Cid],
) -> Result<Presence, Fault> {
    let mut presence = query_members(context, cids, false).await?;
    let absent = |(_, holders): &(&Cid, &mut Holders)| !holders.can_read();
    let (cids, slots): (Vec<Cid>, Vec<_>) =
        cids.iter().zip(&mut presence.holders).filter(absent).unzip();
    let looks_lost = !cids.is_empty() && presence.unreachable.is_empty();
    if looks_lost {
        // A lagging peer may not know the member or the coding that now has a block.
        context.meta.read(Freshness::Latest, query::codings).await?;
    }
    let has_unlisted = !cids.is_empty() && coded::may_have_unlisted(context).await?;
    // Members respond at different times, so one round can miss a block that is being moved or converted.
    if has_unlisted || looks_lost {
        let again = query_members(context, &cids, has_unlisted).await?;
        slots.into_iter().zip(again.holders).for_each(|(slot, holders)| *slot = holders);
        presence.unreachable.extend(again.unreachable);
    }
    Ok(presence)
}

async fn query_members<E: Env>(
    context: &ObjectContext<E>,
    cids: &[Cid],
    in_every_coding: bool,
) -> Result<Presence, Fault> {
    // The peer table is incomplete just after startup, which would make blocks look lost.
    let read = |state: &dyn Source| Ok((members(state)?, query::codings(state)?));
    let (members, mut codings) = context.meta.read(Freshness::Local, read).await?;
    if in_every_coding {
        codings = Coding::all().collect();
    }
    codings.retain(|_| cids.iter().any(|cid| cid.codec() == Codec::Raw));
    let coded = codings.into_iter().map(StorageClass::Coded);
    let forms = [StorageClass::Replicated].into_iter().chain(coded);
    let forms: Vec<Vec<Cid>> =
        forms.map(|class| cids.iter().map(|cid| cid.in_class(class)).collect()).collect();
    if members.is_empty() {
        return Err(Fault::new(Kind::Unavailable, "this peer is still joining the cluster"));
    }
    let requests = members.into_iter().map(|member| {
        let context = context.clone();
        let keys = forms.concat();
        let parts = Vec::from_iter(keys.chunks(HAS_CIDS_MAX).map(<[Cid]>::to_vec));
        async move {
            let requests = parts.into_iter().map(|keys| held_by(&context, member.peer, keys));
            let held: Vec<_> = stream::iter(requests).buffered(MEMBER_REQUESTS_MAX).collect().await;
            (held.into_iter().collect::<Option<Vec<_>>>().map(|parts| parts.concat()), member)
        }
    });
    let mut responses = stream::iter(requests.collect::<Vec<_>>()).buffered(FANOUT_MAX);
    let mut presence =
        Presence { holders: vec![Holders::default(); cids.len()], unreachable: BTreeSet::new() };
    let mut on_failed_disks = Vec::new();
    while let Some((held, member)) = responses.next().await {
        let Some(held) = held.filter(|held| held.len() == forms.len() * cids.len()) else {
            presence.unreachable.insert(member.name.to_string());
            continue;
        };
        let awaited = held.iter().enumerate().filter(|(_, it)| **it == Holding::OnFailedDisk);
        let awaited: Vec<usize> = awaited.map(|(at, _)| at % cids.len()).collect();
        on_failed_disks.push((member.name, awaited));
        for (keys, held) in forms.iter().zip(held.chunks(cids.len().max(1))) {
            let blocks = presence.holders.iter_mut().zip(keys).zip(held);
            for ((holders, key), _) in blocks.filter(|(_, it)| **it == Holding::Held) {
                match key.class().coding() {
                    Some(coding) => holders.fragments.entry(coding).or_default().push(member.peer),
                    // An interior node has the same key in every class.
                    None if holders.replicas.contains(&member.peer) => {}
                    None => holders.replicas.push(member.peer),
                }
            }
        }
    }
    for (name, awaited) in on_failed_disks {
        if awaited.iter().any(|block| !presence.holders[*block].can_read()) {
            presence.unreachable.insert(name.to_string());
        }
    }
    Ok(presence)
}

/// What one member reports about one block or fragment.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Holding {
    Held,
    OnFailedDisk,
    Missing,
}

async fn held_by<E: Env>(
    context: &ObjectContext<E>,
    peer: PeerId,
    cids: Vec<Cid>,
) -> Option<Vec<Holding>> {
    let view = context.peers.view();
    let (held, awaited_bytes) = if peer == view.own() {
        context.env.within(PROBE_TIMEOUT, context.store.has_or_awaits(cids)).await?.ok()?
    } else if view.is_online(peer) {
        let call = context.rpc.call(peer, Class::Control, HasBlocks(cids), PROBE_TIMEOUT);
        let Held { held, bytes } = call.await.ok()?;
        (held, bytes)
    } else {
        return None;
    };
    let holding = |(at, is_held)| match awaited_bytes.get(at) {
        _ if is_held => Holding::Held,
        Some(1..) => Holding::OnFailedDisk,
        Some(0) | None => Holding::Missing,
    };
    Some(held.into_iter().enumerate().map(holding).collect())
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

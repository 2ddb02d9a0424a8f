//! Gives an upload its references back after its lost blocks were stored again.
//!
//! References live beside the blocks, so they are lost with them. Uploading the same bytes makes the
//! old content readable, but only the new upload references the blocks. Deleting that upload would
//! lose the old content a second time.

use std::collections::{BTreeMap, BTreeSet};

use futures::stream::{self, StreamExt as _};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::wire::Class;
use protocol_base::{Cid, Codec, Fault, OwnerId, PeerId};
use protocol_blocks::repair::ContentRoots;
use protocol_metadata::metadata::{Source, query};

use super::convert::LocalLeaves;
use super::survey::{LocatedBlock, Survey};
use crate::objects::{ObjectContext, coded, referenced};

/// Concurrent requests to members.
const REQUESTS_MAX: usize = 16;

/// A reference that an upload has to a block or fragment key on a peer.
type BlockReference = (OwnerId, Cid, PeerId);

/// Surveys `roots`, and makes each of `uploads` reference the readable blocks of its root.
pub(super) async fn survey_and_reference<'a, E: Env>(
    context: &'a ObjectContext<E>,
    uploads: &[OwnerId],
    roots: &'a [ContentRoots],
    copies: usize,
) -> Result<Survey<'a, E>, Fault> {
    let mut survey = Survey::new(context, roots, copies);
    while !survey.step().await?.is_empty() {
        let mut blocks = std::mem::take(&mut survey.readable);
        let existing = find_references(context, uploads, roots, &blocks).await?;
        blocks.retain(|block| !is_kept(block, uploads, &existing));
        if blocks.is_empty() {
            continue;
        }
        let added =
            add_references(context, uploads, &blocks, survey.unreachable.is_empty()).await?;
        for located in blocks.iter().filter(|block| !is_kept(block, uploads, &added)) {
            survey.findings[located.block.dag].unreferenced += 1;
        }
    }
    Ok(survey)
}

/// Returns whether these references of the block's own upload are enough to read it. Anti-entropy
/// then adds the rest.
fn is_kept(
    located: &LocatedBlock,
    uploads: &[OwnerId],
    references: &BTreeSet<BlockReference>,
) -> bool {
    let upload = uploads[located.block.dag];
    located.holders.readable_forms(located.block.cid).into_iter().any(|(key, peers)| {
        let held = peers.iter().filter(|peer| references.contains(&(upload, key, **peer)));
        held.count() >= key.class().coding().map_or(1, |coding| coding.needed())
    })
}

/// The uploads that share a request. A response says only that one of them references a block, so
/// they must have no block in common.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RequestGroup {
    /// Uploads of one block each, which are all the n-th upload of their block.
    SingleBlocks(usize),
    Upload(OwnerId),
}

/// Asks the holders which of these blocks their own uploads reference.
async fn find_references<E: Env>(
    context: &ObjectContext<E>,
    uploads: &[OwnerId],
    roots: &[ContentRoots],
    blocks: &[LocatedBlock],
) -> Result<BTreeSet<BlockReference>, Fault> {
    let mut requests: BTreeMap<_, BTreeMap<Cid, OwnerId>> = BTreeMap::new();
    let mut ranks: BTreeMap<Cid, BTreeMap<OwnerId, usize>> = BTreeMap::new();
    for LocatedBlock { block, holders } in blocks {
        let upload = uploads[block.dag];
        let group = if roots[block.dag].root.codec() == Codec::Raw {
            let ranks = ranks.entry(block.cid).or_default();
            let next = ranks.len();
            RequestGroup::SingleBlocks(*ranks.entry(upload).or_insert(next))
        } else {
            RequestGroup::Upload(upload)
        };
        for (key, peers) in holders.readable_forms(block.cid) {
            for peer in peers {
                requests.entry((group, key.class(), *peer)).or_default().insert(key, upload);
            }
        }
    }
    let mut pending = Vec::new();
    for ((_, _, peer), uploads) in requests {
        pending.push(async move {
            let keys = Vec::from_iter(uploads.keys().copied());
            let mut owners = Vec::from_iter(uploads.values().copied());
            owners.dedup();
            // A failed request only causes a redundant claim.
            let found = referenced(context, peer, &keys, &owners).await.unwrap_or_default();
            Vec::from_iter(found.into_iter().map(|key| (uploads[&key], key, peer)))
        });
    }
    Ok(stream::iter(pending).buffered(REQUESTS_MAX).concat().await.into_iter().collect())
}

/// Claims each block on its holders, and returns the references that they confirmed.
///
/// An upload takes a form that its record does not list only if `have_all_responded`, because its
/// own form may be on an offline member.
async fn add_references<E: Env>(
    context: &ObjectContext<E>,
    uploads: &[OwnerId],
    blocks: &[LocatedBlock],
    have_all_responded: bool,
) -> Result<BTreeSet<BlockReference>, Fault> {
    let owners: BTreeSet<OwnerId> = blocks.iter().map(|it| uploads[it.block.dag]).collect();
    let read = move |state: &dyn Source| {
        let mut codings = BTreeMap::new();
        for owner in &owners {
            if query::committed_upload(state, *owner)?.is_some() {
                codings.insert(*owner, query::upload_form(state, *owner)?.codings());
            }
        }
        Ok(codings)
    };
    let codings = context.meta.read(Freshness::Latest, read).await?;
    let mut claims: BTreeMap<(OwnerId, PeerId), BTreeSet<Cid>> = BTreeMap::new();
    let mut leaves = LocalLeaves::default();
    for LocatedBlock { block, holders } in blocks {
        let upload = uploads[block.dag];
        let Some(codings) = codings.get(&upload) else { continue };
        let forms = holders.readable_forms(block.cid);
        let is_listed = |key: &Cid| key.class().coding().is_none_or(|it| codings.contains(&it));
        let listed = forms.iter().find(|(key, _)| is_listed(key));
        let Some((key, peers)) = listed.or(forms.first().filter(|_| have_all_responded)) else {
            continue;
        };
        if !block.is_node() {
            // The size is unknown. Assuming a large leaf at worst converts the version again.
            leaves.note(upload, *key, u64::MAX);
        }
        for peer in *peers {
            claims.entry((upload, *peer)).or_default().insert(*key);
        }
    }
    // The forms are recorded first, because nothing revisits a block that is referenced.
    leaves.record_unexpected(context).await?;
    let mut pending = Vec::new();
    for ((upload, peer), mut keys) in claims {
        pending.push(async move {
            let wanted = Vec::from_iter(keys.iter().copied());
            match coded::claim(context, peer, upload, wanted, Class::Background).await {
                Ok(missing) => missing.iter().for_each(|(key, _)| _ = keys.remove(key)),
                Err(_) => keys.clear(),
            }
            Vec::from_iter(keys.into_iter().map(|key| (upload, key, peer)))
        });
    }
    Ok(stream::iter(pending).buffered(REQUESTS_MAX).concat().await.into_iter().collect())
}

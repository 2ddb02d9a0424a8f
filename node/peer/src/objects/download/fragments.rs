//! Decides when a download decodes a leaf instead of reading a replica.
//!
//! A CID does not say how its block is stored. A download therefore starts with replicas, which costs
//! replicated data nothing, and looks for fragments when an assigned peer lacks a leaf or this
//! peer holds a fragment of it. Once that succeeds, it decodes the following large leaves first.

use std::collections::BTreeSet;

use bytes::Bytes;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::erasure::{Coding, StorageClass};
use protocol_base::wire::Class;
use protocol_base::{Cid, Codec, PeerId};
use protocol_blocks::transfer::DownloadInput;
use protocol_metadata::metadata::{Source, query};

use super::{DownloadEvent, DownloadTask};
use crate::objects::coded::{self, Reader};
use crate::objects::{ObjectContext, presence, replica};

/// What one download knows about coded leaves.
#[derive(Debug, Default)]
pub(super) struct CodedReads {
    /// The coding of the last leaf that was looked for as fragments, if it had one.
    last: Option<Coding>,
    /// The leaves that were looked for in every coding during their current pass.
    searched: BTreeSet<Cid>,
    /// The leaves whose fragments are being collected.
    decoding: BTreeSet<Cid>,
}

impl CodedReads {
    pub(super) fn forget(&mut self, cid: &Cid) {
        self.searched.remove(cid);
    }
}

/// Returns the codings to try for a leaf that `peer` lacks, the most likely first, or `None` if its
/// absence there does not suggest fragments.
pub(super) async fn likely<E: Env>(
    context: &ObjectContext<E>,
    cid: Cid,
    peer: PeerId,
) -> Option<Vec<Coding>> {
    let view = context.peers.view();
    // The local store is tried whether or not it is assigned the block.
    if peer == view.own()
        && !view.assigned(&cid).contains(&peer)
        && !holds_fragment(context, cid).await
    {
        return None;
    }
    let read = |state: &dyn Source| Ok((query::codings(state)?, query::gc_paused(state)?));
    let (mut codings, is_gc_paused) = context.meta.read(Freshness::Local, read).await.ok()?;
    // Codings are unlisted only while collection is paused, so most reads need no second query.
    if is_gc_paused && coded::may_have_unlisted(context).await.ok()? {
        let holders = presence::probe(context, &[cid]).await.ok()?.holders.pop()?;
        for (key, _) in holders.readable_forms(cid) {
            codings.extend(key.class().coding().filter(|coding| !codings.contains(coding)));
        }
    }
    if codings.len() > 1 {
        let keys = codings.iter().map(|coding| cid.in_class(StorageClass::Coded(*coding)));
        let held = replica::has_each(context, keys.collect(), peer, Class::Control).await;
        let first = held.unwrap_or_default().iter().take(codings.len()).position(|held| *held);
        codings.swap(0, first.unwrap_or(0));
    }
    (!codings.is_empty()).then_some(codings)
}

/// Returns whether this peer is known to hold a fragment of a leaf. A wide class has holders that are
/// assigned no replica. A peer that has decoded nothing yet skips the lookup, so that a cluster
/// without coded data never pays for it.
async fn holds_fragment<E: Env>(context: &ObjectContext<E>, cid: Cid) -> bool {
    if context.state.coding.decoded_blocks.get() == 0 {
        return false;
    }
    let forms = context.store.forms(vec![cid]).await.unwrap_or_default();
    forms.iter().flatten().any(|(key, _)| key.is_fragment())
}

impl<E: Env> DownloadTask<E> {
    pub(super) fn may_be_coded(&self, cid: Cid) -> bool {
        self.stored_as(cid).codec() == Codec::Raw && !self.coded.searched.contains(&cid)
    }

    /// Begins a pass for a block. Returns whether it starts with the coding of the last leaf.
    pub(super) fn decode_like_last(&mut self, cid: Cid) -> bool {
        self.coded.forget(&cid);
        // A short last leaf stays replicated, and a search for its fragments would ask every peer.
        let bytes = self.machine.bytes_expected(&cid).unwrap_or(0);
        let coding = self.coded.last.filter(|it| it.applies_to(bytes) && self.may_be_coded(cid));
        coding.inspect(|coding| self.decode(cid, vec![*coding])).is_some()
    }

    pub(super) fn on_maybe_coded(&mut self, cid: Cid, peer: PeerId, codings: Vec<Coding>) {
        if self.coded.searched.contains(&cid) || self.coded.decoding.contains(&cid) {
            return self.step(DownloadInput::Missing { cid, peer });
        }
        let Some(open) = self.machine.relocate(cid, &mut self.context.pace()) else { return };
        open.into_iter().for_each(|peer| self.cancel(cid, peer));
        self.coded.searched.insert(cid);
        self.decode(cid, codings);
    }

    fn decode(&mut self, cid: Cid, codings: Vec<Coding>) {
        let context = self.context.clone();
        let is_urgent = self.is_urgent(cid);
        self.coded.decoding.insert(cid);
        self.gets.push(Box::pin(async move {
            let found =
                coded::decode_any(&context, cid, &codings, Reader::Client { is_urgent }).await;
            if let Some((_, block)) = &found {
                context.cache.offer(&context.env, block).await;
            }
            DownloadEvent::Decoded {
                cid,
                found: found.map(|(coding, block)| (coding, block.into_bytes())),
            }
        }));
    }

    /// Supplies the block, or continues its pass with the replicas.
    pub(super) fn on_decoded(&mut self, cid: Cid, found: Option<(Coding, Bytes)>) {
        let view = self.context.peers.view();
        self.coded.decoding.remove(&cid);
        self.coded.last = found.as_ref().map(|(coding, _)| *coding);
        self.step(match found {
            Some((_, bytes)) => DownloadInput::Got { cid, peer: view.own(), bytes },
            None => DownloadInput::Holders { cid, candidates: view.holders(&cid) },
        });
    }
}

//! Walks DAGs and counts the replicas and fragments of their blocks on all members.
//!
//! Interior nodes are read and verified. For leaves, the members' indexes are trusted.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures::future::join_all;
use node_runtime::env::Env;
use node_services::peers::View;
use protocol_api::FsckState;
use protocol_base::erasure::Coding;
use protocol_base::{Cid, Fault, Kind, PeerId};
use protocol_blocks::repair::{ContentRoots, DagBlock, DagWalk};
use protocol_blocks::transfer::Margin;

use crate::objects::presence::{Holders, probe};
use crate::objects::{ObjectContext, replica};

/// The findings for one DAG.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DagFindings {
    pub(super) lost: u64,
    pub(super) unavailable: u64,
    pub(super) under_replicated: u64,
    /// Blocks that lack only the copies which are assigned to resting members.
    pub(super) resting: u64,
    /// Readable blocks that only other uploads keep. `healed` counts them.
    pub(super) unreferenced: u64,
    /// One of the lost blocks of the DAG. A lost part list leaves the content readable.
    pub(super) lost_block: Option<Cid>,
    /// The worst state of an interior node that could not be read, and so hides its descendants.
    pub(super) unread_node: Option<FsckState>,
}

impl DagFindings {
    /// Returns the state of the worst block, or `None` if all are fully replicated.
    pub(super) fn state(&self) -> Option<FsckState> {
        let counts = [
            (FsckState::Lost, self.lost),
            (FsckState::Unavailable, self.unavailable),
            (FsckState::UnderReplicated, self.under_replicated + self.unreferenced),
        ];
        counts.into_iter().find(|(_, count)| *count > 0).map(|(state, _)| state)
    }

    fn note_missing(&mut self, roots: &ContentRoots, block: DagBlock, is_lost: bool) {
        let state = if is_lost {
            self.lost += 1;
            if roots.manifest != Some(block.cid) {
                self.lost_block = Some(block.cid);
            }
            FsckState::Lost
        } else {
            self.unavailable += 1;
            FsckState::Unavailable
        };
        if block.is_node() && self.unread_node != Some(FsckState::Unavailable) {
            self.unread_node = Some(state);
        }
    }
}

/// A block and the members that store it.
pub(super) struct LocatedBlock {
    pub(super) block: DagBlock,
    pub(super) holders: Holders,
}

impl LocatedBlock {
    /// Returns the margin, key and holders of the form that survives the most losses.
    pub(super) fn best_form(&self, view: &View) -> Option<(Margin, Cid, &[PeerId])> {
        let zone_of = |peer: &PeerId| view.peers().get(peer).map_or("", |info| info.zone.name());
        let forms =
            self.holders.readable_forms(self.block.cid).into_iter().map(|(key, holders)| {
                let needed = key.class().coding().map_or(1, |coding| coding.needed());
                (Margin::of(holders.iter().map(zone_of).collect(), needed), key, holders)
            });
        forms.max()
    }
}

/// A survey in progress.
pub(super) struct Survey<'a, E: Env> {
    context: &'a ObjectContext<E>,
    roots: &'a [ContentRoots],
    walk: DagWalk,
    copies: usize,
    /// One entry per root.
    pub(super) findings: Vec<DagFindings>,
    /// The blocks of the last batch that the members can supply.
    pub(super) readable: Vec<LocatedBlock>,
    /// The other blocks of the last batch.
    pub(super) unreadable: Vec<LocatedBlock>,
    /// Names of the members that failed to respond at least once.
    pub(super) unreachable: BTreeSet<String>,
}

impl<'a, E: Env> Survey<'a, E> {
    /// Prepares to survey DAGs whose blocks should have `copies` replicas.
    pub(super) fn new(
        context: &'a ObjectContext<E>,
        roots: &'a [ContentRoots],
        copies: usize,
    ) -> Self {
        let findings = vec![DagFindings::default(); roots.len()];
        let walk = DagWalk::of_contents(roots);
        Self {
            context,
            roots,
            walk,
            copies,
            findings,
            readable: Vec::new(),
            unreadable: Vec::new(),
            unreachable: BTreeSet::new(),
        }
    }

    /// Checks the next batch of blocks and returns it. An empty batch ends the survey.
    ///
    /// # Errors
    /// Fails if the local metadata cannot be read or a node is malformed.
    pub(super) async fn step(&mut self) -> Result<Vec<DagBlock>, Fault> {
        self.readable.clear();
        self.unreadable.clear();
        let batch = self.walk.next_batch();
        if batch.is_empty() {
            return Ok(batch);
        }
        let cids: Vec<Cid> = batch.iter().map(|block| block.cid).collect();
        let presence = probe(self.context, &cids).await?;
        let (view, mut reads) = (self.context.peers.view(), Vec::new());
        for (block, holders) in batch.iter().copied().zip(presence.holders) {
            let findings = &mut self.findings[block.dag];
            if !holders.can_read() {
                findings.note_missing(
                    &self.roots[block.dag],
                    block,
                    presence.unreachable.is_empty(),
                );
                self.unreadable.push(LocatedBlock { block, holders });
                continue;
            }
            if !holders.is_complete(self.copies) {
                let is_resting = holders.forms(block.cid).any(|(key, peers)| {
                    let assigned = view.assigned(&key).into_iter();
                    let resting = assigned.filter(|peer| view.is_resting(*peer)).count();
                    peers.len() + resting
                        >= key.class().coding().map_or(self.copies, Coding::holders)
                });
                *if is_resting { &mut findings.resting } else { &mut findings.under_replicated } +=
                    1;
            }
            if block.is_node() {
                reads.push(read_node(self.context, block, holders.replicas.clone()));
            }
            self.readable.push(LocatedBlock { block, holders });
        }
        self.unreachable.extend(presence.unreachable);
        for (node, bytes) in join_all(reads).await {
            if let Some(bytes) = bytes {
                self.walk.expand(node, &bytes).map_err(|error| {
                    Fault::new(Kind::Internal, format!("cannot parse block {}: {error}", node.cid))
                })?;
                continue;
            }
            // Replicas that the reads found corrupt are no longer reported as present.
            let presence = probe(self.context, &[node.cid]).await?;
            let is_lost =
                presence.unreachable.is_empty() && !presence.holders.iter().any(Holders::can_read);
            self.findings[node.dag].note_missing(&self.roots[node.dag], node, is_lost);
            self.unreachable.extend(presence.unreachable);
        }
        Ok(batch)
    }
}

async fn read_node<E: Env>(
    context: &ObjectContext<E>,
    node: DagBlock,
    mut holders: Vec<PeerId>,
) -> (DagBlock, Option<Bytes>) {
    let own = context.peers.view().own();
    holders.sort_by_key(|holder| *holder != own);
    for holder in holders {
        if let Some(bytes) = replica::read_uncached(context, node.cid, holder).await {
            return (node, Some(bytes));
        }
    }
    (node, None)
}

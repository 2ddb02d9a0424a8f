//! Surveys stored content in the background, to find lost blocks and to restore the references to blocks that
//! were stored again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Cid, Fault, PeerId};
use protocol_metadata::metadata::{Source, query};
use tracing::debug;

use super::RepairContext;
use super::healed::survey_and_reference;
use super::references::retry_pause;
use crate::objects::loss::LOST_ROOTS_MAX;

/// How often a peer checks whether a search is due.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// What a search found. Each collection has at most [`LOST_ROOTS_MAX`] roots.
#[derive(Debug, Default)]
pub(super) struct SearchResult {
    /// One lost block for each live root that has any.
    pub(super) lost: BTreeMap<Cid, Cid>,
    /// The roots to search again, because a member did not respond or did not add a reference.
    pub(super) undecided: BTreeSet<Cid>,
}

/// Searches all content whenever the record of lost content may be incomplete, until the peer stops.
///
/// Without this, a loss that nobody has noticed could be uploaded again and never get its references.
pub(crate) async fn search_for_losses<E: Env>(context: RepairContext<E>) {
    let env = &context.env;
    let lost = &context.objects.state.lost;
    let mut placed = BTreeSet::new();
    // The other replicas may have lost their disks too, and then no inventory lists the blocks.
    // Absent segments are on a disk that may return.
    if context.store.lost_files() > 0 && context.store.absent_segments().is_empty() {
        lost.request_search();
    }
    loop {
        let epoch = context.peers.view().placement().topology().epoch();
        let is_leader = context.meta.status().is_leader;
        if has_removed_peer(&context, &mut placed).await && is_leader {
            lost.request_search();
        }
        let started = env.now();
        if lost.take_search_request() {
            match search(&context, None).await {
                Ok(result) if result.undecided.is_empty() => {
                    context.verification.set_searched(epoch)
                }
                Ok(_) => lost.request_search(),
                Err(err) => {
                    debug!(%err, "cannot search for lost content; will retry");
                    lost.request_search();
                }
            }
        } else {
            context.verification.set_searched(epoch);
        }
        let pause = POLL_INTERVAL.max(retry_pause(env.now().since(started)));
        env.sleep_until(env.now().after(pause)).await;
    }
}

/// Updates `placed` to the peers in the topology. Returns whether one left without a drain.
async fn has_removed_peer<E: Env>(
    context: &RepairContext<E>,
    placed: &mut BTreeSet<PeerId>,
) -> bool {
    let view = context.peers.view();
    let current = view.placement().topology().peers().iter().map(|peer| peer.id).collect();
    let left: Vec<PeerId> = placed.difference(&current).copied().collect();
    *placed = current;
    for peer in left {
        let read = move |state: &dyn Source| query::member_of(state, peer);
        if !matches!(context.meta.read(Freshness::Local, read).await, Ok(Some(_))) {
            return true;
        }
    }
    false
}

/// Surveys the pins and versions with these roots, or all of them, including those in the trash.
/// Restores their references to healed blocks, and records their losses.
pub(super) async fn search<E: Env>(
    context: &RepairContext<E>,
    only: Option<&BTreeSet<Cid>>,
) -> Result<SearchResult, Fault> {
    let mut result = SearchResult::default();
    let mut pacer = context.meta.walk_pacer().urgent();
    let mut cursor = None;
    loop {
        let only = only.cloned();
        let read = move |state: &dyn Source| {
            let mut page =
                query::contents(state, None, cursor.as_ref(), (LIST_ROWS_MAX, u64::MAX))?;
            page.entries.retain(|entry| only.as_ref().is_none_or(|it| it.contains(&entry.root)));
            let roots = page.entries.iter().map(|entry| query::roots_of(state, entry));
            Ok((roots.collect::<Result<Vec<_>, _>>()?, page))
        };
        let (roots, page) = context.meta.read(Freshness::Local, read).await?;
        let uploads: Vec<_> = page.entries.iter().map(|entry| entry.upload).collect();
        let survey = Box::pin(survey_and_reference(&context.objects, &uploads, &roots, 1)).await?;
        for (entry, findings) in page.entries.iter().zip(survey.findings) {
            let is_undecided = findings.unavailable + findings.unreferenced > 0;
            if is_undecided && result.undecided.len() < LOST_ROOTS_MAX {
                result.undecided.insert(entry.root);
            }
            let Some(block) = findings.lost_block.filter(|_| !entry.is_deleted) else { continue };
            // The blocks of an upload that was purged during the survey were freed, not lost.
            let upload = entry.upload;
            let read = move |state: &dyn Source| query::committed_upload(state, upload);
            if result.lost.len() == LOST_ROOTS_MAX {
                context.objects.state.lost.request_search();
            } else if context.meta.read(Freshness::Latest, read).await?.is_some() {
                context.objects.state.lost.record(entry.root, block);
                result.lost.insert(entry.root, block);
            }
        }
        let Some(next) = page.next else { return Ok(result) };
        cursor = Some(next);
        pacer.rest().await;
    }
}

//! Counts the copies of every committed upload on the members that respond.

use std::collections::{BTreeMap, BTreeSet};

use node_runtime::env::Env;
use node_services::meta::Freshness;
use node_services::peers::View;
use protocol_api::CopyCount;
use protocol_base::erasure::Coding;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Cid, Fault, OwnerId, PeerId};
use protocol_blocks::transfer::Margin;
use protocol_metadata::metadata::{Source, query};

use crate::objects::ObjectContext;
use crate::objects::loss::{LOST_ROOTS_MAX, find_roots};
use crate::repair::survey::{LocatedBlock, Survey};

/// The copies of one upload's readable blocks.
#[derive(Clone)]
struct UploadCopies {
    margin: Margin,
    /// The zones whose online peers lack a block that depends on one other zone.
    lacking_zones: BTreeSet<String>,
    /// Whether a block depends on part-time members, although the others should be able to supply it.
    needs_part_time: bool,
}

impl UploadCopies {
    fn add(&mut self, view: &View, located: &LocatedBlock) {
        let zone_of = |peer: &PeerId| view.peers().get(peer).map_or("", |info| info.zone.name());
        let Some((margin, key, holders)) = located.best_form(view) else { return };
        self.margin = self.margin.and(margin);
        let part_time = view.placement().topology().part_time();
        let stays = |peer: &&PeerId| !part_time.contains(*peer) && view.is_online(**peer);
        let suffice = |key: Cid, peers: &[PeerId]| {
            peers.iter().filter(stays).count() >= key.class().coding().map_or(1, Coding::needed)
        };
        self.needs_part_time |= !part_time.is_empty()
            && !located.holders.forms(located.block.cid).any(|(key, peers)| suffice(key, peers))
            && suffice(key, &view.assigned(&key));
        if margin.zones > 0 {
            return;
        }
        for zone in view.assigned(&key).iter().filter(|peer| view.is_online(**peer)).map(zone_of) {
            if holders.iter().all(|holder| zone_of(holder) != zone) {
                self.lacking_zones.insert(zone.to_owned());
            }
        }
    }
}

/// Surveys all content, and records what is lost. The result has no target.
///
/// It lists uploads instead of names, because a rename can move a name behind the cursor.
pub(super) async fn count<E: Env>(context: &ObjectContext<E>) -> Result<CopyCount, Fault> {
    let mut total = CopyCount { margin: Margin::UNLIMITED, ..CopyCount::default() };
    let mut unreadable = BTreeMap::new();
    let mut pacer = context.meta.walk_pacer().urgent();
    let mut cursor = None;
    loop {
        let read = move |state: &dyn Source| {
            let page = query::committed_uploads(state, cursor, LIST_ROWS_MAX)?;
            let roots =
                page.iter().map(|(id, upload)| Ok((*id, query::upload_roots(state, *id, upload)?)));
            roots.collect::<Result<(Vec<_>, Vec<_>), _>>()
        };
        let (uploads, roots) = context.meta.read(Freshness::Latest, read).await?;
        cursor = uploads.last().copied();
        let empty = UploadCopies {
            margin: Margin::UNLIMITED,
            lacking_zones: BTreeSet::new(),
            needs_part_time: false,
        };
        let mut copies = vec![empty; roots.len()];
        let replicas = context.peers.view().placement().topology().copies().get();
        let mut survey = Survey::new(context, &roots, replicas);
        while !survey.step().await?.is_empty() {
            let view = context.peers.view();
            survey.readable.iter().for_each(|it| copies[it.block.dag].add(&view, it));
            pacer.rest().await;
        }
        for index in still_referenced(context, uploads).await? {
            let findings = survey.findings[index];
            if findings.lost_block.is_some() || findings.unavailable > 0 {
                unreadable.insert(roots[index].root, findings.lost_block);
                continue;
            }
            total.margin = total.margin.and(copies[index].margin);
            total.incomplete_files += u64::from(findings.under_replicated > 0);
            total.night_backlog += u64::from(copies[index].needs_part_time);
            for zone in std::mem::take(&mut copies[index].lacking_zones) {
                *total.zone_backlog.entry(zone).or_default() += 1;
            }
        }
        let is_last = roots.len() < LIST_ROWS_MAX;
        if (is_last || unreadable.len() >= LOST_ROOTS_MAX)
            && record_live_losses(context, std::mem::take(&mut unreadable)).await?
        {
            total.has_unreadable = true;
            total.margin = Margin::default();
            return Ok(total);
        }
        if is_last {
            return Ok(total);
        }
    }
}

/// Returns the positions of the uploads that a version or a pin refers to. The blocks of the others
/// may have been freed during the survey.
async fn still_referenced<E: Env>(
    context: &ObjectContext<E>,
    uploads: Vec<OwnerId>,
) -> Result<Vec<usize>, Fault> {
    let read = move |state: &dyn Source| {
        let mut positions = Vec::new();
        for (position, id) in uploads.iter().enumerate() {
            if query::committed_upload(state, *id)?.is_some_and(|upload| upload.count > 0) {
                positions.push(position);
            }
        }
        Ok(positions)
    };
    context.meta.read(Freshness::Latest, read).await
}

/// Returns whether any of these unreadable roots is live, and records those that have a lost block.
async fn record_live_losses<E: Env>(
    context: &ObjectContext<E>,
    mut unreadable: BTreeMap<Cid, Option<Cid>>,
) -> Result<bool, Fault> {
    let found = find_roots(context, &unreadable.keys().copied().collect()).await?;
    unreadable.retain(|root, _| found.get(root) == Some(&true));
    for (root, block) in &unreadable {
        if let Some(block) = block {
            context.state.lost.record(*root, *block);
        }
    }
    Ok(!unreadable.is_empty())
}

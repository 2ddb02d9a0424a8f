//! Maintains this peer's record of lost content.
//!
//! The record is saved in the block index. A root is cleared once its blocks are stored again and all
//! its uploads reference them, or once no live pin or object version has it. This task also decides
//! whether the roots that failed reads could only suspect are lost.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::limits::HAS_CIDS_MAX;
use protocol_base::{Cid, Fault};
use protocol_metadata::metadata::{Source, query};
use tracing::{debug, warn};

use super::{RepairContext, loss_search};
use crate::objects::loss::{LOST_ROOTS_MAX, find_roots, record_live};
use crate::objects::presence::{Holders, probe};

/// Shortest interval between checks.
const INTERVAL_MIN: Duration = Duration::from_secs(2);

/// A check can scan all object versions, so the pause after it is this many times as long.
const PAUSE_FACTOR: u32 = 20;

/// Runs until the peer stops. It is idle while nothing is lost.
pub(crate) async fn track_lost_content<E: Env>(context: RepairContext<E>) {
    let env = &context.env;
    let lost = &context.objects.state.lost;
    let mut saved = context.store.lost_content(LOST_ROOTS_MAX).await.unwrap_or_else(|err| {
        warn!(%err, "cannot load the record of lost content; run `shoal fsck`");
        BTreeMap::new()
    });
    saved.iter().for_each(|(root, block)| lost.record(*root, *block));
    if saved.len() == LOST_ROOTS_MAX {
        lost.request_search();
    }
    loop {
        let entries = lost.entries();
        if entries != saved {
            match context.store.save_lost_content(&entries).await {
                Ok(()) => saved = entries.clone(),
                Err(err) => debug!(%err, "cannot save the record of lost content"),
            }
        }
        let suspects = lost.take_suspects();
        if entries.is_empty() && suspects.is_empty() {
            lost.changed.notified().await;
            continue;
        }
        let started = env.now();
        if let Err(err) = recheck(&context, &entries, &suspects).await {
            suspects.iter().for_each(|(root, block)| lost.suspect(*root, *block));
            debug!(%err, "cannot recheck lost content");
        }
        let pause = INTERVAL_MIN.max(env.now().since(started) * PAUSE_FACTOR);
        env.sleep_until(env.now().after(pause)).await;
    }
}

/// Clears the entries that are no longer lost, and records the suspects that are.
async fn recheck<E: Env>(
    context: &RepairContext<E>,
    entries: &BTreeMap<Cid, Cid>,
    suspects: &BTreeMap<Cid, Cid>,
) -> Result<(), Fault> {
    let lost = &context.objects.state.lost;
    let mut all = suspects.clone();
    all.extend(entries);
    let found = find_roots(&context.objects, &all.keys().copied().collect()).await?;
    let (roots, blocks): (Vec<Cid>, Vec<Cid>) = all.into_iter().unzip();
    let mut healed = BTreeSet::new();
    for (roots, blocks) in roots.chunks(HAS_CIDS_MAX).zip(blocks.chunks(HAS_CIDS_MAX)) {
        let presence = probe(&context.objects, blocks).await?;
        for ((root, block), holders) in roots.iter().zip(blocks).zip(&presence.holders) {
            let is_missing = !holders.can_read() && found.get(root) == Some(&true);
            match (is_missing, entries.contains_key(root)) {
                (false, _) if holders.can_read() && found.contains_key(root) => {
                    healed.insert(*root);
                }
                (false, true) => lost.clear(root),
                (true, false) if presence.unreachable.is_empty() => lost.record(*root, *block),
                // The block may have been restored on a member that did not respond.
                (true, false) => lost.suspect(*root, *block),
                (true, true) | (false, false) => {}
            }
        }
    }
    if !healed.is_empty() {
        let result = loss_search::search(context, Some(&healed)).await?;
        healed.retain(|root| !result.lost.contains_key(root) && !result.undecided.contains(root));
        healed.iter().for_each(|root| lost.clear(root));
    }
    Ok(())
}

/// Records the content that needs a corrupt local block or fragment, if the other members cannot
/// supply the block.
pub(super) async fn record_if_lost<E: Env>(
    context: &RepairContext<E>,
    key: Cid,
) -> Result<(), Fault> {
    let block = key.block();
    let presence = probe(&context.objects, &[block]).await?;
    if !presence.unreachable.is_empty() || presence.holders.iter().any(Holders::can_read) {
        return Ok(());
    }
    let owners = context.store.referrers(key, LOST_ROOTS_MAX).await?;
    let read = move |state: &dyn Source| {
        let mut roots = BTreeSet::new();
        for owner in &owners {
            roots.extend(query::committed_upload(state, *owner)?.map(|upload| upload.root));
        }
        Ok(roots)
    };
    let roots = context.meta.read(Freshness::Local, read).await?;
    let known = context.objects.state.lost.entries();
    let new = roots.into_iter().filter(|root| !known.contains_key(root));
    record_live(&context.objects, &new.map(|root| (root, block)).collect()).await
}

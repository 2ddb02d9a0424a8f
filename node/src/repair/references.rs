//! Restores block references after an index rebuild, then releases the placeholder owner.
//!
//! A rebuild keeps every recovered block under a placeholder, because its owners are unknown. This
//! task walks the DAG of every committed upload and references the local blocks in it. That needs no
//! other replica. An upload that was in progress may have lost references too and can commit later,
//! so the walk that precedes the release starts only after those uploads have ended.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use protocol::api::FsckState;
use protocol::limits::LIST_ROWS_MAX;
use protocol::metadata::{Source, query};
use protocol::{Cid, Fault, Kind, OwnerId};
use tracing::info;

use super::survey::Survey;
use super::{Heal, RepairContext};
use crate::env::Env;
use crate::meta::Freshness;
use crate::objects::loss::{LOST_ROOTS_MAX, record_live};

/// Shortest interval between attempts.
const RETRY_MIN: Duration = Duration::from_secs(1);

/// The pause after a failed attempt is this many times as long as the attempt, up to
/// [`RETRY_MAX`].
const PAUSE_FACTOR: u32 = 10;

/// See [`PAUSE_FACTOR`].
const RETRY_MAX: Duration = Duration::from_secs(600);

/// Concurrent reference writes, which share syncs.
const WRITES_MAX: usize = 64;

/// Runs until the placeholder is released. Returns at once if there is none. A restart begins again.
pub(crate) async fn restore_references<E: Env>(context: RepairContext<E>, heal: Heal) {
    if !context.store.has_unknown_references() {
        return;
    }
    info!("restoring block references after an index rebuild");
    let (env, mut last_session, mut last_reason) = (&context.env, None, String::new());
    loop {
        let started = env.now();
        let Err(fault) = attempt(&context, &mut last_session).await else { break };
        if fault.detail != last_reason {
            info!(reason = %fault, "recovered blocks cannot be freed yet");
            last_reason = fault.detail;
        }
        // Time spent waiting for a leader is no reason to slow down.
        let cost = if last_session.is_some() { env.now().since(started) } else { Duration::ZERO };
        env.sleep_until(env.now().after((cost * PAUSE_FACTOR).clamp(RETRY_MIN, RETRY_MAX))).await;
    }
    // Restored references can be new to other replicas, or belong to surplus partitions.
    heal.call();
}

/// `last_session` is the newest session that can have written to the lost index.
async fn attempt<E: Env>(
    context: &RepairContext<E>,
    last_session: &mut Option<u64>,
) -> Result<(), Fault> {
    let wait = |reason: &str| Err(Fault::new(Kind::Unavailable, reason));
    let known = *last_session;
    let read = move |state: &dyn Source| {
        let last = known.unwrap_or(query::totals(state)?.session_last);
        let copies = query::topologies(state)?.first().map_or(1, |latest| latest.copies().get());
        Ok((last, query::open_uploads(state, last)?, query::gc_paused(state)?, copies))
    };
    let (last, open, is_paused, copies) = context.meta.read(Freshness::Latest, read).await?;
    *last_session = Some(last);
    // A lease can last for days. It holds up a drain only if no other replica has its references.
    let is_uploading = open.has_session || open.has_lease;
    let may_walk = !open.has_session && (!open.has_lease || copies > 1);
    let may_release = !is_uploading && !is_paused;

    let mut has_lost_node = false;
    if may_release || (may_walk && context.store.has_unknown_references()) {
        has_lost_node = walk_uploads(context).await?;
        context.store.mark_references_restored();
    }
    if is_uploading {
        return wait("uploads that began before this peer started are still open");
    }
    if is_paused || context.meta.read(Freshness::Latest, |state| query::gc_paused(state)).await? {
        return wait("garbage collection is paused");
    }
    if has_lost_node {
        return wait(
            "an object has lost the node that lists its blocks; run `shoal fsck`, then upload the \
             lost objects again or delete them",
        );
    }
    let (blocks, bytes) = context.store.release(OwnerId::REPAIR).await?;
    context.gc_metrics.collected_blocks.inc_by(blocks);
    context.gc_metrics.collected_bytes.inc_by(bytes);
    info!(freed_blocks = blocks, freed_bytes = bytes, "block references restored");
    Ok(())
}

/// References the local blocks of every committed upload. Returns whether an interior node is lost,
/// so that the blocks below it are unknown.
///
/// # Errors
/// [`Kind::Unavailable`] if an interior node may be on a member that did not respond.
async fn walk_uploads<E: Env>(context: &RepairContext<E>) -> Result<bool, Fault> {
    let (mut after, mut has_lost_node, mut lost) = (None, false, BTreeMap::new());
    loop {
        let read = move |state: &dyn Source| query::committed_uploads(state, after, LIST_ROWS_MAX);
        let uploads = context.meta.read(Freshness::Local, read).await?;
        let Some((last, _)) = uploads.last() else { break };
        after = Some(*last);
        let roots: Vec<Cid> = uploads.iter().map(|(_, upload)| upload.root).collect();
        let mut survey = Survey::new(&context.objects, &roots, 1);
        loop {
            let mut owned: BTreeMap<OwnerId, Vec<Cid>> = BTreeMap::new();
            for block in survey.step().await? {
                owned.entry(uploads[block.dag].0).or_default().push(block.cid);
            }
            if owned.is_empty() {
                break;
            }
            let write = |(owner, cids)| context.store.restore_references(cids, owner);
            let writes: Vec<_> = owned.into_iter().map(write).collect();
            let mut writes = stream::iter(writes).buffered(WRITES_MAX);
            while writes.next().await.transpose()?.is_some() {}
        }
        for (root, findings) in roots.into_iter().zip(survey.findings) {
            if findings.unread_node == Some(FsckState::Unavailable) {
                let detail = format!(
                    "cannot list the blocks of {root}; start or remove the offline members"
                );
                return Err(Fault::new(Kind::Unavailable, detail));
            }
            has_lost_node |= findings.unread_node.is_some();
            let block = findings.lost_block.filter(|_| lost.len() < LOST_ROOTS_MAX);
            lost.extend(block.map(|block| (root, block)));
        }
    }
    record_live(&context.objects, &lost).await?;
    Ok(has_lost_node)
}

//! Restores block references after an index rebuild, then releases the placeholder owner.
//!
//! A rebuild keeps every recovered block under a placeholder, because its owners are unknown. This
//! task walks the DAG of every committed upload and references the local blocks in it. That needs no
//! other replica. An upload that was in progress may have lost references too and can commit later,
//! so the walk that precedes the release starts only after those uploads have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::FsckState;
use protocol_base::erasure::Coding;
use protocol_base::fault_injection::Bug;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Cid, Fault, Kind, OwnerId};
use protocol_blocks::repair::ContentRoots;
use protocol_metadata::metadata::{Source, query};
use tracing::info;

use super::convert::LocalLeaves;
use super::survey::Survey;
use super::{Heal, RepairContext};
use crate::objects::loss::{LOST_ROOTS_MAX, find_roots, record_live};

const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Shortest interval between attempts.
const RETRY_MIN: Duration = Duration::from_secs(1);

/// The pause after a failed attempt is this many times as long as the attempt, up to
/// [`RETRY_MAX`].
const PAUSE_FACTOR: u32 = 10;

/// The longest pause between attempts to restore the references.
const RETRY_MAX: Duration = Duration::from_secs(600);

/// Concurrent reference writes, which share syncs.
const WRITES_MAX: usize = 64;

/// Why blocks are kept although no known DAG contains them.
pub(super) const LOST_NODE: &str = "an object has lost the node that lists its blocks; run \
    `shoal fsck` with --repair-from and a copy of the lost objects, or with --delete-lost";

/// Returns the pause before another attempt, given how long the failed one walked.
pub(super) fn retry_pause(cost: Duration) -> Duration {
    (cost * PAUSE_FACTOR).clamp(RETRY_MIN, RETRY_MAX)
}

/// Runs until the peer stops. Records that a rebuild could not read get the placeholder whenever they return.
pub(crate) async fn restore_references<E: Env>(context: RepairContext<E>, heal: Heal) {
    loop {
        if context.store.has_unknown_references() {
            release_placeholder(&context, &heal).await;
        }
        context.env.sleep_until(context.env.now().after(POLL_INTERVAL)).await;
    }
}

/// Runs until the placeholder is released. A restart begins again.
async fn release_placeholder<E: Env>(context: &RepairContext<E>, heal: &Heal) {
    info!("restoring block references after an index rebuild");
    let env = &context.env;
    let mut last_session = None;
    let mut last_reason = String::new();
    loop {
        let started = env.now();
        context.store.begin_reference_walk();
        let Err(fault) = attempt(context, &mut last_session).await else { break };
        if fault.detail != last_reason {
            info!(reason = %fault, "recovered blocks cannot be freed yet");
            last_reason = fault.detail;
        }
        // Time spent waiting for a leader is no reason to slow down.
        let cost = if last_session.is_some() { env.now().since(started) } else { Duration::ZERO };
        env.sleep_until(env.now().after(retry_pause(cost))).await;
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
        let walk = reference_all(context).await?;
        record_live(&context.objects, &walk.lost).await?;
        has_lost_node = walk.has_lost_node;
        context.store.mark_references_restored();
    }
    if is_uploading {
        return wait("uploads that began before this peer started are still open");
    }
    if is_paused || context.meta.read(Freshness::Latest, |state| query::gc_paused(state)).await? {
        return wait("garbage collection is paused");
    }
    if context.store.is_held() {
        return wait("a disk may have newer names than the cluster");
    }
    if has_lost_node {
        return wait(LOST_NODE);
    }
    let (blocks, bytes) = context.store.release(OwnerId::REPAIR).await?;
    context.gc_metrics.collected_blocks.inc_by(blocks);
    context.gc_metrics.collected_bytes.inc_by(bytes);
    info!(freed_blocks = blocks, freed_bytes = bytes, "block references restored");
    Ok(())
}

/// The result of [`reference_all`].
pub(super) struct Walk {
    /// Up to [`LOST_ROOTS_MAX`] roots, each with a block that no member has.
    pub(super) lost: BTreeMap<Cid, Cid>,
    /// Whether a pin or an object that is not deleted has lost an interior node, so that the
    /// blocks below it are unknown.
    pub(super) has_lost_node: bool,
    /// The roots that have lost an interior node, or `None` if there are too many to list.
    pub(super) incomplete: Option<BTreeSet<Cid>>,
}

/// References the local blocks of all committed content, in every form that it may need.
///
/// # Errors
/// [`Kind::Unavailable`] if an interior node may be on a member that did not respond.
pub(super) async fn reference_all<E: Env>(context: &RepairContext<E>) -> Result<Walk, Fault> {
    let mut losses = Losses::default();
    // `query::upload_roots` explains why the versions come first.
    let mut cursor = None;
    loop {
        let read = move |state: &dyn Source| {
            let page = query::contents(state, None, cursor.as_ref(), (LIST_ROWS_MAX, u64::MAX))?;
            let mut assembled = Vec::new();
            for entry in &page.entries {
                let roots = query::roots_of(state, entry)?;
                assembled.extend(roots.manifest.map(|_| (entry.upload, roots)));
            }
            Ok((assembled, page.next))
        };
        let (assembled, next) = context.meta.read(Freshness::Local, read).await?;
        reference(context, assembled, &mut losses).await?;
        let Some(next) = next else { break };
        cursor = Some(next);
    }
    let mut after = None;
    loop {
        let read = move |state: &dyn Source| {
            let uploads = query::committed_uploads(state, after, LIST_ROWS_MAX)?.into_iter();
            let roots =
                uploads.map(|(id, upload)| Ok((id, query::upload_roots(state, id, &upload)?)));
            roots.collect::<Result<Vec<_>, _>>()
        };
        let uploads = context.meta.read(Freshness::Local, read).await?;
        let Some((last, _)) = uploads.last() else { break };
        after = Some(*last);
        reference(context, uploads, &mut losses).await?;
    }
    let incomplete = find_roots(&context.objects, &losses.incomplete).await?;
    let has_lost_node = losses.has_more || incomplete.values().any(|is_live| *is_live);
    let incomplete = (!losses.has_more).then_some(losses.incomplete);
    Ok(Walk { lost: losses.blocks, has_lost_node, incomplete })
}

/// What a walk found missing, for at most [`LOST_ROOTS_MAX`] roots.
#[derive(Default)]
struct Losses {
    /// One lost block for each root.
    blocks: BTreeMap<Cid, Cid>,
    /// The roots that have lost an interior node.
    incomplete: BTreeSet<Cid>,
    /// Whether more roots have lost an interior node than `incomplete` can list.
    has_more: bool,
}

/// Returns the codings of each upload, or `None` if a recovery may have outdated that record.
async fn recorded_codings<E: Env>(
    context: &RepairContext<E>,
    uploads: Vec<OwnerId>,
) -> Result<Option<Vec<BTreeSet<Coding>>>, Fault> {
    let is_restored = context.recovery.may_collect();
    let read = move |state: &dyn Source| {
        if !is_restored && query::recovery(state)?.is_some() {
            return Ok(None);
        }
        uploads.iter().map(|id| Ok(Some(query::upload_form(state, *id)?.codings()))).collect()
    };
    context.meta.read(Freshness::Local, read).await
}

async fn reference<E: Env>(
    context: &RepairContext<E>,
    contents: Vec<(OwnerId, ContentRoots)>,
    losses: &mut Losses,
) -> Result<(), Fault> {
    let (owners, mut roots): (Vec<OwnerId>, Vec<ContentRoots>) = contents.into_iter().unzip();
    if context.bugs.has(Bug::SkipManifest) {
        roots.iter_mut().for_each(|roots| roots.manifest = None);
    }
    let codings = recorded_codings(context, owners.clone()).await?;
    let mut survey = Survey::new(&context.objects, &roots, 1);
    loop {
        let blocks = survey.step().await?;
        if blocks.is_empty() {
            break;
        }
        let forms = context.store.forms(blocks.iter().map(|block| block.cid).collect()).await?;
        let mut owned: BTreeMap<OwnerId, Vec<Cid>> = BTreeMap::new();
        let mut leaves = LocalLeaves::default();
        for (block, forms) in blocks.into_iter().zip(forms) {
            let is_leaf = !block.is_node() && roots[block.dag].manifest != Some(block.cid);
            // Other fragments belong to other uploads. Nothing would take them from a pin again.
            let may_need =
                |coding| codings.as_ref().is_none_or(|all| all[block.dag].contains(&coding));
            for (key, bytes) in
                forms.into_iter().filter(|(key, _)| key.class().coding().is_none_or(may_need))
            {
                owned.entry(owners[block.dag]).or_default().push(key);
                if is_leaf {
                    leaves.note(owners[block.dag], key, bytes);
                }
            }
        }
        let write = |(owner, cids)| context.store.restore_references(cids, owner);
        let writes: Vec<_> = owned.into_iter().map(write).collect();
        let mut writes = stream::iter(writes).buffered(WRITES_MAX);
        while writes.next().await.transpose()?.is_some() {}
        leaves.record_unexpected(&context.objects).await?;
    }
    for (root, findings) in roots.iter().map(|roots| roots.root).zip(survey.findings) {
        match findings.unread_node {
            Some(FsckState::Unavailable) => {
                let detail = format!(
                    "cannot list the blocks of {root}; start the offline members, or remove those that \
                     are lost for good"
                );
                return Err(Fault::new(Kind::Unavailable, detail));
            }
            Some(_) if losses.incomplete.len() >= LOST_ROOTS_MAX => losses.has_more = true,
            Some(_) => _ = losses.incomplete.insert(root),
            None => {}
        }
        let block = findings.lost_block.filter(|_| losses.blocks.len() < LOST_ROOTS_MAX);
        losses.blocks.extend(block.map(|block| (root, block)));
    }
    Ok(())
}

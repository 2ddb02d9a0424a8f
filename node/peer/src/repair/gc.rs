//! Garbage collection of blocks that no committed object or active upload references.
//!
//! An *owner* is the upload under whose ID a block is referenced. Each peer checks the owners of its blocks
//! against its local metadata. A dead owner never comes back to life (see `protocol_metadata::metadata`), so stale
//! metadata is safe and no coordination is needed, except after a disaster recovery (see `recovered`). A
//! crash only repeats work. Age alone never frees a block.
//!
//! An owner is checked when the metadata reports its death, when its session closes, and when it gains a
//! reference, which may arrive after it died. A sweep checks all owners whenever such events may have been
//! missed, and once a day. These automatic sweeps are paced.

use std::mem;
use std::pin::pin;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::{EffectEvent, Effects, Freshness};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use protocol_base::fault_injection::Bug;
use protocol_base::limits::{FULL_SCAN_INTERVAL, OWNERS_MAX};
use protocol_base::pacing::ScanPacer;
use protocol_base::{Fault, OwnerId};
use protocol_metadata::metadata::GcBacklog;
use protocol_metadata::metadata::query::{self, UploadState};
use protocol_metadata::metadata::{session_of, upload_in};
use tokio::sync::Notify;
use tracing::{debug, warn};

use super::RepairContext;

/// How long events are batched.
const BATCH_DELAY: Duration = Duration::from_secs(1);

/// The pause after a sweep is this many times as long as its work, within the two bounds below. It
/// limits the cost of a load that keeps overflowing the event queues.
const SWEEP_PAUSE_FACTOR: u32 = 20;
const SWEEP_PAUSE_MIN: Duration = Duration::from_secs(1);
const SWEEP_PAUSE_MAX: Duration = Duration::from_secs(600);

/// Shortest pause after a failed sweep.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Garbage collection counters. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub(crate) struct GcMetrics {
    pub(crate) collected_blocks: Counter,
    pub(crate) collected_bytes: Counter,
}

impl GcMetrics {
    /// Adds these metrics to a registry.
    pub(crate) fn register(&self, registry: &mut Registry) {
        let rows = [
            (
                "collect_blocks",
                "Unreferenced blocks freed by garbage collection",
                &self.collected_blocks,
            ),
            ("collect_bytes", "Bytes freed by garbage collection", &self.collected_bytes),
        ];
        for (name, help, counter) in rows {
            registry.register(name, help, counter.clone());
        }
    }
}

/// Collects garbage until the peer stops.
pub(crate) async fn run_gc<E: Env>(context: RepairContext<E>) {
    // Subscribe before the first sweep, so that every death is seen by one or the other.
    let effects = context.meta.effects(GcBacklog::is_relevant);
    let sweep_requested = Notify::new();
    tokio::select! {
        biased; // both run concurrently, so that a long sweep does not overflow the event queues
        () = follow_events(&context, effects, &sweep_requested) => {}
        () = run_sweeps(&context, &sweep_requested) => {}
    }
}

/// Collects in batches until the metadata stops.
async fn follow_events<E: Env>(
    context: &RepairContext<E>,
    mut effects: Effects,
    sweep_requested: &Notify,
) {
    let mut backlog = GcBacklog::default();
    loop {
        let batch = mem::take(&mut backlog);
        let mut work = pin!(async move {
            match collect_batch(context, batch).await {
                Ok(false) => {}
                Ok(true) => sweep_requested.notify_one(),
                Err(fault) => {
                    // The sweep covers the rest of the batch, and warns if the error persists.
                    debug!(err = %fault, "cannot collect recent garbage");
                    sweep_requested.notify_one();
                }
            }
            context.env.sleep_until(context.env.now().after(BATCH_DELAY)).await;
        });
        loop {
            tokio::select! {
                biased; // a stream of events must not starve the batch
                () = &mut work => break,
                event = effects.next() => match event {
                    Some(EffectEvent::Effect(effect)) => backlog.note(&effect),
                    Some(EffectEvent::Missed) => backlog.needs_sweep = true,
                    None => return,
                },
            }
        }
    }
}

/// Checks a backlog and the owners of new references. Returns whether a sweep is needed too.
async fn collect_batch<E: Env>(
    context: &RepairContext<E>,
    GcBacklog { mut uploads, sessions, needs_sweep }: GcBacklog,
) -> Result<bool, Fault> {
    let new_owners = context.store.take_new_owners();
    let needs_sweep = needs_sweep || new_owners.is_none();
    uploads.extend(new_owners.into_iter().flatten());
    let owners: Vec<OwnerId> = uploads.into_iter().collect();
    for page in owners.chunks(OWNERS_MAX) {
        release(context, check(context, page.to_vec()).await?).await?;
    }
    for session in sessions {
        let after = session.checked_sub(1).map(|previous| upload_in(previous, u64::MAX));
        collect_range(context, after, upload_in(session, u64::MAX), None).await?;
    }
    Ok(needs_sweep)
}

/// Sweeps at startup, on request, and once per [`FULL_SCAN_INTERVAL`].
async fn run_sweeps<E: Env>(context: &RepairContext<E>, requested: &Notify) {
    let env = &context.env;
    let mut is_periodic = false;
    loop {
        let started = env.now();
        let mut pacer = ScanPacer::default();
        let mut outcome = sweep_with(context, Some(&mut pacer)).await;
        if is_periodic && outcome.is_ok() {
            outcome = collect_unopened(context).await;
        }
        let pause = env.now().since(started).saturating_sub(pacer.rested()) * SWEEP_PAUSE_FACTOR;
        let mut pause = pause.clamp(SWEEP_PAUSE_MIN, SWEEP_PAUSE_MAX);
        if let Err(fault) = outcome {
            warn!(err = %fault, "garbage collection failed; will retry");
            pause = pause.max(RETRY_DELAY);
            requested.notify_one();
        }
        env.sleep_until(env.now().after(pause)).await;
        is_periodic = env.within(FULL_SCAN_INTERVAL, requested.notified()).await.is_none();
    }
}

/// Checks every owner in the store and frees the blocks of dead ones.
pub(super) async fn sweep<E: Env>(context: &RepairContext<E>) -> Result<(), Fault> {
    sweep_with(context, None).await
}

async fn sweep_with<E: Env>(
    context: &RepairContext<E>,
    pacer: Option<&mut ScanPacer>,
) -> Result<(), Fault> {
    collect_range(context, None, upload_in(u64::MAX, u64::MAX), pacer).await?;
    context.scan_metrics.gc_sweeps.inc();
    Ok(())
}

/// Like [`sweep`], and also frees the owners whose session was never opened. A corrupt message can
/// create such an owner, and no event ever reports its death.
///
/// # Errors
/// Fails like [`sweep`], or if there are such owners and no quorum confirms them.
pub(super) async fn full_sweep<E: Env>(context: &RepairContext<E>) -> Result<(), Fault> {
    sweep(context).await?;
    collect_unopened(context).await
}

/// Frees the owners whose session was never opened.
async fn collect_unopened<E: Env>(context: &RepairContext<E>) -> Result<(), Fault> {
    let known = context.meta.read(Freshness::Local, query::totals).await?.session_last;
    let mut after = upload_in(known, u64::MAX);
    loop {
        let mut owners = context.store.owners_after(Some(after), OWNERS_MAX).await?;
        let Some(last) = owners.last() else { return Ok(()) };
        after = *last;
        // A session is committed before its first block is written, so this read knows them all.
        let is_restored = context.recovery.may_collect();
        let opened = context.meta.read(Freshness::Latest, move |state| {
            let is_suspended =
                query::gc_paused(state)? || (!is_restored && query::recovery(state)?.is_some());
            Ok(if is_suspended { u64::MAX } else { query::totals(state)?.session_last })
        });
        let opened = opened.await?;
        owners.retain(|owner| session_of(*owner) > opened);
        release(context, owners).await?;
    }
}

/// Checks the store's owners that follow `after`, up to and including `last`.
async fn collect_range<E: Env>(
    context: &RepairContext<E>,
    mut after: Option<OwnerId>,
    last: OwnerId,
    mut pacer: Option<&mut ScanPacer>,
) -> Result<(), Fault> {
    let env = &context.env;
    loop {
        let started = env.now();
        let mut owners = context.store.owners_after(after, OWNERS_MAX).await?;
        owners.retain(|owner| *owner <= last);
        if owners.is_empty() {
            return Ok(());
        }
        after = owners.last().copied();
        let dead = check(context, owners).await?;
        // Only the search is paced, so that a peer with much garbage frees it at full speed.
        let took = env.now().since(started);
        release(context, dead).await?;
        if let Some(rest) = pacer.as_mut().and_then(|pacer| pacer.rest_after(took)) {
            env.sleep_until(env.now().after(rest)).await;
        }
    }
}

/// Like [`dead_owners`], and counts the owners as checked.
async fn check<E: Env>(
    context: &RepairContext<E>,
    owners: Vec<OwnerId>,
) -> Result<Vec<OwnerId>, Fault> {
    context.scan_metrics.gc_owners.inc_by(owners.len() as u64);
    dead_owners(context, owners).await
}

async fn release<E: Env>(context: &RepairContext<E>, owners: Vec<OwnerId>) -> Result<(), Fault> {
    for owner in owners {
        // Every peer is notified of every dead owner. Skip the store's writer if this owner has no
        // blocks here.
        if context.store.owned_after(owner, None, 1).await?.is_empty() {
            continue;
        }
        context.store.until_unheld().await;
        let (blocks, bytes) = context.store.release(owner).await?;
        if blocks > 0 {
            debug!(%owner, blocks, bytes, "unreferenced blocks freed");
        }
        context.gc_metrics.collected_blocks.inc_by(blocks);
        context.gc_metrics.collected_bytes.inc_by(bytes);
    }
    Ok(())
}

/// Returns the owners that are dead according to the local metadata. After a recovery there are
/// none until this peer has restored its references.
pub(super) async fn dead_owners<E: Env>(
    context: &RepairContext<E>,
    owners: Vec<OwnerId>,
) -> Result<Vec<OwnerId>, Fault> {
    Ok(dead_and_uncommitted(context, owners).await?.0)
}

/// Like [`dead_owners`], and also returns the uploads that have yet to be committed.
pub(super) async fn dead_and_uncommitted<E: Env>(
    context: &RepairContext<E>,
    owners: Vec<OwnerId>,
) -> Result<(Vec<OwnerId>, Vec<OwnerId>), Fault> {
    let collects_uploads = context.bugs.has(Bug::CollectUploads);
    let is_restored = context.recovery.may_collect();
    let sorted = context.meta.read(Freshness::Local, move |state| {
        let mut dead = Vec::new();
        let mut uncommitted = Vec::new();
        if !is_restored && query::recovery(state)?.is_some() {
            return Ok((dead, uncommitted));
        }
        for &owner in owners.iter().filter(|owner| **owner != OwnerId::REPAIR) {
            match query::upload_state(state, owner)? {
                UploadState::Dead => dead.push(owner),
                UploadState::InProgress if collects_uploads => dead.push(owner),
                UploadState::InProgress => uncommitted.push(owner),
                UploadState::Referenced => {}
            }
        }
        Ok((dead, uncommitted))
    });
    sorted.await
}

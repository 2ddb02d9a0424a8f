//! Garbage collection of blocks that no committed object or active upload references.
//!
//! An *owner* is the upload under whose ID a block is referenced. Each peer checks the owners of its blocks
//! against its local metadata. A dead owner never comes back to life (see `protocol_metadata::metadata`), so stale
//! metadata is safe and no coordination is needed, except after a disaster recovery (see `recovered`). A
//! crash only repeats work. Age alone never frees a block.
//!
//! An owner is checked when the metadata reports its death, when its session closes, and when it gains a
//! reference, which may arrive after it died. A sweep checks all owners whenever such events may have been
//! missed or were passed over during a pause of collection, and once a day. These automatic sweeps are paced.

use std::mem;
use std::pin::pin;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::walk_pacer::WalkPacer;
use node_services::meta::{EffectEvent, Effects, Freshness};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use protocol_base::fault_injection::Bug;
use protocol_base::limits::{FULL_SCAN_INTERVAL, OWNERS_MAX};
use protocol_base::{Fault, OwnerId};
use protocol_metadata::metadata::query::{self, UploadState};
use protocol_metadata::metadata::{Effect, GcBacklog, session_of, upload_in};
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
    // A change of settings needs none: a check that meets a pause of collection requests the sweep.
    let is_death = |it: &Effect| GcBacklog::is_relevant(it) && *it != Effect::SettingsChanged;
    let effects = context.meta.effects(is_death);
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
    let mut needs_sweep = needs_sweep || new_owners.is_none();
    uploads.extend(new_owners.into_iter().flatten());
    let owners: Vec<OwnerId> = uploads.into_iter().collect();
    for page in owners.chunks(OWNERS_MAX) {
        let checked = check(context, page.to_vec()).await?;
        release(context, &checked.dead).await?;
        needs_sweep |= checked.is_paused;
    }
    // A session lasts until its gateway stops, so it may own most of the store. Later deletions wait for this walk.
    let mut pacer = context.meta.walk_pacer().urgent();
    for session in sessions {
        let after = session.checked_sub(1).map(|previous| upload_in(previous, u64::MAX));
        let last = upload_in(session, u64::MAX);
        needs_sweep |= !collect_range(context, after, last, Some(&mut pacer)).await?;
    }
    Ok(needs_sweep)
}

/// Sweeps at startup, on request, and once per [`FULL_SCAN_INTERVAL`].
async fn run_sweeps<E: Env>(context: &RepairContext<E>, requested: &Notify) {
    let env = &context.env;
    let mut is_periodic = false;
    loop {
        until_resumed(context).await;
        let started = env.now();
        let mut pacer = context.meta.walk_pacer();
        let outcome = sweep_with(context, Some(&mut pacer)).await;
        if matches!(outcome, Ok(false)) {
            requested.notify_one();
        }
        let mut outcome = outcome.map(drop);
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

/// Waits while collection is paused. An error is left for the next check to report.
async fn until_resumed<E: Env>(context: &RepairContext<E>) {
    let mut changes = context.meta.effects(|effect| *effect == Effect::SettingsChanged);
    while context.meta.read(Freshness::Local, query::gc_paused).await.unwrap_or(false)
        && changes.next().await.is_some()
    {}
}

/// Checks every owner in the store and frees the blocks of dead ones. Waits while collection is paused.
pub(super) async fn sweep<E: Env>(context: &RepairContext<E>) -> Result<(), Fault> {
    while !sweep_with(context, None).await? {
        until_resumed(context).await;
    }
    Ok(())
}

/// Returns `false` if it stopped because collection is paused.
async fn sweep_with<E: Env>(
    context: &RepairContext<E>,
    pacer: Option<&mut WalkPacer<E>>,
) -> Result<bool, Fault> {
    let is_complete = collect_range(context, None, upload_in(u64::MAX, u64::MAX), pacer).await?;
    context.scan_metrics.gc_sweeps.inc_by(is_complete.into());
    Ok(is_complete)
}

/// Like [`sweep`] without the wait, and also frees the owners whose session was never opened. A corrupt
/// message can create such an owner, and no event ever reports its death.
///
/// # Errors
/// Fails like [`sweep`], or if there are such owners and no quorum confirms them.
pub(super) async fn full_sweep<E: Env>(context: &RepairContext<E>) -> Result<(), Fault> {
    sweep_with(context, None).await?;
    collect_unopened(context).await
}

/// Frees the owners whose session was never opened.
async fn collect_unopened<E: Env>(context: &RepairContext<E>) -> Result<(), Fault> {
    let known = context.meta.read(Freshness::Local, query::totals).await?.session_last;
    let mut after = upload_in(known, u64::MAX);
    loop {
        let owners = context.store.owners_after(Some(after), OWNERS_MAX).await?;
        let Some(last) = owners.last() else { return Ok(()) };
        after = *last;
        // A session is committed before its first block is written, so this read knows them all.
        let is_restored = context.recovery.may_collect();
        let unopened = context.meta.read(Freshness::Latest, move |state| {
            let is_suspended =
                query::gc_paused(state)? || (!is_restored && query::recovery(state)?.is_some());
            let opened = if is_suspended { u64::MAX } else { query::totals(state)?.session_last };
            let unopened = owners.iter().copied().filter(|owner| session_of(*owner) > opened);
            let unopened: Vec<OwnerId> = unopened.collect();
            Ok(query::guard_collection(state, &unopened)?.map(|()| unopened))
        });
        release(context, &unopened.await??).await?;
    }
}

/// Checks the store's owners that follow `after`, up to and including `last`. Returns `false` if it stopped because
/// collection is paused.
async fn collect_range<E: Env>(
    context: &RepairContext<E>,
    mut after: Option<OwnerId>,
    last: OwnerId,
    mut pacer: Option<&mut WalkPacer<E>>,
) -> Result<bool, Fault> {
    loop {
        let mut owners = context.store.owners_after(after, OWNERS_MAX).await?;
        owners.retain(|owner| *owner <= last);
        if owners.is_empty() {
            return Ok(true);
        }
        after = owners.last().copied();
        let checked = check(context, owners).await?;
        if checked.is_paused {
            return Ok(false);
        }
        // Only the search is paced, so that a peer with much garbage frees it at full speed.
        let rest_end = pacer.as_mut().and_then(|pacer| pacer.end_step());
        release(context, &checked.dead).await?;
        if let Some(rest_end) = rest_end {
            context.env.sleep_until(rest_end).await;
        }
        pacer.iter_mut().for_each(|pacer| pacer.begin_step());
    }
}

/// Like [`owner_states`], and counts the owners as checked.
async fn check<E: Env>(
    context: &RepairContext<E>,
    owners: Vec<OwnerId>,
) -> Result<OwnerStates, Fault> {
    context.scan_metrics.gc_owners.inc_by(owners.len() as u64);
    owner_states(context, owners).await
}

async fn release<E: Env>(context: &RepairContext<E>, owners: &[OwnerId]) -> Result<(), Fault> {
    let (blocks, bytes) = context.store.release_dead(owners).await?;
    if blocks > 0 {
        debug!(owners = owners.len(), blocks, bytes, "unreferenced blocks freed");
    }
    context.gc_metrics.collected_blocks.inc_by(blocks);
    context.gc_metrics.collected_bytes.inc_by(bytes);
    Ok(())
}

/// Returns the owners that are dead according to the local metadata. After a recovery there are
/// none until this peer has restored its references.
pub(super) async fn dead_owners<E: Env>(
    context: &RepairContext<E>,
    owners: Vec<OwnerId>,
) -> Result<Vec<OwnerId>, Fault> {
    Ok(owner_states(context, owners).await?.dead)
}

/// Like [`dead_owners`], and also returns the uploads that have yet to be committed.
pub(super) async fn dead_and_uncommitted<E: Env>(
    context: &RepairContext<E>,
    owners: Vec<OwnerId>,
) -> Result<(Vec<OwnerId>, Vec<OwnerId>), Fault> {
    let states = owner_states(context, owners).await?;
    Ok((states.dead, states.uncommitted))
}

/// What one read of the local metadata says about some owners.
#[derive(Default)]
struct OwnerStates {
    dead: Vec<OwnerId>,
    uncommitted: Vec<OwnerId>,
    /// Whether collection is paused. Dead owners then count as uncommitted, and get no second event.
    is_paused: bool,
}

async fn owner_states<E: Env>(
    context: &RepairContext<E>,
    owners: Vec<OwnerId>,
) -> Result<OwnerStates, Fault> {
    let collects_uploads = context.bugs.has(Bug::CollectUploads);
    let is_restored = context.recovery.may_collect();
    let sorted = context.meta.read(Freshness::Local, move |state| {
        let mut states = OwnerStates { is_paused: query::gc_paused(state)?, ..Default::default() };
        if !is_restored && query::recovery(state)?.is_some() {
            return Ok(Ok(states));
        }
        for &owner in owners.iter().filter(|owner| **owner != OwnerId::REPAIR) {
            match query::upload_state(state, owner)? {
                UploadState::Dead => states.dead.push(owner),
                UploadState::InProgress if collects_uploads => states.dead.push(owner),
                UploadState::InProgress => states.uncommitted.push(owner),
                UploadState::Referenced => {}
            }
        }
        Ok(query::guard_collection(state, &states.dead)?.map(|()| states))
    });
    Ok(sorted.await??)
}

//! Restores block references after a disaster recovery, before this peer frees anything.
//!
//! Recovered metadata can name an upload that the lost history had already released, while a later
//! upload of the same bytes keeps its blocks. That later upload now counts as dead, and collecting
//! it would destroy the object. Each peer therefore references all committed content again.
//!
//! The walk that counts starts after collection resumes, because until then repair still spreads
//! blocks under the owners of the lost history. Its completion is recorded beside the Raft state,
//! which every recovery and every rejoin discards.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Batch, Disk, DiskError, Durability, Env, Map};
use node_services::meta::Freshness;
use protocol_base::fault_injection::Bug;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::query::{self, ContentName, NamedContent};
use protocol_metadata::metadata::{Source, SourceError};
use tracing::{info, warn};

use super::references::{LOST_NODE, Walk, reference_all, retry_pause};
use super::{Heal, RepairContext, gc};
use crate::objects::loss::record_live;

/// The key in [`Map::RaftState`] that is present once the references are restored.
const RESTORED_KEY: &[u8] = b"references";

/// Why a peer neither frees nor hands over its blocks.
pub(super) const PENDING: &str = "block references are still being restored after a recovery; if \
    this lasts, run `shoal fsck` with --repair-from and a copy of the lost objects, or with --delete-lost";

/// What this peer may do with its blocks in a cluster that has been through a recovery.
#[derive(Debug, Default)]
pub(crate) struct RecoveryGate {
    /// One complete walk has run, so handing over a partition hands over the right references.
    has_walked: AtomicBool,
    /// A complete walk has run since collection resumed.
    is_restored: AtomicBool,
}

impl RecoveryGate {
    pub(super) fn may_collect(&self) -> bool {
        self.is_restored.load(Ordering::Acquire)
    }

    fn open(&self) {
        self.has_walked.store(true, Ordering::Release);
        self.is_restored.store(true, Ordering::Release);
    }
}

/// Returns whether this peer may delete replicas once other peers hold its references to them.
pub(super) async fn may_hand_over<E: Env>(context: &RepairContext<E>) -> Result<bool, Fault> {
    if context.store.is_held() {
        return Ok(false);
    }
    Ok(context.recovery.has_walked.load(Ordering::Acquire)
        || context.meta.read(Freshness::Local, query::recovery).await?.is_none())
}

/// Runs until this peer may collect garbage.
pub(crate) async fn restore_after_recovery<E: Env>(context: RepairContext<E>, heal: Heal) {
    if context.bugs.has(Bug::SkipReferenceRestore) {
        return context.recovery.open();
    }
    let env = &context.env;
    let mut last_reason = String::new();
    loop {
        let mut cost = Duration::ZERO;
        match attempt(&context, &heal, &mut cost).await {
            Ok(true) => return,
            Ok(false) => {}
            Err(fault) if fault.detail == last_reason => {}
            Err(fault) => {
                warn!(reason = %fault, "cannot free blocks yet after the recovery");
                last_reason = fault.detail;
            }
        }
        env.sleep_until(env.now().after(retry_pause(cost))).await;
    }
}

/// Returns whether the task is done. Sets `cost` to the duration of a walk that was incomplete.
async fn attempt<E: Env>(
    context: &RepairContext<E>,
    heal: &Heal,
    cost: &mut Duration,
) -> Result<bool, Fault> {
    let env = &context.env;
    let gate = &context.recovery;
    let read = |state: &dyn Source| {
        Ok((query::settings(state)?.is_some(), query::recovery(state)?, query::gc_paused(state)?))
    };
    // A running peer never applies a recovery, so the first state that it has settles this.
    let (has_state, recovery, is_paused) = context.meta.read(Freshness::Local, read).await?;
    if !has_state || recovery.is_none() {
        return Ok(has_state);
    }
    let key = Bytes::from_static(RESTORED_KEY);
    if env.disk().get(Map::RaftState, key).await.map_err(failed)?.is_none() {
        if is_paused && gate.has_walked.load(Ordering::Acquire) {
            return Ok(false);
        }
        if !context.store.owners_after(None, 1).await?.is_empty() {
            let started = env.now();
            let walk = reference_all(context).await;
            *cost = env.now().since(started);
            let walk = walk?;
            // While collection is paused, the missing blocks may be on peers that have yet to rejoin.
            if !is_paused {
                record_live(&context.objects, &walk.lost).await?;
            }
            match (needs_unknown_blocks(context, walk).await?, is_paused) {
                (true, true) => return Ok(false),
                (true, false) => return Err(Fault::new(Kind::Unavailable, LOST_NODE)),
                (false, _) => *cost = Duration::ZERO,
            }
            // Restored references can be new to other replicas.
            heal.call();
        }
        gate.has_walked.store(true, Ordering::Release);
        if is_paused {
            return Ok(false);
        }
        let mut batch = Batch::default();
        batch.put(Map::RaftState, RESTORED_KEY, Bytes::new());
        env.disk().write(batch, Durability::Synced).await.map_err(failed)?;
        info!("block references restored after the recovery");
        // A walk records only some losses, and a peer without blocks does not walk.
        if context.meta.status().is_leader {
            context.objects.state.lost.request_search();
        }
    }
    gate.open();
    // Collection ignored every dead owner until now.
    gc::sweep(context).await?;
    Ok(true)
}

/// Returns whether content that someone still wants has lost a node that lists its blocks.
async fn needs_unknown_blocks<E: Env>(
    context: &RepairContext<E>,
    walk: Walk,
) -> Result<bool, Fault> {
    let Some(roots) = walk.incomplete.filter(|_| walk.has_lost_node) else {
        return Ok(walk.has_lost_node);
    };
    let mut cursor = None;
    loop {
        let roots = roots.clone();
        let read = move |state: &dyn Source| {
            let page = query::contents(state, None, cursor.as_ref(), (LIST_ROWS_MAX, u64::MAX))?;
            for entry in page.entries.iter().filter(|entry| roots.contains(&entry.root)) {
                if !entry.is_deleted && !is_deleted_since_recovery(state, entry)? {
                    return Ok((true, None));
                }
            }
            Ok((false, page.next))
        };
        match context.meta.read(Freshness::Local, read).await? {
            (is_wanted, None) => return Ok(is_wanted),
            (_, next) => cursor = next,
        }
    }
}

/// Deleting a lost object gives it up, even if a trash period, versioning or an object lock keeps its
/// versions listed.
fn is_deleted_since_recovery(
    state: &dyn Source,
    entry: &NamedContent,
) -> Result<bool, SourceError> {
    let ContentName::Version { name, current: None, .. } = &entry.name else { return Ok(false) };
    let marker = query::versions(state, &name.bucket, &name.key, None, 1)?.pop();
    let recovery = query::recovery(state)?;
    Ok(marker.zip(recovery).is_some_and(|(marker, recovery)| marker.modified >= recovery.at))
}

fn failed(error: DiskError) -> Fault {
    Fault::new(Kind::Internal, format!("cannot record the restored references: {error}"))
}

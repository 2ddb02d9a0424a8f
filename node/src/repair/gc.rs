//! Garbage collection of blocks that no committed object or active upload references.
//!
//! Each peer checks the owners of its blocks against its local metadata. A dead owner never comes
//! back to life (see `protocol::metadata`), so stale metadata is safe and no coordination is
//! needed. A crash only repeats work. Age alone never frees a block.

use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use protocol::fault_injection::Bug;
use protocol::limits::OWNERS_MAX;
use protocol::metadata::query::{self, UploadState};
use protocol::{Fault, OwnerId};
use tracing::{debug, warn};

use super::RepairContext;
use crate::env::Env;
use crate::meta::Freshness;

/// Longest interval between rounds. With many owners, a round scans the index.
const ROUND_MAX: Duration = Duration::from_secs(600);

/// Shortest interval between rounds, however short the grace period.
const ROUND_MIN: Duration = Duration::from_secs(1);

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
    loop {
        let pause = match round(&context).await {
            Ok(grace) => (grace / 4).clamp(ROUND_MIN, ROUND_MAX),
            Err(fault) => {
                warn!(err = %fault, "garbage collection failed; will retry");
                ROUND_MIN * 10
            }
        };
        context.env.sleep_until(context.env.now().after(pause)).await;
    }
}

/// Frees the blocks of dead owners and returns the grace period.
///
/// # Errors
/// Fails if the store or the metadata cannot be read.
pub(super) async fn round<E: Env>(context: &RepairContext<E>) -> Result<Duration, Fault> {
    let mut after = None;
    loop {
        let owners = context.store.owners_after(after, OWNERS_MAX).await?;
        let Some(last) = owners.last().copied() else { break };
        for owner in dead_owners(context, owners).await? {
            let (blocks, bytes) = context.store.release(owner).await?;
            if blocks > 0 {
                debug!(%owner, blocks, bytes, "unreferenced blocks freed");
            }
            context.gc_metrics.collected_blocks.inc_by(blocks);
            context.gc_metrics.collected_bytes.inc_by(bytes);
        }
        after = Some(last);
    }
    let settings = context.meta.read(Freshness::Local, |state| query::settings(state)).await?;
    // The grace period is unknown until the cluster settings arrive, so check again soon.
    Ok(settings.map_or(ROUND_MIN, |settings| Duration::from_millis(settings.grace_ms)))
}

/// Returns the owners that are dead according to the local metadata.
pub(super) async fn dead_owners<E: Env>(
    context: &RepairContext<E>,
    owners: Vec<OwnerId>,
) -> Result<Vec<OwnerId>, Fault> {
    let collects_uploads = context.bugs.has(Bug::CollectUploads);
    let dead = context.meta.read(Freshness::Local, move |state| {
        let mut dead = Vec::new();
        for &owner in &owners {
            let is_dead = match query::upload_state(state, owner)? {
                UploadState::Dead => true,
                UploadState::InProgress => collects_uploads,
                UploadState::Referenced => false,
            };
            if owner != OwnerId::REPAIR && is_dead {
                dead.push(owner);
            }
        }
        Ok(dead)
    });
    dead.await
}

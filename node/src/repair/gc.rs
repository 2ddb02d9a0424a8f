//! Freeing: blocks that no committed object and no upload in progress refers to any more.
//!
//! Every peer looks through the owners of its own blocks and asks its own copy of the metadata about each. An
//! owner that is dead there stays dead, however old that copy is (see `protocol::metadata`), so that no peer
//! has to be asked, and a crash at any moment leaves only work to be done again. Never: frees by age alone.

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

/// How often the owners are looked through at least: many cost a scan of the index.
const ROUND_MAX: Duration = Duration::from_secs(600);

/// And at most, however short the grace period is.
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

/// Looks through the owners of this peer's blocks for as long as the peer runs.
pub(crate) async fn run_gc<E: Env>(context: RepairContext<E>) {
    loop {
        let pause = match round(&context).await {
            Ok(grace) => (grace / 4).clamp(ROUND_MIN, ROUND_MAX),
            Err(fault) => {
                warn!(err = %fault, "unreferenced blocks not looked for");
                ROUND_MIN * 10
            }
        };
        context.env.sleep_until(context.env.now().after(pause)).await;
    }
}

/// Frees what is dead now, and returns the grace period.
///
/// # Errors
/// The store or the metadata cannot be read.
pub(super) async fn round<E: Env>(context: &RepairContext<E>) -> Result<Duration, Fault> {
    let mut after = None;
    loop {
        let owners = context.store.owners_after(after, OWNERS_MAX).await?;
        let Some(last) = owners.last().copied() else { break };
        for owner in dead_among(context, owners).await? {
            let (blocks, bytes) = context.store.release(owner).await?;
            if blocks > 0 {
                debug!(%owner, blocks, bytes, "blocks of a dead upload freed");
            }
            context.gc_metrics.collected_blocks.inc_by(blocks);
            context.gc_metrics.collected_bytes.inc_by(bytes);
        }
        after = Some(last);
    }
    let settings = context.meta.read(Freshness::Local, |state| query::settings(state)).await?;
    // Before the cluster is known there is nothing to free, and nobody knows how soon there will be.
    Ok(settings.map_or(ROUND_MIN, |settings| Duration::from_millis(settings.grace_ms)))
}

/// Returns which of these owners are dead, by this peer's copy of the metadata.
pub(super) async fn dead_among<E: Env>(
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

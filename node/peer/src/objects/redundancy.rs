//! Decides which slow peers this gateway's uploads wait for, and records the margins that they got.
//!
//! The status needs that record for the uploads that its last count of copies did not see.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use node_runtime::env::Env;
use node_services::meta::Freshness;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::Instant;
use protocol_blocks::transfer::{Margin, NeededWrite};
use protocol_metadata::metadata::{Effect, query};

use super::ObjectContext;
use super::propose::COMMIT_TIMEOUT;

#[derive(Debug, Default)]
pub(super) struct RedundancyState {
    skips_slow_zones: AtomicBool,
    one_zone_writes: AtomicU64,
    /// Bounded, because both parts of a margin are below the number of a block's candidates.
    margins: Mutex<BTreeMap<Margin, MarginUse>>,
}

/// The uploads that have one margin.
#[derive(Debug, Default)]
struct MarginUse {
    /// Acknowledged uploads that are still writing replicas.
    unfinished: u64,
    /// When the last finished upload is in the metadata at the latest.
    committed_by: Option<Instant>,
}

/// Follows the cluster's `wait-for-zones` setting until the peer stops.
pub(crate) async fn follow_zone_setting<E: Env>(context: Arc<ObjectContext<E>>) {
    let mut effects = context.meta.effects(|effect| matches!(effect, Effect::SettingsChanged));
    loop {
        let waits = context.meta.read(Freshness::Local, query::waits_for_zones).await;
        context.state.redundancy.skips_slow_zones.store(!waits.unwrap_or(true), Ordering::Relaxed);
        if effects.next().await.is_none() {
            return;
        }
    }
}

impl<E: Env> ObjectContext<E> {
    /// Returns how many uploads this gateway has acknowledged with a block in only one of several zones.
    #[must_use]
    pub fn one_zone_writes(&self) -> u64 {
        self.state.redundancy.one_zone_writes.load(Ordering::Relaxed)
    }

    pub(super) fn waits_for_zones(&self) -> bool {
        !self.state.redundancy.skips_slow_zones.load(Ordering::Relaxed)
    }

    /// Returns whether an upload keeps waiting for a write that is overdue.
    pub(super) fn waits_for(&self, write: NeededWrite) -> bool {
        let silence = self.uplink().silence(self.env.now(), write.peer);
        self.peers.view().is_online(write.peer)
            && write.is_worth_waiting(self.waits_for_zones(), silence)
    }

    /// Records the margin of an upload that is about to be acknowledged.
    pub(super) fn note_acknowledged(&self, margin: Margin) {
        self.margins().entry(margin).or_default().unfinished += 1;
        if margin.zones == 0 && self.spans_zones() {
            self.state.redundancy.one_zone_writes.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Replaces the margin with which an upload was acknowledged by the one that it ended with.
    pub(super) fn note_finished(&self, acknowledged: Option<Margin>, margin: Margin) {
        let committed_by = self.env.now().after(self.meta.timeouts().scale(COMMIT_TIMEOUT));
        let mut margins = self.margins();
        margins.entry(margin).or_default().committed_by = Some(committed_by);
        if let Some(acknowledged) = acknowledged {
            margins.entry(acknowledged).or_default().unfinished -= 1;
        }
    }

    /// Returns each margin that an upload got, and when all such uploads are in the metadata.
    pub(crate) fn upload_margins(&self) -> Vec<(Margin, Instant)> {
        let later = self.env.now().after(COMMIT_TIMEOUT);
        let deadline = |(margin, uploads): (&Margin, &MarginUse)| {
            Some((*margin, if uploads.unfinished > 0 { later } else { uploads.committed_by? }))
        };
        // An upload that consists of fragments alone has the margin of its class.
        self.margins().range(..Margin::UNLIMITED).filter_map(deadline).collect()
    }

    /// Returns whether placement puts each block in more than one zone.
    fn spans_zones(&self) -> bool {
        let view = self.peers.view();
        let topology = view.placement().topology();
        let mut storage = topology.peers().iter().filter(|peer| peer.capacity_bytes > 0);
        topology.replicas().get() > 1
            && storage.next().is_some_and(|first| storage.any(|peer| peer.zone != first.zone))
    }

    fn margins(&self) -> MutexGuard<'_, BTreeMap<Margin, MarginUse>> {
        self.state.redundancy.margins.lock()
    }
}

//! Deletes surplus replicas once the assigned peers confirm that they hold them.
//!
//! `protocol_blocks::repair::may_drop` decides, and the store checks each partition again against the
//! confirmed digest. Confirmations last for one round and one epoch.

use std::collections::{BTreeMap, BTreeSet};

use node_runtime::env::Env;
use node_services::meta::Freshness;
use node_services::peers::View;
use node_services::store::{DeletedPartitions, DeletionGuard};
use protocol_base::placement::Partition;
use protocol_base::topology::Topology;
use protocol_base::{Fault, Instant, PeerId};
use protocol_blocks::repair::{Bucket, Confirmations, DropEvidence, KeepReason, may_drop};
use protocol_metadata::metadata::query;
use tracing::{debug, error};

use super::inventory::{Inventory, InventorySnapshot};
use super::server::ResponseGate;
use crate::repair::{RepairContext, recovered};

#[derive(Clone, Debug)]
pub(super) struct EvictionContext {
    pub(super) inventory: Inventory,
    pub(super) gate: ResponseGate,
    /// Evict no earlier than this, because peers on the previous topology still read from here.
    pub(super) from: Instant,
}

/// The store's corruption count before the inventory was taken. A block found corrupt later is
/// missing from inventories until it is rewritten, so no peer has confirmed its references.
#[derive(Clone, Copy, Debug)]
pub(super) struct CorruptBefore(pub(super) u64);

/// Confirmations for partitions that are no longer assigned to this peer.
#[derive(Debug)]
pub(super) struct SurplusPartitions<'a> {
    pub(super) snapshot: &'a InventorySnapshot,
    /// The surplus partitions, sorted.
    pub(super) partitions: &'a [Partition],
    corrupt_before: CorruptBefore,
    confirmations: Confirmations,
    /// The incarnation in which each peer confirmed.
    incarnations: BTreeMap<PeerId, u64>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct EvictionOutcome {
    pub(super) deleted: DeletedPartitions,
    /// Whether more can be evicted after further confirmations or a delay.
    pub(super) is_open: bool,
}

/// An evictable partition and its digest at the time of confirmation.
type Evictable = (Partition, Bucket);

impl<'a> SurplusPartitions<'a> {
    pub(super) fn new(
        snapshot: &'a InventorySnapshot,
        partitions: &'a [Partition],
        corrupt_before: CorruptBefore,
    ) -> Self {
        let confirmations = Confirmations::new();
        let incarnations = BTreeMap::new();
        Self { snapshot, partitions, corrupt_before, confirmations, incarnations }
    }

    /// Records that `peer` holds all `shared` partitions except `lacking`. The time and the
    /// incarnation are those at the start of the request.
    pub(super) fn confirm(
        &mut self,
        requested_at: Instant,
        peer: PeerId,
        incarnation: Option<u64>,
        shared: &[Partition],
        lacking: &BTreeSet<Partition>,
    ) {
        self.incarnations.extend(incarnation.map(|incarnation| (peer, incarnation)));
        let InventorySnapshot { assignment, summary, .. } = self.snapshot;
        for partition in shared.iter().filter(|partition| !lacking.contains(partition)) {
            let state = (*partition, summary.stamp(*partition));
            self.confirmations.confirm(requested_at, assignment.epoch(), state, peer);
        }
    }

    /// Deletes the confirmed partitions.
    ///
    /// # Errors
    /// Returns the store's error. Some partitions may already be deleted.
    pub(super) async fn evict<E: Env>(
        &self,
        context: &RepairContext<E>,
        eviction: &EvictionContext,
    ) -> Result<EvictionOutcome, Fault> {
        let class = self.snapshot.class;
        let mut outcome = EvictionOutcome::default();
        // A cluster that has shrunk needs fewer replicas, but never fewer fragments.
        let assigned = self.snapshot.assignment.placement().topology().copies().get();
        if class.coding().is_some_and(|coding| assigned < coding.holders()) {
            return Ok(outcome);
        }
        let (evictable, _) = self.evictable(context.env.now(), &mut outcome);
        if evictable.is_empty() {
            return Ok(outcome);
        }
        if context.env.now() < eviction.from
            || !self.is_committed(context).await?
            || !recovered::may_hand_over(context).await?
        {
            return Ok(EvictionOutcome { is_open: true, ..outcome });
        }
        // A response that started under the old topology and finished after the eviction would
        // report deleted replicas, and other peers might then delete theirs.
        let Some(pause) = eviction.gate.pause().await else { return Ok(outcome) };
        let (evictable, evidence) = self.evictable(context.env.now(), &mut outcome);
        let count = evictable.len() as u64;
        let deletion_guard =
            deletion_guard(context, evidence, self.corrupt_before, self.incarnations.clone());
        let deleted = context.store.delete_partitions(class, evictable, deletion_guard).await;
        // Invalidate after an error too, since it does not say what was deleted.
        eviction.inventory.invalidate();
        drop(pause);
        outcome.deleted = deleted?;
        outcome.is_open |= outcome.deleted.partitions < count;
        debug!(
            epoch = self.snapshot.assignment.epoch().0,
            partitions = outcome.deleted.partitions,
            bytes = outcome.deleted.bytes,
            "surplus partitions deleted"
        );
        Ok(outcome)
    }

    /// Returns whether the snapshot uses the latest committed topology. Until a peer has read it,
    /// placement is provisional with one replica per block, which must never cause an eviction.
    async fn is_committed<E: Env>(&self, context: &RepairContext<E>) -> Result<bool, Fault> {
        let committed =
            context.meta.read(Freshness::Latest, |state| query::topologies(state)).await?;
        let latest = committed.first().map(Topology::epoch);
        Ok(latest == Some(self.snapshot.assignment.epoch()))
    }

    /// Returns the evictable partitions and the evidence for each.
    fn evictable(
        &self,
        now: Instant,
        outcome: &mut EvictionOutcome,
    ) -> (Vec<Evictable>, Vec<DropEvidence>) {
        let view = self.snapshot.view();
        let mut evictable = Vec::new();
        let mut reasons = Vec::new();
        for partition in self.partitions {
            match may_drop(&view, now, *partition, &self.confirmations) {
                Ok(evidence) => {
                    evictable.push((*partition, view.summary.bucket(*partition)));
                    reasons.push(evidence);
                }
                Err(KeepReason::Unconfirmed(_)) => outcome.is_open = true,
                Err(KeepReason::Unsafe(broken)) => error!(err = %broken, "surplus replicas kept"),
                // These depend on membership and liveness, and a change there triggers its own
                // round.
                Err(KeepReason::Member | KeepReason::StandsIn | KeepReason::TooFew) => {}
            }
        }
        (evictable, reasons)
    }
}

/// Returns a peer's last known incarnation.
pub(super) fn incarnation(view: &View, peer: PeerId) -> Option<u64> {
    view.peers().get(&peer).map(|info| info.incarnation)
}

/// Builds the condition that the store checks at the moment of deletion: the topology is unchanged,
/// the confirming peers are online and have not restarted, the evidence has not expired, and no new
/// corruption has hidden a reference.
fn deletion_guard<E: Env>(
    context: &RepairContext<E>,
    evidence: Vec<DropEvidence>,
    CorruptBefore(corrupt_before): CorruptBefore,
    incarnations: BTreeMap<PeerId, u64>,
) -> DeletionGuard {
    let until = evidence.iter().map(|one| one.until).min();
    let epochs: BTreeSet<_> = evidence.iter().map(|one| one.epoch).collect();
    let holders: BTreeSet<PeerId> = evidence.into_iter().flat_map(|one| one.holders).collect();
    let env = context.env.clone();
    let peers = context.peers.clone();
    let store = context.store.clone();
    DeletionGuard::new(move || {
        let view = peers.view();
        let epoch = view.placement().topology().epoch();
        epochs.iter().all(|requested_at| *requested_at == epoch)
            && until.is_some_and(|until| env.now() <= until)
            && holders.iter().all(|peer| {
                let confirmed = incarnations.get(peer).copied();
                view.is_online(*peer)
                    && confirmed.is_some()
                    && incarnation(&view, *peer) == confirmed
            })
            && store.corrupt_found() == corrupt_before
    })
}

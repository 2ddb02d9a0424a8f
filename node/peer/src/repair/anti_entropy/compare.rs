//! Compares the local inventory with one peer's: first by partition, then by row.
//!
//! Rows whose owners are dead in the local metadata are ignored, since they are about to be freed.

use std::collections::BTreeSet;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::calls::CompareInventory;
use protocol_base::limits::{INVENTORY_PARTITIONS_MAX, OWNERS_MAX};
use protocol_base::placement::Partition;
use protocol_base::topology::Epoch;
use protocol_base::wire::Class;
use protocol_base::{Fault, Kind, OwnerId, PeerId};
use protocol_blocks::repair::{
    Comparison, Findings, InventoryRequest, InventoryResponse, Missing, RowComparison, RowStep,
    Side, Step, check,
};

use super::inventory::{InventorySnapshot, page};
use crate::objects::replica::mismatched_response;
use crate::repair::{RepairContext, gc};

/// Request timeout. The peer may need to scan its store first. If that takes longer, the result is
/// ready for the next round.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A peer and the local snapshot to compare it with.
#[derive(Clone, Copy)]
pub(super) struct PeerComparison<'a, E: Env> {
    pub(super) context: &'a RepairContext<E>,
    pub(super) snapshot: &'a InventorySnapshot,
    pub(super) peer: PeerId,
}

impl<E: Env> PeerComparison<'_, E> {
    /// Returns the differing partitions among those that this peer coordinates.
    ///
    /// # Errors
    /// [`Kind::Conflict`] if the other peer is at a different epoch, or the request's error.
    pub(super) async fn differing(&self) -> Result<Vec<Partition>, Fault> {
        let peer = self.peer;
        let snapshot = self.snapshot.clone();
        let env = &self.context.env;
        let started = env.compute(move || Comparison::new(&snapshot.view(), peer)).await;
        let (mut comparison, mut request) = started;
        loop {
            let response = self.send(request).await?;
            let snapshot = self.snapshot.clone();
            let step = env.compute(move || {
                let step = comparison.answered(&snapshot.view(), &response);
                (comparison, step)
            });
            let (again, step) = step.await;
            comparison = again;
            match step {
                Step::Ask(next) => request = next,
                Step::Done(differing) => return Ok(differing),
                Step::OtherEpoch(epoch) => return Err(epoch_mismatch(peer, epoch)),
                Step::Nonsense => return Err(mismatched_response(peer)),
            }
        }
    }

    /// Returns which of `partitions` (at most [`INVENTORY_PARTITIONS_MAX`]) differ.
    pub(super) async fn checked(&self, partitions: &[Partition]) -> Result<Vec<Partition>, Fault> {
        let request = check(&self.snapshot.view(), partitions);
        match self.send(request).await? {
            InventoryResponse::Differing(differing)
                if differing.iter().all(|one| partitions.binary_search(one).is_ok()) =>
            {
                Ok(differing)
            }
            InventoryResponse::Epoch(epoch) => Err(epoch_mismatch(self.peer, epoch)),
            InventoryResponse::Equal
            | InventoryResponse::Groups(_)
            | InventoryResponse::Partitions(_)
            | InventoryResponse::Differing(_)
            | InventoryResponse::Rows(_) => Err(mismatched_response(self.peer)),
        }
    }

    /// Compares rows and records missing ones in `findings`. Returns the partitions in which the
    /// other peer lacks a local row.
    ///
    /// # Errors
    /// See [`Self::differing`]. Findings recorded before the error remain.
    pub(super) async fn rows(
        &self,
        partitions: &[Partition],
        findings: &mut Findings,
    ) -> Result<BTreeSet<Partition>, Fault> {
        self.compare_rows(partitions, findings, false).await
    }

    /// Like [`Self::rows`], but stops once `findings` would drop all further rows. In a large
    /// store, a new peer lacks many times more rows of these partitions than one survey keeps.
    pub(super) async fn rows_until_full(
        &self,
        partitions: &[Partition],
        findings: &mut Findings,
    ) -> Result<(), Fault> {
        self.compare_rows(partitions, findings, true).await.map(drop)
    }

    async fn compare_rows(
        &self,
        partitions: &[Partition],
        findings: &mut Findings,
        stops_when_full: bool,
    ) -> Result<BTreeSet<Partition>, Fault> {
        let epoch = self.snapshot.assignment.epoch();
        let mut lacking = BTreeSet::new();
        for part in partitions.chunks(INVENTORY_PARTITIONS_MAX) {
            let mut comparison = RowComparison::new(epoch, part.to_vec());
            let mut missing = Vec::new();
            loop {
                let step = comparison.next(&mut missing);
                for found in self.live_rows(std::mem::take(&mut missing), findings).await? {
                    if stops_when_full && findings.is_beyond_limit(&found.row) {
                        return Ok(lacking);
                    }
                    if found.side == Side::There {
                        lacking.insert(found.row.partition());
                    }
                    findings.missing(self.peer, found);
                }
                let fits = match step {
                    RowStep::Done => break,
                    RowStep::Read { partitions, after } => {
                        let page =
                            page(&self.context.store, self.snapshot.class, partitions, after)
                                .await?;
                        comparison.page(Side::Here, page)
                    }
                    RowStep::Ask(request) => match self.send(request).await? {
                        InventoryResponse::Rows(page) => comparison.page(Side::There, page),
                        InventoryResponse::Epoch(epoch) => {
                            return Err(epoch_mismatch(self.peer, epoch));
                        }
                        InventoryResponse::Equal
                        | InventoryResponse::Groups(_)
                        | InventoryResponse::Partitions(_)
                        | InventoryResponse::Differing(_) => false,
                    },
                };
                if !fits {
                    return Err(mismatched_response(self.peer));
                }
            }
        }
        Ok(lacking)
    }

    /// Filters out the rows of dead owners, and records the uncommitted ones in `findings`.
    async fn live_rows(
        &self,
        mut missing: Vec<Missing>,
        findings: &mut Findings,
    ) -> Result<Vec<Missing>, Fault> {
        let owners: BTreeSet<OwnerId> = missing.iter().map(|found| found.row.owner).collect();
        let owners: Vec<OwnerId> = owners.into_iter().collect();
        let mut dead = BTreeSet::new();
        for part in owners.chunks(OWNERS_MAX) {
            let (ended, open) = gc::dead_and_uncommitted(self.context, part.to_vec()).await?;
            dead.extend(ended);
            findings.note_uncommitted(open);
        }
        missing.retain(|found| !dead.contains(&found.row.owner));
        Ok(missing)
    }

    async fn send(&self, request: InventoryRequest) -> Result<InventoryResponse, Fault> {
        let call = CompareInventory { class: self.snapshot.class, step: request };
        self.context.rpc.call(self.peer, Class::Background, call, REQUEST_TIMEOUT).await
    }
}

fn epoch_mismatch(peer: PeerId, epoch: Epoch) -> Fault {
    Fault::new(Kind::Conflict, format!("peer {peer} is at epoch {}", epoch.0))
}

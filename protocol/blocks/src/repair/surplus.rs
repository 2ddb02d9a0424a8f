//! Decides when a peer may delete a partition that is no longer assigned to it.
//!
//! Only members of the committed replica set can confirm that they hold the data. They are the only
//! peers that cannot drop it at the same epoch, so two peers never drop a partition by relying on
//! each other. While a member is offline, its substitutes and former holders keep their surplus
//! replicas until it returns or is removed.

use std::collections::BTreeMap;

use protocol_base::fault_injection::Bug;
use protocol_base::invariant::{BrokenInvariant, guard};
use protocol_base::limits::{REPAIR_CONFIRMED_FOR, REPAIR_CONFIRMED_MAX};
use protocol_base::placement::Partition;
use protocol_base::topology::Epoch;
use protocol_base::{Instant, PeerId};

use super::comparison::View;
use super::summary::Stamp;

/// The peers that confirmed that they hold everything this peer has in a partition.
#[derive(Clone, Debug, Default)]
pub struct Confirmations {
    epoch: Epoch,
    by: BTreeMap<Partition, BTreeMap<PeerId, (Stamp, Instant)>>,
}

impl Confirmations {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Records that `peer` holds all of this peer's rows of a partition. `asked` and `epoch` are
    /// those of the request, and `stamp` must have been read before sending it.
    ///
    /// A different epoch discards all earlier confirmations. Partitions beyond
    /// [`REPAIR_CONFIRMED_MAX`] are ignored until some are forgotten.
    pub fn confirm(
        &mut self,
        asked: Instant,
        epoch: Epoch,
        (partition, stamp): (Partition, Stamp),
        peer: PeerId,
    ) {
        if epoch != self.epoch {
            (self.epoch, self.by) = (epoch, BTreeMap::new());
        }
        if self.by.len() < REPAIR_CONFIRMED_MAX || self.by.contains_key(&partition) {
            self.by.entry(partition).or_default().insert(peer, (stamp, asked));
        }
    }

    /// Discards the confirmations for a partition.
    pub fn forget(&mut self, partition: Partition) {
        self.by.remove(&partition);
    }
}

/// The conditions under which a partition may be dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DropEvidence {
    /// The only epoch at which the drop is allowed.
    pub epoch: Epoch,
    /// The confirmed state of the partition. If it has changed since, it must be kept.
    pub stamp: Stamp,
    /// The peers that confirmed.
    pub holders: Vec<PeerId>,
    /// When the oldest confirmation expires.
    pub until: Instant,
}

/// The reason that a peer must keep a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeepReason {
    /// This peer is in the replica set.
    Member,
    /// This peer substitutes for an offline replica.
    StandsIn,
    /// The given online replica has no valid confirmation. Request one.
    Unconfirmed(PeerId),
    /// Too few members of the replica set are online.
    TooFew,
    /// The evidence failed its check.
    Unsafe(BrokenInvariant),
}

/// Decides whether this peer may delete all rows of a partition.
///
/// Every online member of the replica set must have confirmed the partition's current stamp, at
/// this epoch and within [`REPAIR_CONFIRMED_FOR`]. There must be as many of them as the replica
/// count. The caller must check the epoch and stamp again at the moment of deletion.
///
/// # Errors
/// A [`KeepReason`] that says why this peer must keep the partition.
pub fn may_drop(
    view: &View<'_>,
    now: Instant,
    partition: Partition,
    confirmations: &Confirmations,
) -> Result<DropEvidence, KeepReason> {
    let epoch = view.desired.epoch();
    let stamp = view.summary.stamp(partition);
    let placement = view.desired.placement();
    if placement.is_replica(partition, view.own) {
        return Err(KeepReason::Member);
    }
    if view.desired.should_hold(partition, view.own) {
        return Err(KeepReason::StandsIn);
    }
    let confirmed = confirmations.by.get(&partition).filter(|_| confirmations.epoch == epoch);
    let confirmed_at = |peer: &PeerId| {
        let (at, asked) = confirmed?.get(peer)?;
        (*at == stamp && now.since(*asked) <= REPAIR_CONFIRMED_FOR).then_some(*asked)
    };
    let mut holders = Vec::new();
    let mut until = now.after(REPAIR_CONFIRMED_FOR);
    for peer in placement.replica_set(partition).filter(|peer| view.desired.is_live(*peer)) {
        match confirmed_at(&peer) {
            Some(asked) => until = until.min(asked.after(REPAIR_CONFIRMED_FOR)),
            None if view.summary.bugs.has(Bug::DropEarly) => {}
            None => return Err(KeepReason::Unconfirmed(peer)),
        }
        holders.push(peer);
    }
    if holders.len() < placement.topology().copies().get() {
        return Err(KeepReason::TooFew);
    }
    let evidence = DropEvidence { epoch, stamp, holders, until };
    guard_drop(view, partition, confirmations, &evidence).map_err(KeepReason::Unsafe)?;
    Ok(evidence)
}

/// Asserts that the evidence rests on the confirmations of other peers, which must keep their replicas.
fn guard_drop(
    view: &View<'_>,
    partition: Partition,
    confirmations: &Confirmations,
    evidence: &DropEvidence,
) -> Result<(), BrokenInvariant> {
    let placement = view.desired.placement();
    let is_keeper = |peer: &PeerId| *peer != view.own && placement.is_replica(partition, *peer);
    guard(
        evidence.holders.iter().all(is_keeper),
        "a surplus replica relies only on assigned peers",
    )?;
    let has_confirmed = |peer: &PeerId| {
        let confirmed = confirmations.by.get(&partition).and_then(|by| by.get(peer));
        confirmed.is_some_and(|(stamp, asked)| {
            *stamp == evidence.stamp && evidence.until <= asked.after(REPAIR_CONFIRMED_FOR)
        })
    };
    guard(
        confirmations.epoch == evidence.epoch
            && evidence.holders.len() >= placement.topology().copies().get()
            && evidence.holders.iter().all(has_confirmed),
        "a surplus replica is dropped only after the assigned peers confirm theirs",
    )
}

#[cfg(test)]
mod tests;

//! Lists the partition replicas that move between two placements.

use std::collections::BTreeMap;

use super::partition::Partition;
use super::table::Placement;
use crate::PeerId;

/// One partition replica that is assigned to a new peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Move {
    pub partition: Partition,
    /// The peer that loses the replica, or `None` if the replica count grew.
    pub from: Option<PeerId>,
    /// The peer that gains the replica.
    pub to: PeerId,
}

/// The difference between two placements, computed lazily.
#[derive(Clone, Copy, Debug)]
pub struct Movement<'a> {
    before: &'a Placement,
    after: &'a Placement,
}

/// Returns the movement from `before` to `after`.
#[must_use]
pub const fn moved<'a>(before: &'a Placement, after: &'a Placement) -> Movement<'a> {
    Movement { before, after }
}

impl<'a> Movement<'a> {
    /// Returns the moves in partition order. Losing and gaining peers are paired in rank order.
    /// Cost: O(partitions).
    pub fn moves(&self) -> impl Iterator<Item = Move> + use<'a> {
        let Self { before, after } = *self;
        Partition::all().flat_map(move |partition| {
            let lost =
                before.replica_set(partition).filter(move |p| !after.is_replica(partition, *p));
            let mut lost = lost.collect::<Vec<_>>().into_iter();
            let gained =
                after.replica_set(partition).filter(move |p| !before.is_replica(partition, *p));
            gained.map(move |to| Move { partition, from: lost.next(), to })
        })
    }

    /// Returns the number of partition replicas to copy. Cost: O(partitions).
    #[must_use]
    pub fn copies_moved(&self) -> u64 {
        self.moves().count() as u64
    }

    /// Returns the number of partitions that each peer gains, omitting peers that gain none.
    #[must_use]
    pub fn received(&self) -> BTreeMap<PeerId, u64> {
        let mut received = BTreeMap::new();
        self.moves().for_each(|step| *received.entry(step.to).or_insert(0) += 1);
        received
    }
}

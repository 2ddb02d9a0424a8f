//! Finds the partitions in which two peers' inventories differ, by comparing digests.
//!
//! The requester sends one digest of all partitions that it coordinates and that the other peer
//! should also hold. If that differs, they compare the digests of groups, then of the partitions in
//! each differing group. A peer can also [`check`] specific partitions before it drops them.
//!
//! Changes made during a comparison are found by the next one. [`super::RowComparison`] compares
//! the rows themselves.

use std::collections::BTreeMap;

use protocol_base::PeerId;
use protocol_base::limits::{
    INVENTORY_GROUPS, INVENTORY_GROUPS_ASKED_MAX, INVENTORY_PARTITIONS_MAX, INVENTORY_ROWS_MAX,
    PARTITIONS,
};
use protocol_base::placement::Partition;
use protocol_base::topology::Epoch;

use super::desired::ReplicaAssignment;
use super::message::{InventoryRequest, InventoryResponse, Page};
use super::row::{Row, RowKey};
use super::summary::{Bucket, Summary};

/// Partitions in a group.
const GROUP_PARTITIONS: u32 = PARTITIONS / INVENTORY_GROUPS;

/// The local state that a peer needs to send or answer an inventory request.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// This peer's id.
    pub own: PeerId,
    /// The replica assignment, always computed from the requester's scope.
    pub desired: &'a ReplicaAssignment,
    /// The digests of this peer's inventory.
    pub summary: &'a Summary,
}

impl View<'_> {
    /// Returns the non-empty partitions in a range that the two peers compare.
    fn compared(
        &self,
        requester: PeerId,
        asked: PeerId,
        first: Partition,
        last: Partition,
    ) -> impl Iterator<Item = (Partition, Bucket)> {
        let is_compared = move |partition| self.desired.is_compared(partition, requester, asked);
        self.summary.between(first, last).filter(move |(partition, _)| is_compared(*partition))
    }

    /// Returns the digests of the non-empty groups. Cost: O(non-empty partitions).
    fn groups(&self, requester: PeerId, asked: PeerId) -> BTreeMap<u16, u128> {
        let mut groups: BTreeMap<u16, Bucket> = BTreeMap::new();
        let first = partition(0);
        let last = partition(PARTITIONS - 1);
        for (partition, bucket) in self.compared(requester, asked, first, last) {
            let group = groups.entry(group_of(partition)).or_default();
            *group = group.and(bucket);
        }
        groups.into_iter().map(|(group, bucket)| (group, bucket.sum)).collect()
    }

    fn partitions(
        &self,
        requester: PeerId,
        asked: PeerId,
        groups: &[u16],
    ) -> BTreeMap<Partition, u128> {
        let of_group = |group: &u16| {
            let first = u32::from(*group) * GROUP_PARTITIONS;
            self.compared(
                requester,
                asked,
                partition(first),
                partition(first + GROUP_PARTITIONS - 1),
            )
        };
        groups
            .iter()
            .flat_map(of_group)
            .map(|(partition, bucket)| (partition, bucket.sum))
            .collect()
    }
}

/// The next step of a [`Comparison`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Send this request.
    Ask(InventoryRequest),
    /// Finished. These partitions, in sorted order, differ.
    Done(Vec<Partition>),
    /// Aborted, because the other peer is at this epoch.
    OtherEpoch(Epoch),
    /// Aborted, because the other peer's response does not match the request.
    Nonsense,
}

/// The requester's side of a digest comparison with one peer.
#[derive(Clone, Debug)]
pub struct Comparison {
    peer: PeerId,
    /// Differing groups not yet requested. `None` until the group digests arrive.
    groups: Option<Vec<u16>>,
    /// The groups in the outstanding request.
    asked: Vec<u16>,
    differing: Vec<Partition>,
}

impl Comparison {
    /// Starts a comparison with `peer` and returns its first request.
    #[must_use]
    pub fn new(view: &View<'_>, peer: PeerId) -> (Self, InventoryRequest) {
        let sum = sum_of(&view.groups(view.own, peer));
        let comparison = Self { peer, groups: None, asked: Vec::new(), differing: Vec::new() };
        (comparison, InventoryRequest::All { scope: view.desired.scope().clone(), sum })
    }

    /// Handles a response. `view` must have the scope that the comparison started with. Cost:
    /// O(non-empty partitions).
    pub fn answered(&mut self, view: &View<'_>, answer: &InventoryResponse) -> Step {
        match (answer, &self.groups) {
            (InventoryResponse::Equal, None) => Step::Done(Vec::new()),
            (InventoryResponse::Epoch(epoch), _) if *epoch != view.desired.epoch() => {
                Step::OtherEpoch(*epoch)
            }
            (InventoryResponse::Groups(theirs), None) => {
                let ours = view.groups(view.own, self.peer);
                self.groups = Some(differing(&ours, &theirs.iter().copied().collect()));
                self.ask(view)
            }
            (InventoryResponse::Partitions(theirs), Some(_)) => {
                let is_asked = |(partition, _): &(Partition, u128)| {
                    self.asked.contains(&group_of(*partition))
                        && view.desired.is_compared(*partition, view.own, self.peer)
                };
                if !theirs.iter().all(is_asked) {
                    return Step::Nonsense;
                }
                let ours = view.partitions(view.own, self.peer, &self.asked);
                self.differing.extend(differing(&ours, &theirs.iter().copied().collect()));
                self.ask(view)
            }
            (
                InventoryResponse::Equal
                | InventoryResponse::Epoch(_)
                | InventoryResponse::Groups(_)
                | InventoryResponse::Partitions(_)
                | InventoryResponse::Differing(_)
                | InventoryResponse::Rows(_),
                _,
            ) => Step::Nonsense,
        }
    }

    fn ask(&mut self, view: &View<'_>) -> Step {
        let left = self.groups.get_or_insert_default();
        if left.is_empty() {
            return Step::Done(core::mem::take(&mut self.differing));
        }
        let later = left.split_off(left.len().min(INVENTORY_GROUPS_ASKED_MAX));
        self.asked = core::mem::replace(left, later);
        Step::Ask(InventoryRequest::Groups {
            scope: view.desired.scope().clone(),
            groups: self.asked.clone(),
        })
    }
}

/// Returns a request that asks another peer in which of `partitions` it differs. They must be
/// sorted, and only the first [`INVENTORY_PARTITIONS_MAX`] are included. The response is
/// [`InventoryResponse::Differing`].
#[must_use]
pub fn check(view: &View<'_>, partitions: &[Partition]) -> InventoryRequest {
    let partitions = partitions.get(..INVENTORY_PARTITIONS_MAX).unwrap_or(partitions);
    let sum = |partition: &Partition| (*partition, view.summary.bucket(*partition).sum);
    InventoryRequest::Check {
        epoch: view.desired.epoch(),
        sums: partitions.iter().map(sum).collect(),
    }
}

/// How to respond to an inventory request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResponseAction {
    /// Send this response.
    Now(InventoryResponse),
    /// Read up to [`INVENTORY_ROWS_MAX`] rows from the store and send them as a page.
    Read {
        /// The partitions to read, sorted.
        partitions: Vec<Partition>,
        /// Start after this row.
        after: Option<RowKey>,
    },
}

/// Decides how to respond to a request from `requester`.
///
/// `view.desired` must match the request's scope. For a request without one, any scope at this
/// peer's epoch will do. Cost: O(non-empty partitions).
#[must_use]
pub fn answer(view: &View<'_>, requester: PeerId, request: InventoryRequest) -> ResponseAction {
    let epoch = view.desired.epoch();
    let asked_epoch = match &request {
        InventoryRequest::All { scope, .. } | InventoryRequest::Groups { scope, .. } => scope.epoch,
        InventoryRequest::Check { epoch, .. } | InventoryRequest::Rows { epoch, .. } => *epoch,
    };
    if asked_epoch != epoch {
        return ResponseAction::Now(InventoryResponse::Epoch(epoch));
    }
    match request {
        InventoryRequest::All { sum, .. } => {
            let groups = view.groups(requester, view.own);
            let is_equal = sum == sum_of(&groups);
            let groups = || InventoryResponse::Groups(groups.into_iter().collect());
            ResponseAction::Now(if is_equal { InventoryResponse::Equal } else { groups() })
        }
        InventoryRequest::Groups { groups, .. } => {
            let partitions = view.partitions(requester, view.own, &groups);
            ResponseAction::Now(InventoryResponse::Partitions(partitions.into_iter().collect()))
        }
        InventoryRequest::Check { sums, .. } => {
            let differs =
                |(partition, sum): &(Partition, u128)| view.summary.bucket(*partition).sum != *sum;
            let differing = sums.into_iter().filter(differs).map(|(partition, _)| partition);
            ResponseAction::Now(InventoryResponse::Differing(differing.collect()))
        }
        InventoryRequest::Rows { partitions, after, .. } => {
            ResponseAction::Read { partitions, after }
        }
    }
}

impl Page {
    /// Builds a page from sorted rows. Supply one row more than fits, if there is one, so that
    /// `is_last` is correct.
    #[must_use]
    pub fn of(rows: impl IntoIterator<Item = Row>) -> Self {
        let mut rows = rows.into_iter();
        let page: Vec<Row> = rows.by_ref().take(INVENTORY_ROWS_MAX).collect();
        Self { rows: page, is_last: rows.next().is_none() }
    }
}

/// Returns the sorted keys whose digests differ or that only one side has.
#[must_use]
pub fn differing<K: Copy + Ord>(ours: &BTreeMap<K, u128>, theirs: &BTreeMap<K, u128>) -> Vec<K> {
    let mut differing: Vec<K> = ours
        .keys()
        .chain(theirs.keys().filter(|key| !ours.contains_key(key)))
        .filter(|key| ours.get(key) != theirs.get(key))
        .copied()
        .collect();
    differing.sort_unstable();
    differing
}

fn sum_of(groups: &BTreeMap<u16, u128>) -> u128 {
    groups.values().fold(0, |sum, group| sum.wrapping_add(*group))
}

fn group_of(partition: Partition) -> u16 {
    u16::try_from(partition.index() / GROUP_PARTITIONS as usize).unwrap_or(u16::MAX)
}

/// Converts an index that is known to be in range.
fn partition(index: u32) -> Partition {
    Partition::new(index).expect("the index is below the number of partitions")
}

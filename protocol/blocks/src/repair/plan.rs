//! A priority queue of repairs: fewest replicas first, then oldest, then by block.
//!
//! A difference is repaired only after it has lasted for [`REPAIR_SETTLE`], because most are writes
//! in flight. At most [`REPAIR_ROWS_MAX`] repairs wait; the least urgent are dropped and found
//! again by a later survey. The plan also tracks up to [`REPAIRS_IN_FLIGHT_MAX`] started repairs,
//! so that none starts twice and obsolete ones are cancelled.
//!
//! A target can start another repair only while it uses fewer slots than remain free. One slow
//! target therefore takes at most half of the slots, and two take a third each.
//!
//! Source: Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet
//! switches", 1998.

use core::time::Duration;
use std::collections::BTreeMap;

use protocol_base::limits::{
    REPAIR_ROWS_MAX, REPAIR_SETTLE, REPAIR_SURVEYED_MAX, REPAIRS_IN_FLIGHT_MAX, REPLICAS_MAX,
};
use protocol_base::placement::Partition;
use protocol_base::{Cid, Codec, Instant, OwnerId, PeerId};

use super::findings::Repair;
use super::row::{Row, RowKey};

/// Identifies a repair by its block reference and target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RepairId {
    pub row: RowKey,
    /// Whether the reference marks the root of an upload.
    pub root: bool,
    /// The peer that lacks the reference.
    pub target: PeerId,
}

impl RepairId {
    /// Returns the smallest id for `row`, as a range bound.
    const fn first(row: RowKey) -> Self {
        Self { row, root: false, target: PeerId::from_public_key([0; 32]) }
    }
}

/// The smallest owner id, as a range bound.
const OWNER_FIRST: OwnerId = OwnerId::from_bytes([0; 16]);

/// A repair that cannot be a write in flight waits for this fraction of the settling time.
const CERTAIN_SETTLE_DIVISOR: u32 = 30;

/// The sort key of a repair. Lower is more urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    copies: u8,
    /// When the repair may start.
    due: Instant,
    id: RepairId,
}

/// The side effects of [`Plan::update`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlanUpdate {
    /// Started repairs to cancel. They are either obsolete or requeued at a higher priority.
    pub stopped: Vec<RepairId>,
    /// Bytes of waiting repairs that became obsolete, because another peer copied the block or it
    /// is no longer needed.
    pub bytes_received: u64,
}

/// The waiting and started repairs of one peer.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The repairs that have not started, keyed by target.
    waiting: BTreeMap<PeerId, BTreeMap<Rank, Repair>>,
    ranks: BTreeMap<RepairId, Rank>,
    /// Started repairs, each with the time at which it became due.
    in_flight: BTreeMap<RepairId, (Instant, Repair)>,
    /// The number of entries in `in_flight` for each target that has any.
    in_flight_by_target: BTreeMap<PeerId, usize>,
    settle: Duration,
    repairs_max: usize,
}

impl Default for Plan {
    fn default() -> Self {
        Self::new(REPAIR_SETTLE, REPAIR_ROWS_MAX)
    }
}

impl Plan {
    /// Returns an empty plan that holds up to `repairs_max` repairs and delays each by `settle`.
    #[must_use]
    pub const fn new(settle: Duration, repairs_max: usize) -> Self {
        Self {
            waiting: BTreeMap::new(),
            ranks: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            in_flight_by_target: BTreeMap::new(),
            settle,
            repairs_max,
        }
    }

    /// Replaces the repairs in the surveyed partitions with `repairs`. A repair that was already
    /// known keeps its age.
    pub fn update(
        &mut self,
        now: Instant,
        was_looked_at: impl Fn(Partition) -> bool,
        repairs: Vec<Repair>,
    ) -> PlanUpdate {
        self.update_with(now, was_looked_at, |_| false, repairs)
    }

    /// Like [`Self::update`], but a new repair that `is_certain` to be needed starts much sooner.
    pub fn update_with(
        &mut self,
        now: Instant,
        was_looked_at: impl Fn(Partition) -> bool,
        is_certain: impl Fn(&Repair) -> bool,
        repairs: Vec<Repair>,
    ) -> PlanUpdate {
        let is_old = |id: &RepairId| was_looked_at(Partition::of(&id.row.cid));
        let before: BTreeMap<RepairId, Rank> =
            self.ranks.extract_if(.., |id, _| is_old(id)).collect();
        // One copy serves all owners of a block.
        let mut lacked: BTreeMap<(Cid, PeerId), u32> = BTreeMap::new();
        for rank in before.values() {
            if let Some(repair) = self.remove(rank) {
                lacked.insert((repair.row.cid, repair.target), repair.row.bytes);
            }
        }
        let mut started: BTreeMap<RepairId, (Instant, Repair)> =
            self.in_flight.extract_if(.., |id, _| is_old(id)).collect();
        let mut stopped = Vec::new();
        for repair in repairs {
            let id = repair.id();
            lacked.remove(&(repair.row.cid, repair.target));
            match started.remove(&id).or_else(|| self.in_flight.remove(&id)) {
                Some(known) if known.1.copies <= repair.copies => {
                    self.in_flight.insert(id, known);
                }
                Some((due, _)) => {
                    stopped.push(id);
                    self.insert(due, repair);
                }
                None => {
                    let known = before.get(&id).or_else(|| self.ranks.get(&id));
                    let divisor = if is_certain(&repair) { CERTAIN_SETTLE_DIVISOR } else { 1 };
                    let due = known.map_or(now.after(self.settle / divisor), |rank| rank.due);
                    self.insert(due, repair);
                }
            }
        }
        stopped.extend(started.into_keys());
        self.in_flight_by_target.clear();
        for id in self.in_flight.keys() {
            *self.in_flight_by_target.entry(id.target).or_default() += 1;
        }
        let bytes_received = lacked.into_values().map(u64::from).fold(0, u64::saturating_add);
        PlanUpdate { stopped, bytes_received }
    }

    /// Records that a started repair ended, and returns the bytes that it accounts for. That is 0
    /// while another owner's repair of the same block and target remains, because they share one
    /// copy.
    pub fn ended(&mut self, id: RepairId) -> u64 {
        let Some((_, repair)) = self.in_flight.remove(&id) else { return 0 };
        if let Some(count) = self.in_flight_by_target.remove(&id.target).filter(|count| *count > 1)
        {
            self.in_flight_by_target.insert(id.target, count - 1);
        }
        let first = RepairId::first(RowKey { cid: id.row.cid, owner: OWNER_FIRST });
        let is_of_same = |other: &&RepairId| other.row.cid == id.row.cid;
        let waiting = self.ranks.range(first..).map(|(other, _)| other).take_while(is_of_same);
        let started = self.in_flight.range(first..).map(|(other, _)| other).take_while(is_of_same);
        let is_still_missing = waiting.chain(started).any(|other| other.target == id.target);
        if is_still_missing { 0 } else { repair.row.bytes.into() }
    }

    fn insert(&mut self, due: Instant, repair: Repair) {
        let id = repair.id();
        let rank = Rank { copies: repair.copies.min(REPLICAS_MAX), due, id };
        if let Some(before) = self.ranks.insert(id, rank) {
            self.remove(&before);
        }
        self.waiting.entry(id.target).or_default().insert(rank, repair);
        let last = || self.waiting.values().filter_map(|repairs| repairs.keys().next_back()).max();
        if self.ranks.len() > self.repairs_max
            && let Some(last) = last().copied()
        {
            self.remove(&last);
            self.ranks.remove(&last.id);
        }
    }

    /// Removes the waiting repair with this rank.
    fn remove(&mut self, rank: &Rank) -> Option<Repair> {
        let repairs = self.waiting.get_mut(&rank.id.target)?;
        let repair = repairs.remove(rank);
        if repairs.is_empty() {
            self.waiting.remove(&rank.id.target);
        }
        repair
    }

    /// Drops the waiting repairs of unwanted rows, such as those of dead owners.
    pub fn retain(&mut self, is_wanted: impl Fn(&Row) -> bool) {
        for repairs in self.waiting.values_mut() {
            for (rank, _) in repairs.extract_if(.., |_, repair| !is_wanted(&repair.row)) {
                self.ranks.remove(&rank.id);
            }
        }
        self.waiting.retain(|_, repairs| !repairs.is_empty());
    }

    /// Starts the most urgent repair that has settled and has a slot. Returns it with the time it
    /// was first seen, which is backdated for a certain repair. Cost: O(targets · log repairs).
    pub fn take(&mut self, now: Instant) -> Option<(Instant, Repair)> {
        let has_settled = |rank: &Rank| rank.due <= now;
        let rank = self.oldest().into_iter().filter(has_settled).min()?;
        let repair = self.remove(&rank)?;
        self.ranks.remove(&rank.id);
        if self.in_flight.insert(rank.id, (rank.due, repair.clone())).is_none() {
            *self.in_flight_by_target.entry(rank.id.target).or_default() += 1;
        }
        let since = Instant::ZERO.after(rank.due.since(Instant::ZERO).saturating_sub(self.settle));
        Some((since, repair))
    }

    /// Returns when the next repair can start, which may be in the past. Returns `None` if no
    /// waiting repair has a slot.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        self.oldest().into_iter().map(|rank| rank.due).min()
    }

    /// Returns the oldest repair per replica count, for each target that can use another slot.
    fn oldest(&self) -> Vec<Rank> {
        let taken = &self.in_flight_by_target;
        let free = REPAIRS_IN_FLIGHT_MAX.saturating_sub(self.in_flight.len());
        let has_slot = |target: &PeerId| taken.get(target).copied().unwrap_or_default() < free;
        let cid = Cid::from_digest(Codec::Raw, [0; 32]);
        let least = RepairId::first(RowKey { cid, owner: OWNER_FIRST });
        let mut oldest = Vec::new();
        for (_, repairs) in self.waiting.iter().filter(|(target, _)| has_slot(target)) {
            let mut from = Rank { copies: 0, due: Instant::ZERO, id: least };
            while let Some((rank, _)) = repairs.range(from..).next() {
                oldest.push(*rank);
                from.copies = rank.copies.saturating_add(1);
            }
        }
        oldest
    }

    /// Returns the waiting repairs, then the started ones, each in block order.
    pub fn repairs(&self) -> impl Iterator<Item = &Repair> {
        let of = |rank: &Rank| self.waiting.get(&rank.id.target)?.get(rank);
        let waiting = self.ranks.values().filter_map(of);
        waiting.chain(self.in_flight.values().map(|(_, repair)| repair))
    }

    /// Returns whether the plan can hold everything that another survey might find.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.ranks.len() + self.in_flight.len() + REPAIR_SURVEYED_MAX <= self.repairs_max
    }

    /// Returns whether to start another survey: the plan is empty, or the last survey was
    /// incomplete and there is now room. New findings then settle while the current ones are
    /// repaired.
    #[must_use]
    pub fn wants_survey(&self, is_left_over: bool) -> bool {
        self.is_empty() || (is_left_over && self.has_room())
    }

    /// Returns whether no repair is waiting or started.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.in_flight.is_empty()
    }
}

impl Repair {
    #[must_use]
    pub const fn id(&self) -> RepairId {
        RepairId { row: self.row.key(), root: self.row.root, target: self.target }
    }
}

#[cfg(test)]
mod tests;

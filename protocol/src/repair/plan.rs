//! The order of repairs: the least redundant first.
//!
//! Fewest copies first, then whatever has been lacking for the longest, then by block. A difference is repaired
//! once it has lasted for [`REPAIR_SETTLE`]: most are writes on their way. Owns the repairs that wait, at most
//! [`REPAIR_ROWS_MAX`]; of more, the least urgent are found by a later comparison. Knows which are under way, at most
//! [`REPAIRS_UNDER_WAY_MAX`], so that none begins twice and one that is not wanted any more ends. Never: starts one.
//!
//! A peer that is slow and lacks much would soon have all places. So nobody has more than are free: one peer has half of them, and
//! with a second one that is as slow each has a third.
//! Source: Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet switches", 1998.

use core::time::Duration;
use std::collections::BTreeMap;

use super::findings::Repair;
use super::row::{Row, RowKey};
use crate::limits::{
    REPAIR_ROWS_MAX, REPAIR_SETTLE, REPAIR_SURVEYED_MAX, REPAIRS_UNDER_WAY_MAX, REPLICAS_MAX,
};
use crate::placement::Partition;
use crate::{Cid, Codec, Instant, OwnerId, PeerId};

/// What is repaired where.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RepairId {
    /// The reference.
    pub row: RowKey,
    /// Whether it is a root.
    pub root: bool,
    /// Who lacks it.
    pub target: PeerId,
}

impl RepairId {
    /// Returns the least one of a reference.
    const fn first(row: RowKey) -> Self {
        Self { row, root: false, target: PeerId::from_public_key([0; 32]) }
    }
}

/// The least owner.
const OWNER_FIRST: OwnerId = OwnerId::from_bytes([0; 16]);

/// How urgent a repair is: lower is more so.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    copies: u8,
    since: Instant,
    id: RepairId,
}

/// What came of a comparison, beside what is to be repaired.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Updated {
    /// Those under way that are to be stopped: they are not wanted any more, or have become more urgent and begin anew.
    pub stopped: Vec<RepairId>,
    /// Bytes that waited to be copied and do not lack any more: others brought them, or nobody wants them now.
    pub bytes_brought: u64,
}

/// The repairs that wait, and those that are under way.
#[derive(Clone, Debug)]
pub struct Plan {
    /// By who lacks it.
    waiting: BTreeMap<PeerId, BTreeMap<Rank, Repair>>,
    ranks: BTreeMap<RepairId, Rank>,
    /// Each with when it began to lack.
    under_way: BTreeMap<RepairId, (Instant, Repair)>,
    /// The number of entries in `under_way` for each target that has any.
    under_way_to: BTreeMap<PeerId, usize>,
    settle: Duration,
    repairs_max: usize,
}

impl Default for Plan {
    fn default() -> Self {
        Self::new(REPAIR_SETTLE, REPAIR_ROWS_MAX)
    }
}

impl Plan {
    /// Returns a plan without repairs: at most so many, each of which waits for `settle` first.
    #[must_use]
    pub const fn new(settle: Duration, repairs_max: usize) -> Self {
        Self {
            waiting: BTreeMap::new(),
            ranks: BTreeMap::new(),
            under_way: BTreeMap::new(),
            under_way_to: BTreeMap::new(),
            settle,
            repairs_max,
        }
    }

    /// Takes what was found to lack, and forgets what lacked before in the partitions that were looked at and
    /// does not any more. What lacked before keeps its age.
    pub fn update(
        &mut self,
        now: Instant,
        was_looked_at: impl Fn(Partition) -> bool,
        repairs: Vec<Repair>,
    ) -> Updated {
        let is_old = |id: &RepairId| was_looked_at(Partition::of(&id.row.cid));
        let before: BTreeMap<RepairId, Rank> =
            self.ranks.extract_if(.., |id, _| is_old(id)).collect();
        // A copy serves all owners of a block.
        let mut lacked: BTreeMap<(Cid, PeerId), u32> = BTreeMap::new();
        for rank in before.values() {
            if let Some(repair) = self.remove(rank) {
                lacked.insert((repair.row.cid, repair.target), repair.row.bytes);
            }
        }
        let mut begun: BTreeMap<RepairId, (Instant, Repair)> =
            self.under_way.extract_if(.., |id, _| is_old(id)).collect();
        let mut stopped = Vec::new();
        for repair in repairs {
            let id = repair.id();
            lacked.remove(&(repair.row.cid, repair.target));
            match begun.remove(&id).or_else(|| self.under_way.remove(&id)) {
                Some(known) if known.1.copies <= repair.copies => {
                    self.under_way.insert(id, known);
                }
                Some((since, _)) => {
                    stopped.push(id);
                    self.insert(since, repair);
                }
                None => {
                    let known = before.get(&id).or_else(|| self.ranks.get(&id));
                    self.insert(known.map_or(now, |rank| rank.since), repair);
                }
            }
        }
        stopped.extend(begun.into_keys());
        self.under_way_to.clear();
        for id in self.under_way.keys() {
            *self.under_way_to.entry(id.target).or_default() += 1;
        }
        let bytes_brought = lacked.into_values().map(u64::from).fold(0, u64::saturating_add);
        Updated { stopped, bytes_brought }
    }

    /// Notes that a repair that was under way came to its end. Returns the bytes that lack for it alone: none while the same
    /// block lacks at the same peer for another owner, whose repair ends with the same copy.
    pub fn ended(&mut self, id: RepairId) -> u64 {
        let Some((_, repair)) = self.under_way.remove(&id) else { return 0 };
        if let Some(count) = self.under_way_to.remove(&id.target).filter(|count| *count > 1) {
            self.under_way_to.insert(id.target, count - 1);
        }
        let first = RepairId::first(RowKey { cid: id.row.cid, owner: OWNER_FIRST });
        let is_of_same = |other: &&RepairId| other.row.cid == id.row.cid;
        let waiting = self.ranks.range(first..).map(|(other, _)| other).take_while(is_of_same);
        let begun = self.under_way.range(first..).map(|(other, _)| other).take_while(is_of_same);
        let lacks_still = waiting.chain(begun).any(|other| other.target == id.target);
        if lacks_still { 0 } else { repair.row.bytes.into() }
    }

    fn insert(&mut self, since: Instant, repair: Repair) {
        let id = repair.id();
        let rank = Rank { copies: repair.copies.min(REPLICAS_MAX), since, id };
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

    /// Takes out what waits at a rank.
    fn remove(&mut self, rank: &Rank) -> Option<Repair> {
        let repairs = self.waiting.get_mut(&rank.id.target)?;
        let repair = repairs.remove(rank);
        if repairs.is_empty() {
            self.waiting.remove(&rank.id.target);
        }
        repair
    }

    /// Forgets repairs of rows that nobody wants any more: those of dead owners.
    pub fn retain(&mut self, is_wanted: impl Fn(&Row) -> bool) {
        for repairs in self.waiting.values_mut() {
            for (rank, _) in repairs.extract_if(.., |_, repair| !is_wanted(&repair.row)) {
                self.ranks.remove(&rank.id);
            }
        }
        self.waiting.retain(|_, repairs| !repairs.is_empty());
    }

    /// Returns the most urgent repair that has settled and may begin, and since when it has been waiting. It is under way from now
    /// on. Cost: O(peers that lack something · log repairs).
    pub fn take(&mut self, now: Instant) -> Option<(Instant, Repair)> {
        let has_settled = |rank: &Rank| rank.since.after(self.settle) <= now;
        let rank = self.eldest().into_iter().filter(has_settled).min()?;
        let repair = self.remove(&rank)?;
        self.ranks.remove(&rank.id);
        if self.under_way.insert(rank.id, (rank.since, repair.clone())).is_none() {
            *self.under_way_to.entry(rank.id.target).or_default() += 1;
        }
        Some((rank.since, repair))
    }

    /// Returns when the next repair may begin, a time gone by if one may now, or `None` if none waits that has a place.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        self.eldest().into_iter().map(|rank| rank.since.after(self.settle)).min()
    }

    /// Returns the eldest repair for each number of copies, for each peer that has a place left.
    fn eldest(&self) -> Vec<Rank> {
        let taken = &self.under_way_to;
        let free = REPAIRS_UNDER_WAY_MAX.saturating_sub(self.under_way.len());
        let has_place = |target: &PeerId| taken.get(target).copied().unwrap_or_default() < free;
        let cid = Cid::from_digest(Codec::Raw, [0; 32]);
        let least = RepairId::first(RowKey { cid, owner: OWNER_FIRST });
        let mut eldest = Vec::new();
        for (_, repairs) in self.waiting.iter().filter(|(target, _)| has_place(target)) {
            let mut from = Rank { copies: 0, since: Instant::ZERO, id: least };
            while let Some((rank, _)) = repairs.range(from..).next() {
                eldest.push(*rank);
                from.copies = rank.copies.saturating_add(1);
            }
        }
        eldest
    }

    /// Returns the repairs that wait, and then those under way, each in the order of blocks.
    pub fn repairs(&self) -> impl Iterator<Item = &Repair> {
        let of = |rank: &Rank| self.waiting.get(&rank.id.target)?.get(rank);
        let waiting = self.ranks.values().filter_map(of);
        waiting.chain(self.under_way.values().map(|(_, repair)| repair))
    }

    /// Says whether there is room for all that another survey may find: more would be passed over.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.ranks.len() + self.under_way.len() + REPAIR_SURVEYED_MAX <= self.repairs_max
    }

    /// Says whether it is time for another survey: nothing is left to be done, or the last one left something over that there is room
    /// for by now. What it finds settles while the rest is repaired.
    #[must_use]
    pub fn wants_survey(&self, is_left_over: bool) -> bool {
        self.is_empty() || (is_left_over && self.has_room())
    }

    /// Says whether nothing waits, and nothing is under way.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.under_way.is_empty()
    }
}

impl Repair {
    /// Returns what tells this repair from others.
    #[must_use]
    pub const fn id(&self) -> RepairId {
        RepairId { row: self.row.key(), root: self.row.root, target: self.target }
    }
}

#[cfg(test)]
#[path = "plan_test.rs"]
mod tests;

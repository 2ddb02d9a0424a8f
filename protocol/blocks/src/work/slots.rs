//! Tracks the occupied execution slots of a queue. A slot holds one job or one batch, and becomes
//! free when its last job ends.

use std::collections::BTreeMap;

use protocol_base::PeerId;
use protocol_base::invariant::Invariant;

#[derive(Debug)]
struct ExecutionSlot {
    is_background: bool,
    /// The peer that receives the blocks.
    target: Option<PeerId>,
    started: u32,
    running: u32,
}

/// The occupied slots, by a number that is never reused.
#[derive(Debug, Default)]
pub(super) struct Slots {
    occupied: BTreeMap<u64, ExecutionSlot>,
    last_number: u64,
}

impl Slots {
    /// Returns the number for a new slot.
    pub(super) const fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// Adds a job to a slot.
    pub(super) fn enter(&mut self, number: u64, is_background: bool, target: Option<PeerId>) {
        let empty = ExecutionSlot { is_background, target, started: 0, running: 0 };
        let slot = self.occupied.entry(number).or_insert(empty);
        slot.started += 1;
        slot.running += 1;
    }

    /// Removes a job from a slot and returns how many jobs started in it, at least 1.
    pub(super) fn leave(&mut self, number: u64) -> u32 {
        let slot = self.occupied.get_mut(&number).invariant("a running job occupies a slot");
        let Some(slot) = slot else { return 1 };
        slot.running -= 1;
        let started = slot.started;
        if slot.running == 0 {
            self.occupied.remove(&number);
        }
        started
    }

    /// Returns the target of each occupied background or foreground slot.
    pub(super) fn targets(&self, is_background: bool) -> impl Iterator<Item = Option<PeerId>> {
        let slots = self.occupied.values().filter(move |slot| slot.is_background == is_background);
        slots.map(|slot| slot.target)
    }
}

#[cfg(test)]
impl Slots {
    /// `running` has the slot number of each running job.
    pub(super) fn check_invariants(&self, running: impl Iterator<Item = u64>) {
        let mut counts = BTreeMap::new();
        running.for_each(|number| *counts.entry(number).or_insert(0) += 1);
        let occupied = self.occupied.iter().map(|(number, slot)| (*number, slot.running));
        protocol_base::invariant!(occupied.eq(counts), "each slot counts its running jobs");
    }
}

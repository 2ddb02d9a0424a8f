//! The invariants that relate the parts of a queue, which are too slow to assert outside tests.

use protocol_base::invariant;

use super::{OwnJobState, Queue};

impl Queue {
    /// Checks the whole queue after an input. Cost: O(jobs · log jobs).
    pub(in crate::work) fn check_invariants(&self) {
        self.table.check_invariants();
        self.taken.check_invariants();
        self.occupied.check_invariants(self.running.values().map(|run| run.slot));
        let ready = self.ready.checked_ids();
        for entry in self.table.iter() {
            let id = entry.job.id;
            invariant!(id.origin == self.own, "the table holds only this peer's jobs");
            invariant!(
                (entry.state == OwnJobState::Ready) == ready.contains(&id),
                "an own job is queued exactly while it is ready"
            );
            if let OwnJobState::Running { token } = entry.state {
                invariant!(
                    self.running.get(&id).is_some_and(|run| run.token == token),
                    "a running job has a slot under its current token"
                );
            }
        }
        invariant!(
            ready.iter().all(|id| id.origin != self.own || self.table.get(*id).is_some()),
            super::IN_TABLE
        );
        for (id, loan) in self.taken.iter() {
            invariant!(id.origin != self.own, "a peer never borrows its own job");
            let is_placed =
                if loan.is_running { self.running.contains_key(id) } else { ready.contains(id) };
            invariant!(is_placed, "a stolen job is queued or running");
        }
        invariant!(self.next_number <= self.numbers_end, "a number is reserved before its use");
        invariant!(
            !(self.ready.has_foreground() && self.has_slot(false)),
            "no foreground job waits while a slot is free"
        );
    }
}

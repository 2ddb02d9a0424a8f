//! The thief's side of a grant: accepts stolen jobs and drops those whose lease was lost.
//!
//! Jobs are accepted only in response to an open request.

use protocol_base::fault_injection::Bug;
use protocol_base::{Instant, PeerId};

use super::interface::Output;
use super::message::{LeaseId, LeasedJob, Outcome};
use super::queue::Queue;
use super::steal::GrantId;

impl Queue {
    pub(super) fn receive(
        &mut self,
        now: Instant,
        from: PeerId,
        answer: GrantId,
        jobs: Vec<LeasedJob>,
    ) -> bool {
        let is_answer = self.thief.granted(now, from, answer, jobs.is_empty());
        if !is_answer && !self.bugs.has(Bug::DuplicateGrantAccepted) {
            self.decline(now, &jobs);
            return false;
        }
        self.moves.got(from, &jobs);
        for lent in jobs {
            // The job may still be running here under a lost lease, so it cannot start again yet.
            let id = lent.job.id;
            if id.origin == self.own {
                continue;
            }
            if self.running.contains_key(&id) {
                let lease = LeaseId { job: id, token: lent.token };
                self.taken.end(now, lease, Outcome::Returned);
                continue;
            }
            let job = lent.job.clone();
            if self.taken.accept(now, lent) {
                self.ready.insert(&job);
            }
        }
        true
    }

    /// Returns the jobs of a grant that matches no open request, for example after a restart.
    /// Otherwise they would be stuck until their leases expire. Jobs already held under the same
    /// lease came from a duplicate of this grant and are kept.
    fn decline(&mut self, now: Instant, jobs: &[LeasedJob]) {
        for lent in jobs {
            let id = lent.job.id;
            let is_held = self.taken.get(id).is_some_and(|loan| loan.lent.token == lent.token);
            if id.origin != self.own && !is_held {
                self.taken.end(now, LeaseId { job: id, token: lent.token }, Outcome::Returned);
            }
        }
    }

    /// Drops a stolen job after its origin reports that the lease has ended.
    pub(super) fn lose(&mut self, from: PeerId, lease: LeaseId, out: &mut Vec<Output>) {
        let id = lease.job;
        let is_held = self.taken.get(id).is_some_and(|loan| loan.lent.token == lease.token);
        if id.origin != from || !is_held {
            return;
        }
        if let Some(loan) = self.taken.remove(id) {
            self.ready.remove(&loan.lent.job);
            if loan.is_running {
                out.push(Output::Abandon { lease });
            }
        }
    }
}

//! The granting side of work stealing: hands jobs to other peers and processes their reports.
//!
//! A thief gets the jobs that are reserved for it, or else up to about half of the ready work, from
//! the jobs that suit it. Waiters get equal shares, and a much less loaded peer gets half of the
//! difference. This peer's own jobs leave under a new lease, with one token for the whole grant.
//! Stolen jobs keep their lease, or return to their origin. Running jobs never move.

use protocol_base::fault_injection::Bug;
use protocol_base::invariant::Invariant;
use protocol_base::limits::{
    FRAME_BODY_BYTES_MAX, WORK_GRANT_JOBS_MAX, WORK_HOLDER_BYTES, WORK_LEASE, WORK_LENT_BYTES,
    WORK_MESSAGE_SPARE,
};
use protocol_base::{Instant, PeerId, invariant};

use super::compare::has_more_work;
use super::interface::{Affinity, AffinityFn, Change, Output};
use super::job::{Job, JobId};
use super::message::{Done, LeaseId, LeasedJob, Message};
use super::queue::Queue;
use super::ready::Fraction;
use super::steal::{GrantId, WorkRequestKind};
use super::table::{IN_TABLE, OwnJobState};
use super::waiters::Waiter;

/// Minimum average jobs per waiter. A share costs a grant, a report and a new wait request, so
/// smaller ones are not worthwhile.
pub(super) const SHARE_JOBS_MIN: u64 = 8;

/// Work to divide among waiters.
#[derive(Clone, Copy, Debug)]
pub(super) struct Surplus {
    /// Number of peers that the work is meant for, including this one.
    pub reach: u64,
    /// Number of jobs that may move.
    pub jobs: u64,
    /// Total weight of the jobs that may move.
    pub bytes: u64,
}

/// Returns the total estimated cost of `jobs`, in bytes.
pub(super) fn weight_of(jobs: &[LeasedJob]) -> u64 {
    jobs.iter().map(|lent| lent.job.weight()).fold(0, u64::saturating_add)
}

impl Queue {
    /// Divides `surplus` equally among the next `reach` peers in id order.
    ///
    /// Each waiter, farthest first, gets the shares of all remaining peers from itself onwards, and
    /// distributes them in turn. The reach is reduced until a share averages [`SHARE_JOBS_MIN`]
    /// jobs. Other ready jobs do not count, because they were shared when they arrived.
    pub(super) fn grant_shares_to_waiters(
        &mut self,
        now: Instant,
        surplus: Surplus,
        fit: AffinityFn<'_>,
        out: &mut Vec<Output>,
    ) {
        if self.ready.is_empty() {
            return;
        }
        let enough_for = surplus.jobs / SHARE_JOBS_MIN + 1;
        let mut bytes = surplus.bytes;
        let mut reach = surplus.reach.min(self.thief.count()).min(enough_for);
        let waiters = self.waiters.take(now).into_iter();
        let mut waiters: Vec<(u64, Waiter)> = waiters
            .filter_map(|waiter| Some((self.thief.distance(waiter.peer)?, waiter)))
            .collect();
        waiters.sort_unstable_by_key(|(distance, _)| core::cmp::Reverse(*distance));
        for (distance, waiter) in waiters {
            if distance >= reach {
                self.waiters.put_back(waiter);
                continue;
            }
            let behind = reach - distance;
            let quota = Fraction { numerator: behind, denominator: reach }.of(bytes);
            let part = Fraction { numerator: quota, denominator: self.ready.bytes() };
            let jobs = self.lease_jobs_to_peer(now, waiter.peer, part, fit, out);
            if !jobs.is_empty() {
                bytes = bytes.saturating_sub(weight_of(&jobs));
                let answer = GrantId { ask: waiter.ask, number: waiter.answers };
                self.send_grant_to_peer(waiter.peer, answer, jobs, behind, out);
                self.waiters.put_back_served(now, waiter);
                reach = distance;
            } else {
                self.waiters.put_back(waiter);
            }
        }
    }

    /// Responds to a request with `part` of the ready work. Returns whether any job was granted.
    pub(super) fn grant_jobs_to_thief(
        &mut self,
        now: Instant,
        to: PeerId,
        ask: u64,
        part: Fraction,
        fit: AffinityFn<'_>,
        out: &mut Vec<Output>,
    ) -> bool {
        self.hints.fetched(to);
        let jobs = self.lease_jobs_to_peer(now, to, part, fit, out);
        if jobs.is_empty() {
            return false;
        }
        self.send_grant_to_peer(to, GrantId { ask, number: 0 }, jobs, 1, out);
        if self.ready.reserved_for(to).next().is_some() {
            self.hints.work_for(to);
        }
        true
    }

    /// Sends this peer's load to a random peer, if there is enough work to split.
    pub(super) fn compare(&mut self, now: Instant, out: &mut Vec<Output>) {
        if self.ready.len() > 1
            && let Some(peer) = self.thief.random_peer()
        {
            self.compare_with(now, peer, out);
        }
    }

    fn compare_with(&mut self, now: Instant, peer: PeerId, out: &mut Vec<Output>) {
        let ask = self.thief.ask(now, Some(peer), WorkRequestKind::Compare);
        let message = Message::Compare { ask, bytes: self.ready.bytes() };
        out.push(Output::Send { to: peer, message });
    }

    /// Handles another peer's load. If this peer has much more, it grants half of the difference.
    /// If it has much less, it responds with its own load.
    pub(super) fn on_compare(
        &mut self,
        now: Instant,
        with: PeerId,
        ask: u64,
        their_bytes: u64,
        fit: AffinityFn<'_>,
        out: &mut Vec<Output>,
    ) {
        let own = self.ready.bytes();
        if has_more_work(own, their_bytes) {
            let half = (own - their_bytes) / 2;
            // Moving an average job for a smaller difference would reverse the imbalance, and the
            // job would come back.
            if half >= own / (self.ready.len() as u64).max(1) {
                let part = Fraction { numerator: half, denominator: own };
                self.grant_jobs_to_thief(now, with, ask, part, fit, out);
            }
        } else if has_more_work(their_bytes, own) && self.policy.comparisons > 0 {
            self.compare_with(now, with, out);
        }
    }

    pub(super) fn job(&self, id: JobId) -> Option<&Job> {
        let of_others = || self.taken.get(id).map(|loan| &loan.lent.job);
        if id.origin == self.own { self.table.get(id).map(|entry| &entry.job) } else { of_others() }
    }

    /// Removes about `part` of the ready work and returns the jobs to grant to `to`.
    pub(super) fn lease_jobs_to_peer(
        &mut self,
        now: Instant,
        to: PeerId,
        part: Fraction,
        fit: AffinityFn<'_>,
        out: &mut Vec<Output>,
    ) -> Vec<LeasedJob> {
        let suits = |id: JobId| match self.job(id) {
            // The job is reserved for this peer.
            Some(job) if job.spec.holder == Some(self.own) => Affinity::Not,
            Some(job) => fit(to, &job.spec),
            None => Affinity::Not,
        };
        let mut chosen: Vec<JobId> = self.ready.reserved_for(to).map(|(id, _)| id).collect();
        chosen.truncate(WORK_GRANT_JOBS_MAX);
        if chosen.is_empty() {
            chosen = self.ready.choose(self.policy.share, part, suits);
        }
        let mut token = None;
        let mut lent = Vec::new();
        let mut room = FRAME_BODY_BYTES_MAX as usize - WORK_MESSAGE_SPARE;
        for id in chosen {
            let Some(spec) = self.job(id).map(|job| &job.spec) else { continue };
            let holder_bytes = if spec.holder.is_some() { WORK_HOLDER_BYTES } else { 0 };
            let bytes = WORK_LENT_BYTES + holder_bytes + spec.payload.len();
            let Some(rest) = room.checked_sub(bytes) else { break };
            room = rest;
            if id.origin == self.own {
                let token = *token.get_or_insert_with(|| self.allocate_number(out));
                let Some(entry) = self.table.get(id).invariant(IN_TABLE) else { continue };
                invariant!(entry.state == OwnJobState::Ready, "a job has at most one live lease");
                let job = entry.job.clone();
                self.ready.remove_queued(&job);
                let lease_ms = u32::try_from(WORK_LEASE.as_millis()).unwrap_or(u32::MAX);
                if self.bugs.has(Bug::JobDroppedOnSteal) {
                    self.table.remove(id);
                    out.push(Output::Store(Change::Remove(id)));
                } else {
                    self.table
                        .set(id, OwnJobState::Granted { token, to, until: now.after(WORK_LEASE) });
                }
                lent.push(LeasedJob { job, token, lease_ms });
            } else if id.origin == to {
                // An idle origin takes its own jobs back instead of waiting for a slow thief.
                if let Some(loan) = self.taken.return_to_origin(now, id) {
                    self.ready.remove(&loan.job);
                }
            } else if let Some(loan) = self.taken.release_to_next_thief(now, id) {
                self.ready.remove(&loan.job);
                lent.push(loan);
            }
        }
        lent
    }

    /// Sends leased jobs to `to`. An empty grant says that this peer has no work for it.
    pub(super) fn send_grant_to_peer(
        &mut self,
        to: PeerId,
        answer: GrantId,
        jobs: Vec<LeasedJob>,
        reach: u64,
        out: &mut Vec<Output>,
    ) {
        invariant!(jobs.len() <= WORK_GRANT_JOBS_MAX, "a grant fits in one message");
        let reach = u32::try_from(reach).unwrap_or(u32::MAX);
        self.moves.gave(to, &jobs);
        let GrantId { ask, number } = answer;
        out.push(Output::Send { to, message: Message::Grant { ask, number, jobs, reach } });
    }

    pub(super) fn on_report(
        &mut self,
        now: Instant,
        from: PeerId,
        done: Vec<Done>,
        held: Vec<LeaseId>,
        out: &mut Vec<Output>,
    ) {
        let mut lost = Vec::new();
        for done in done {
            // A report counts only for jobs that originate here.
            if done.lease.job.origin == self.own {
                self.apply_outcome(now, done, out);
            }
        }
        for lease in held {
            let until = now.after(WORK_LEASE);
            let is_lent = |state: &OwnJobState| {
                // Only the current lease of a job can be renewed.
                matches!(state, OwnJobState::Granted { token, .. } if *token == lease.token)
            };
            if self.table.get(lease.job).is_some_and(|entry| is_lent(&entry.state)) {
                self.table
                    .set(lease.job, OwnJobState::Granted { token: lease.token, to: from, until });
            } else {
                lost.push(lease);
            }
        }
        if !lost.is_empty() {
            out.push(Output::Send { to: from, message: Message::Lost { leases: lost } });
        }
    }
}

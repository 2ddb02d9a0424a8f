//! Tracks the jobs stolen from other peers, and reports their outcomes and lease renewals.
//!
//! Nothing here is persistent. After a crash the leases expire, and the origins still have the
//! jobs.

use core::time::Duration;
use std::collections::BTreeMap;

use protocol_base::invariant::Invariant;
use protocol_base::limits::{WORK_LEASE, WORK_REPORT_JOBS_MAX, WORK_STOLEN_MAX};
use protocol_base::{Instant, PeerId, invariant};

use super::job::{JobId, Priority};
use super::message::{Done, LeaseId, LeasedJob, Message, Outcome};

/// How long an outcome waits to be batched with others. A crash during this time repeats the job.
const REPORT_DELAY: Duration = Duration::from_secs(2);
/// The report delay for an urgent job or an origin's last job. It is just long enough to batch jobs
/// that finish together.
const URGENT_REPORT_DELAY: Duration = Duration::from_millis(2);
/// Lease renewal interval, which tolerates three lost reports.
const RENEW_EVERY: Duration = Duration::from_secs(WORK_LEASE.as_secs() / 4);

const HAS_REPORT: &str = "the origin of a stolen job has a pending report";

/// A job leased from another peer.
#[derive(Debug)]
pub(super) struct StolenJob {
    pub lent: LeasedJob,
    pub is_running: bool,
    until: Instant,
}

/// The next report to one origin.
#[derive(Debug, Default)]
struct PendingReport {
    done: Vec<Done>,
    held: usize,
    report_at: Option<Instant>,
}

/// The jobs that this peer holds under other peers' leases.
#[derive(Debug, Default)]
pub(super) struct StolenJobs {
    loans: BTreeMap<JobId, StolenJob>,
    pending: BTreeMap<PeerId, PendingReport>,
}

impl StolenJobs {
    /// Accepts a stolen job. Returns false and gives it back if the table is full or already has
    /// the job.
    pub(super) fn accept(&mut self, now: Instant, lent: LeasedJob) -> bool {
        let id = lent.job.id;
        let lease = LeaseId { job: id, token: lent.token };
        // Returning a repeated lease would end it while its job is still queued here.
        if self.loans.get(&id).is_some_and(|loan| loan.lent.token == lent.token) {
            return false;
        }
        if self.loans.len() >= WORK_STOLEN_MAX || self.loans.contains_key(&id) {
            self.end(now, lease, Outcome::Returned);
            return false;
        }
        let until = now.after(Duration::from_millis(lent.lease_ms.into()).min(WORK_LEASE));
        let report = self.pending.entry(id.origin).or_default();
        report.held += 1;
        // Renew halfway through the remaining lease, or at the regular interval if that is sooner.
        let renew_at = now.after(until.since(now) / 2).min(now.after(RENEW_EVERY));
        report.report_at = Some(report.report_at.map_or(renew_at, |at| at.min(renew_at)));
        self.loans.insert(id, StolenJob { lent, is_running: false, until });
        true
    }

    pub(super) fn get(&self, id: JobId) -> Option<&StolenJob> {
        self.loans.get(&id)
    }

    pub(super) fn start(&mut self, id: JobId) {
        if let Some(loan) = self.loans.get_mut(&id) {
            loan.is_running = true;
        }
    }

    pub(super) fn len(&self) -> usize {
        self.loans.len()
    }

    /// Removes a job without reporting it, because it was passed on or its lease ended.
    pub(super) fn remove(&mut self, id: JobId) -> Option<StolenJob> {
        let loan = self.loans.remove(&id)?;
        if let Some(report) = self.pending.get_mut(&id.origin).invariant(HAS_REPORT) {
            report.held -= 1;
        }
        Some(loan)
    }

    /// Removes a job to pass it to another thief with its remaining lease. Returns `None` if too
    /// little of the lease remains.
    pub(super) fn release_to_next_thief(&mut self, now: Instant, id: JobId) -> Option<LeasedJob> {
        let left = self.loans.get(&id)?.until.since(now);
        if left < RENEW_EVERY {
            return None;
        }
        let loan = self.remove(id)?;
        Some(LeasedJob {
            lease_ms: u32::try_from(left.as_millis()).unwrap_or(u32::MAX),
            ..loan.lent
        })
    }

    /// Removes a job and schedules an immediate report that returns it to its origin.
    pub(super) fn return_to_origin(&mut self, now: Instant, id: JobId) -> Option<LeasedJob> {
        let lent = self.loans.get(&id)?.lent.clone();
        self.end(now, LeaseId { job: id, token: lent.token }, Outcome::Returned);
        if let Some(report) = self.pending.get_mut(&id.origin).invariant(HAS_REPORT) {
            report.report_at = Some(now);
        }
        Some(lent)
    }

    /// Removes a job and queues its outcome for the next report.
    pub(super) fn end(&mut self, now: Instant, lease: LeaseId, outcome: Outcome) {
        let id = lease.job;
        let mut delay = REPORT_DELAY;
        if let Some(loan) = self.loans.get(&id).filter(|loan| loan.lent.token == lease.token) {
            if loan.lent.job.spec.priority == Priority::Urgent {
                delay = URGENT_REPORT_DELAY;
            }
            self.remove(id);
        }
        let report = self.pending.entry(id.origin).or_default();
        report.done.push(Done { lease, outcome });
        if report.held == 0 {
            // No other outcome can join this report, and the origin may be waiting for it to start
            // more jobs.
            delay = URGENT_REPORT_DELAY;
        }
        let report_at =
            if report.done.len() >= WORK_REPORT_JOBS_MAX / 2 { now } else { now.after(delay) };
        report.report_at = Some(report.report_at.map_or(report_at, |at| at.min(report_at)));
    }

    /// Returns the due reports with their recipients, and extends the leases that they renew.
    pub(super) fn reports(&mut self, now: Instant) -> Vec<(PeerId, Message)> {
        let is_due = |report: &PendingReport| report.report_at.is_some_and(|at| at <= now);
        let due = self.pending.iter().filter(|(_, report)| is_due(report));
        let due: Vec<PeerId> = due.map(|(origin, _)| *origin).collect();
        let mut reports = Vec::new();
        for origin in due {
            self.report(now, origin, &mut reports);
        }
        reports
    }

    fn report(&mut self, now: Instant, origin: PeerId, reports: &mut Vec<(PeerId, Message)>) {
        let Some(report) = self.pending.get_mut(&origin).invariant(HAS_REPORT) else { return };
        let held_count = report.held;
        let mut done = core::mem::take(&mut report.done);
        report.report_at = (report.held > 0).then(|| now.after(RENEW_EVERY));
        if report.held == 0 {
            self.pending.remove(&origin);
        }
        let of_origin = JobId { origin, number: 0 }..=JobId { origin, number: u64::MAX };
        let mut held = Vec::new();
        for (id, loan) in self.loans.range_mut(of_origin) {
            loan.until = now.after(WORK_LEASE);
            held.push(LeaseId { job: *id, token: loan.lent.token });
        }
        invariant!(held.len() == held_count, "a report renews every lease held from its origin");
        while !done.is_empty() || !held.is_empty() {
            let rest = done.split_off(done.len().min(WORK_REPORT_JOBS_MAX));
            let done = core::mem::replace(&mut done, rest);
            let room = WORK_REPORT_JOBS_MAX - done.len();
            let rest = held.split_off(held.len().min(room));
            let held = core::mem::replace(&mut held, rest);
            reports.push((origin, Message::Report { done, held }));
        }
    }

    /// Returns when the next report is due.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.pending.values().filter_map(|report| report.report_at).min()
    }
}

#[cfg(test)]
impl StolenJobs {
    pub(super) fn iter(&self) -> impl Iterator<Item = (&JobId, &StolenJob)> {
        self.loans.iter()
    }

    pub(super) fn check_invariants(&self) {
        invariant!(self.loans.len() <= WORK_STOLEN_MAX, "the stolen jobs are bounded");
        invariant!(self.loans.keys().all(|id| self.pending.contains_key(&id.origin)), HAS_REPORT);
        for (origin, report) in &self.pending {
            let held = self.loans.keys().filter(|id| id.origin == *origin).count();
            invariant!(report.held == held, "a pending report counts its origin's leases");
            invariant!(report.report_at.is_some(), "a pending report has a deadline");
        }
    }
}

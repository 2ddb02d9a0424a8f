//! The lifecycle of a peer's own jobs: admission, completion, retries, dead letters and
//! cancellation.
//!
//! Each persistent change is emitted as a change to the job's row. Outcomes count only under the
//! current lease.

use core::time::Duration;

use protocol_base::fault_injection::Bug;
use protocol_base::invariant::Invariant;
use protocol_base::limits::{
    WORK_BUSY_PAUSE, WORK_DEAD_MAX, WORK_JOBS_MAX, WORK_RETRY_PAUSE, WORK_RETRY_PAUSE_MAX,
};
use protocol_base::{Fault, Instant, Kind, PeerId, WallTime};

use super::interface::{Change, Output};
use super::job::{Job, JobId, JobSpec, Priority, Row, RowState, truncate_reason};
use super::message::{Done, LeaseId, Outcome};
use super::queue::Queue;
use super::table::{IN_TABLE, OwnJob, OwnJobState};

impl Queue {
    pub(super) fn enqueue(
        &mut self,
        tag: u64,
        spec: JobSpec,
        created: WallTime,
        out: &mut Vec<Output>,
    ) {
        if let Some(job) = self.table.find_duplicate(&spec).map(|entry| entry.job.id) {
            self.revive(job, out);
            self.raise_priority(job, spec.priority, out);
            out.push(Output::Accepted { tag, job });
            return;
        }
        if let Some(fault) = self.admission_error(&spec) {
            out.push(Output::Refused { tag, fault });
            return;
        }
        let id = JobId { origin: self.own, number: self.allocate_number(out) };
        let job = Job { id, spec, attempts: 0, created };
        out.push(Output::Store(Change::Add(Row { job: job.clone(), state: RowState::Waiting })));
        out.push(Output::Accepted { tag, job: id });
        self.wait(&job);
        self.table.insert(job, OwnJobState::Ready);
    }

    /// Adds a local job to the ready set, reserving it for its holder if that is another live peer.
    pub(super) fn wait(&mut self, job: &Job) {
        match job.spec.holder.filter(|holder| self.is_live_remote(*holder)) {
            Some(holder) => {
                self.ready.insert_reserved(holder, job);
                self.hints.work_for(holder);
            }
            None => {
                self.ready.insert(job);
                self.has_new_jobs = true;
            }
        }
    }

    /// Returns whether `peer` is a live member other than this peer.
    pub(super) fn is_live_remote(&self, peer: PeerId) -> bool {
        peer != self.own && self.thief.knows(peer)
    }

    pub(super) fn admission_error(&self, spec: &JobSpec) -> Option<Fault> {
        if !spec.is_valid() {
            return Some(Fault::new(Kind::Invalid, "a job field exceeds its size limit"));
        }
        // Non-urgent rediscoverable jobs may fill only half of the queue. One stalled peer can
        // cause any number of them, and they must not crowd out other jobs.
        let can_wait = spec.kind.is_found_again() && spec.priority != Priority::Urgent;
        let limit = if can_wait { WORK_JOBS_MAX / 2 } else { WORK_JOBS_MAX };
        let detail =
            || format!("the job queue is full (limit: {limit} jobs of this kind); retry later");
        (self.table.len() >= limit).then(|| Fault {
            kind: Kind::Busy,
            detail: detail(),
            retry_after: Some(WORK_BUSY_PAUSE),
        })
    }

    /// Applies the outcome of a lease. Returns whether the lease was valid.
    pub(super) fn apply_outcome(
        &mut self,
        now: Instant,
        done: Done,
        out: &mut Vec<Output>,
    ) -> bool {
        let id = done.lease.job;
        if !self.is_live(done.lease) {
            return false;
        }
        match done.outcome {
            Outcome::Done => {
                if let Some(entry) = self.table.remove(id).invariant(IN_TABLE) {
                    self.ready.remove(&entry.job);
                    out.push(Output::Store(Change::Remove(id)));
                    out.push(Output::Done { job: id });
                    self.remove_dead_letters(&entry.job.spec, out);
                }
            }
            Outcome::Returned => self.make_ready(id),
            Outcome::Failed { reason } => self.fail(now, id, truncate_reason(reason), out),
            Outcome::Refused { reason } => {
                if let Some(job) = self.table.get_mut_job(id).invariant(IN_TABLE)
                    && job.spec.kind.is_found_again()
                {
                    // Make this the last attempt.
                    job.attempts = job.spec.kind.attempts_max() - 1;
                }
                self.fail(now, id, truncate_reason(reason), out);
            }
        }
        true
    }

    pub(super) fn is_live(&self, lease: LeaseId) -> bool {
        let Some(entry) = self.table.get(lease.job) else { return false };
        match entry.state {
            OwnJobState::Running { token } | OwnJobState::Granted { token, .. } => {
                token == lease.token || self.bugs.has(Bug::JobLeaseUnchecked)
            }
            OwnJobState::Ready | OwnJobState::Pausing { .. } | OwnJobState::Dead { .. } => {
                self.bugs.has(Bug::JobLeaseUnchecked)
            }
        }
    }

    pub(super) fn fail(&mut self, now: Instant, id: JobId, reason: String, out: &mut Vec<Output>) {
        let Some(job) = self.table.get_mut_job(id).invariant(IN_TABLE) else { return };
        job.attempts = job.attempts.saturating_add(1);
        let attempts = job.attempts;
        let job = job.clone();
        self.ready.remove(&job);
        let is_last = attempts >= job.spec.kind.attempts_max();
        if is_last {
            // Keep only the latest dead letter of a rediscoverable job.
            self.remove_dead_letters(&job.spec, out);
        }
        let has_room = self.table.dead() < WORK_DEAD_MAX;
        if is_last && has_room {
            self.table.set(id, OwnJobState::Dead { reason: reason.clone() });
            out.push(Output::Died { job: id, reason });
        } else if is_last && job.spec.kind.is_found_again() {
            self.table.remove(id);
            out.push(Output::Store(Change::Remove(id)));
            out.push(Output::Died { job: id, reason });
        } else {
            let doublings = attempts.saturating_sub(1).min(16);
            let pause = (WORK_RETRY_PAUSE * 2u32.pow(doublings)).min(WORK_RETRY_PAUSE_MAX);
            let millis = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
            // Add up to 50% jitter, so that jobs that failed together do not retry together.
            let jitter = Duration::from_millis(self.prng.below(millis / 2 + 1));
            self.table.set(id, OwnJobState::Pausing { until: now.after(pause + jitter) });
        }
        if let Some(entry) = self.table.get(id) {
            out.push(Output::Store(Change::Update(entry.row())));
        }
    }

    /// Raises a ready job's priority to `priority`, if that is more urgent.
    fn raise_priority(&mut self, id: JobId, priority: Priority, out: &mut Vec<Output>) {
        let is_later = |entry: &&OwnJob| {
            entry.state == OwnJobState::Ready && priority < entry.job.spec.priority
        };
        let Some(before) = self.table.get(id).filter(is_later).map(|entry| entry.job.clone())
        else {
            return;
        };
        self.ready.remove_queued(&before);
        if let Some(job) = self.table.get_mut_job(id).invariant(IN_TABLE) {
            job.spec.priority = priority;
        }
        if let Some(entry) = self.table.get(id).invariant(IN_TABLE) {
            let job = entry.job.clone();
            let row = entry.row();
            self.wait(&job);
            out.push(Output::Store(Change::Update(row)));
        }
    }

    /// Removes the dead letters that a newer rediscoverable job with the same subject supersedes.
    fn remove_dead_letters(&mut self, spec: &JobSpec, out: &mut Vec<Output>) {
        if !spec.kind.is_found_again() {
            return;
        }
        for id in self.table.dead_letters(spec.kind, spec.subject) {
            self.table.remove(id);
            out.push(Output::Store(Change::Remove(id)));
        }
    }

    /// Ends a job's backoff or lease.
    pub(super) fn make_ready(&mut self, id: JobId) {
        let Some(entry) = self.table.get(id).invariant(IN_TABLE) else { return };
        match entry.state {
            OwnJobState::Pausing { .. }
            | OwnJobState::Running { .. }
            | OwnJobState::Granted { .. } => {
                let job = entry.job.clone();
                self.wait(&job);
                self.table.set(id, OwnJobState::Ready);
            }
            OwnJobState::Ready | OwnJobState::Dead { .. } => {}
        }
    }

    pub(super) fn cancel(&mut self, id: JobId, out: &mut Vec<Output>) {
        if let Some(entry) = self.table.remove(id) {
            self.ready.remove(&entry.job);
            out.push(Output::Store(Change::Remove(id)));
            if let OwnJobState::Running { token } = entry.state {
                out.push(Output::Abandon { lease: LeaseId { job: id, token } });
            }
        }
    }

    pub(super) fn revive(&mut self, id: JobId, out: &mut Vec<Output>) {
        let is_dead = |state: &OwnJobState| matches!(state, OwnJobState::Dead { .. });
        if !self.table.get(id).is_some_and(|entry| is_dead(&entry.state)) {
            return;
        }
        if let Some(job) = self.table.get_mut_job(id).invariant(IN_TABLE) {
            job.attempts = 0;
        }
        self.table.set(id, OwnJobState::Ready);
        if let Some(entry) = self.table.get(id).invariant(IN_TABLE) {
            let job = entry.job.clone();
            let row = entry.row();
            self.wait(&job);
            out.push(Output::Store(Change::Update(row)));
        }
    }
}

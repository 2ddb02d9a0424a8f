//! The table of a peer's own jobs, with their states and deadlines.
//!
//! It keeps its indexes consistent with the states. [`super::Queue`] makes the decisions.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::invariant::Invariant;
use protocol_base::{Instant, PeerId, invariant};

use super::job::{Job, JobId, JobKind, JobSpec, Row, RowState, Subject};

pub(super) const IN_TABLE: &str = "an own job stays in the table until it ends";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum OwnJobState {
    /// Waiting to be started or granted.
    Ready,
    /// Backing off after a failed attempt.
    Pausing { until: Instant },
    /// Running on this peer. The lease lasts until the job finishes or the process exits.
    Running { token: u64 },
    /// Leased to another peer.
    Granted { token: u64, to: PeerId, until: Instant },
    /// Failed permanently.
    Dead { reason: String },
}

#[derive(Debug)]
pub(super) struct OwnJob {
    pub job: Job,
    pub state: OwnJobState,
}

impl OwnJob {
    pub(super) fn row(&self) -> Row {
        let state = match &self.state {
            OwnJobState::Dead { reason } => RowState::Dead { reason: reason.clone() },
            OwnJobState::Ready
            | OwnJobState::Pausing { .. }
            | OwnJobState::Running { .. }
            | OwnJobState::Granted { .. } => RowState::Waiting,
        };
        Row { job: self.job.clone(), state }
    }
}

/// The jobs that originate at this peer.
#[derive(Debug, Default)]
pub(super) struct JobTable {
    entries: BTreeMap<JobId, OwnJob>,
    /// When backoffs and leases expire.
    deadlines: BTreeSet<(Instant, JobId)>,
    /// Index by kind and subject, for deduplication.
    subjects: BTreeSet<(JobKind, Subject, JobId)>,
    dead: usize,
}

impl JobTable {
    pub(super) fn insert(&mut self, job: Job, state: OwnJobState) {
        self.track_state(job.id, &state);
        self.subjects.insert((job.spec.kind, job.spec.subject, job.id));
        let before = self.entries.insert(job.id, OwnJob { job, state });
        assert!(before.is_none(), "job numbers must be unique");
    }

    /// Sets the state of a job that is in the table.
    pub(super) fn set(&mut self, id: JobId, state: OwnJobState) {
        let Some(entry) = self.entries.get_mut(&id).invariant(IN_TABLE) else { return };
        let before = core::mem::replace(&mut entry.state, state.clone());
        self.untrack_state(id, &before);
        self.track_state(id, &state);
    }

    pub(super) fn remove(&mut self, id: JobId) -> Option<OwnJob> {
        let entry = self.entries.remove(&id)?;
        self.untrack_state(id, &entry.state);
        self.subjects.remove(&(entry.job.spec.kind, entry.job.spec.subject, id));
        Some(entry)
    }

    /// Returns the jobs with this kind and subject. Cost: O(log jobs), plus O(1) per result.
    pub(super) fn with_subject(
        &self,
        kind: JobKind,
        subject: Subject,
    ) -> impl Iterator<Item = &OwnJob> + use<'_> {
        let id = |byte, number| JobId { origin: PeerId::from_public_key([byte; 32]), number };
        let first = (kind, subject, id(0, 0));
        let last = (kind, subject, id(u8::MAX, u64::MAX));
        let ids = self.subjects.range(first..=last);
        ids.filter_map(|(_, _, id)| self.entries.get(id).invariant(IN_TABLE))
    }

    /// Returns the job that `spec` duplicates, if any. Dead letters match only if the kind is
    /// rediscoverable.
    pub(super) fn find_duplicate(&self, spec: &JobSpec) -> Option<&OwnJob> {
        let may_be_dead = spec.kind.is_found_again();
        let counts =
            |entry: &&OwnJob| may_be_dead || !matches!(entry.state, OwnJobState::Dead { .. });
        let mut with_subject = self.with_subject(spec.kind, spec.subject).filter(counts);
        with_subject.find(|entry| entry.job.spec.payload == spec.payload)
    }

    /// Returns the dead letters with this kind and subject.
    pub(super) fn dead_letters(&self, kind: JobKind, subject: Subject) -> Vec<JobId> {
        let dead = self.with_subject(kind, subject);
        let dead = dead.filter(|entry| matches!(entry.state, OwnJobState::Dead { .. }));
        dead.map(|entry| entry.job.id).collect()
    }

    fn track_state(&mut self, id: JobId, state: &OwnJobState) {
        match state {
            OwnJobState::Pausing { until } | OwnJobState::Granted { until, .. } => {
                self.deadlines.insert((*until, id));
            }
            OwnJobState::Dead { .. } => self.dead += 1,
            OwnJobState::Ready | OwnJobState::Running { .. } => {}
        }
    }

    fn untrack_state(&mut self, id: JobId, state: &OwnJobState) {
        match state {
            OwnJobState::Pausing { until } | OwnJobState::Granted { until, .. } => {
                let had_deadline = self.deadlines.remove(&(*until, id));
                invariant!(had_deadline, "every backoff and lease has a deadline");
            }
            OwnJobState::Dead { .. } => self.dead -= 1,
            OwnJobState::Ready | OwnJobState::Running { .. } => {}
        }
    }

    pub(super) fn get(&self, id: JobId) -> Option<&OwnJob> {
        self.entries.get(&id)
    }

    pub(super) fn get_mut_job(&mut self, id: JobId) -> Option<&mut Job> {
        self.entries.get_mut(&id).map(|entry| &mut entry.job)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &OwnJob> {
        self.entries.values()
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) const fn dead(&self) -> usize {
        self.dead
    }

    /// Returns the jobs whose backoff or lease has expired.
    pub(super) fn due(&self, now: Instant) -> Vec<JobId> {
        let due = self.deadlines.iter().take_while(|(at, _)| *at <= now);
        due.map(|(_, id)| *id).collect()
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// Returns the jobs leased to `peer`. Cost: O(jobs).
    pub(super) fn lent_to(&self, peer: PeerId) -> Vec<JobId> {
        let is_lent = |entry: &&OwnJob| matches!(&entry.state, OwnJobState::Granted { to, .. } if *to == peer);
        self.iter().filter(is_lent).map(|entry| entry.job.id).collect()
    }
}

#[cfg(test)]
impl JobTable {
    pub(super) fn check_invariants(&self) {
        let mut rebuilt = Self::default();
        self.iter().for_each(|entry| rebuilt.insert(entry.job.clone(), entry.state.clone()));
        invariant!(self.deadlines == rebuilt.deadlines, "the deadlines match the job states");
        invariant!(self.subjects == rebuilt.subjects, "the subject index matches the jobs");
        invariant!(self.dead == rebuilt.dead, "the dead letter count matches the job states");
    }
}

//! Queue statistics for status reports: depth, age, throughput and steals per peer.
//!
//! Scheduling does not depend on them.

use std::collections::BTreeMap;

use protocol_base::limits::CLUSTER_PEERS_MAX;
use protocol_base::{PeerId, WallTime};

use super::job::{Job, JobId, JobKind};
use super::message::LeasedJob;
use super::queue::Queue;
use super::table::OwnJobState;

/// A count of jobs and their bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub jobs: u64,
    pub bytes: u64,
}

/// A job that failed permanently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    pub job: Job,
    /// Why the job's last attempt failed.
    pub reason: String,
}

/// A snapshot of a queue's statistics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Own jobs waiting to start.
    pub ready: usize,
    /// Own jobs backing off after a failure.
    pub pausing: usize,
    /// Own jobs running here.
    pub running: usize,
    /// Own jobs leased to other peers.
    pub granted: usize,
    /// Own jobs that failed permanently.
    pub dead: usize,
    /// Jobs stolen from other peers and held here.
    pub taken: usize,
    /// Own jobs by kind, excluding dead letters.
    pub by_kind: BTreeMap<JobKind, usize>,
    /// Bytes of own jobs, excluding dead letters.
    pub bytes: u64,
    /// Creation time of the oldest own job, excluding dead letters.
    pub oldest: Option<WallTime>,
    /// Throughput of one slot; 0 if unknown.
    pub bytes_per_s: u64,
    /// Jobs of any origin granted to each peer since startup.
    pub given: BTreeMap<PeerId, Tally>,
    /// Jobs received from each peer since startup.
    pub got: BTreeMap<PeerId, Tally>,
}

/// Jobs granted to and received from each peer.
#[derive(Debug, Default)]
pub(super) struct StealStats {
    given: BTreeMap<PeerId, Tally>,
    got: BTreeMap<PeerId, Tally>,
}

impl StealStats {
    pub(super) fn gave(&mut self, to: PeerId, jobs: &[LeasedJob]) {
        count(&mut self.given, to, jobs);
    }

    pub(super) fn got(&mut self, from: PeerId, jobs: &[LeasedJob]) {
        count(&mut self.got, from, jobs);
    }
}

fn count(tallies: &mut BTreeMap<PeerId, Tally>, peer: PeerId, jobs: &[LeasedJob]) {
    if jobs.is_empty() {
        return;
    }
    if tallies.len() >= CLUSTER_PEERS_MAX && !tallies.contains_key(&peer) {
        // Bound the map by the maximum cluster size. Only removed members can overflow it.
        tallies.pop_first();
    }
    let tally = tallies.entry(peer).or_default();
    tally.jobs += jobs.len() as u64;
    let bytes = jobs.iter().map(|lent| lent.job.spec.bytes);
    tally.bytes = bytes.fold(tally.bytes, u64::saturating_add);
}

impl Summary {
    /// Adds the jobs of another queue of the same peer, except to the counts by kind.
    pub fn add_queue(&mut self, other: &Self) {
        self.ready += other.ready;
        self.running += other.running;
        self.granted += other.granted;
        self.taken += other.taken;
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.oldest = self.oldest.into_iter().chain(other.oldest).min();
        for (totals, more) in [(&mut self.given, &other.given), (&mut self.got, &other.got)] {
            for (peer, tally) in more {
                let total = totals.entry(*peer).or_default();
                total.jobs += tally.jobs;
                total.bytes = total.bytes.saturating_add(tally.bytes);
            }
        }
    }
}

impl Queue {
    /// Returns the number of own jobs, excluding dead letters. Cost: O(1).
    #[must_use]
    pub fn depth(&self) -> usize {
        self.table.len() - self.table.dead()
    }

    /// Returns the queue's statistics. Cost: O(jobs).
    #[must_use]
    pub fn summary(&self) -> Summary {
        let mut summary = Summary {
            taken: self.taken.len(),
            bytes_per_s: self.meter.bytes_per_s(1),
            given: self.moves.given.clone(),
            got: self.moves.got.clone(),
            ..Summary::default()
        };
        for entry in self.table.iter() {
            match entry.state {
                OwnJobState::Ready => summary.ready += 1,
                OwnJobState::Pausing { .. } => summary.pausing += 1,
                OwnJobState::Running { .. } => summary.running += 1,
                OwnJobState::Granted { .. } => summary.granted += 1,
                OwnJobState::Dead { .. } => {
                    summary.dead += 1;
                    continue;
                }
            }
            *summary.by_kind.entry(entry.job.spec.kind).or_default() += 1;
            summary.bytes = summary.bytes.saturating_add(entry.job.spec.bytes);
            let created = entry.job.created;
            summary.oldest = Some(summary.oldest.map_or(created, |oldest| oldest.min(created)));
        }
        summary
    }

    /// Returns whether one of this peer's jobs has failed permanently.
    #[must_use]
    pub fn is_dead_letter(&self, job: JobId) -> bool {
        self.table.get(job).is_some_and(|entry| matches!(entry.state, OwnJobState::Dead { .. }))
    }

    /// Returns the dead letters in id order. Cost: O(jobs).
    pub fn dead_letters(&self) -> impl Iterator<Item = DeadLetter> + '_ {
        self.table.iter().filter_map(|entry| match &entry.state {
            OwnJobState::Dead { reason } => {
                Some(DeadLetter { job: entry.job.clone(), reason: reason.clone() })
            }
            OwnJobState::Ready
            | OwnJobState::Pausing { .. }
            | OwnJobState::Running { .. }
            | OwnJobState::Granted { .. } => None,
        })
    }
}

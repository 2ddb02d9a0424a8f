//! Encodes a repair as a work queue job, and decides which peers may run it.

use protocol_base::placement::Partition;
use protocol_base::{Cid, OwnerId, PeerId};

use super::desired::ReplicaAssignment;
use super::findings::Repair;
use crate::work::{Affinity, BlockCopy, JobKind, JobSpec, Priority, Subject};

/// The arguments of a job that copies a block to a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restore {
    /// The owner of the reference to add. [`OwnerId::REPAIR`] rewrites a corrupt block and keeps
    /// its existing references.
    pub owner: OwnerId,
    /// The peer that receives the block.
    pub target: PeerId,
    /// Peers that have the block, best first.
    pub sources: Vec<PeerId>,
}

impl From<&Repair> for Restore {
    fn from(repair: &Repair) -> Self {
        let Repair { row, sources, target, .. } = repair;
        Self { owner: row.owner, target: *target, sources: sources.clone() }
    }
}

impl Restore {
    /// Returns the job for a block that has `copies` replicas; fewer is more urgent. Only the first
    /// few sources are kept. Each was seen to have the block, so one is almost always enough.
    #[must_use]
    pub fn job(&self, kind: JobKind, cid: Cid, bytes_len: u32, copies: u8) -> JobSpec {
        let payload = JobSpec::payload(self.owner, self.target, &self.sources);
        let priority = match copies {
            0 | 1 => Priority::Urgent,
            2 => Priority::Normal,
            _ => Priority::Idle,
        };
        let subject = Subject::Block(cid);
        JobSpec { kind, priority, subject, holder: None, bytes: bytes_len.into(), payload }
    }

    /// Decodes a job built by [`Self::job`]. Returns `None` for any other job.
    #[must_use]
    pub fn of(spec: &JobSpec) -> Option<(Cid, Self)> {
        if !matches!(spec.kind, JobKind::Repair | JobKind::Rebalance | JobKind::Scrub) {
            return None;
        }
        let BlockCopy { cid, owner, target, sources } = spec.moved()?;
        Some((cid, Self { owner, target, sources }))
    }

    /// Returns whether another peer coordinates a repair that failed permanently at `own`, for
    /// example after an upload. The coordinator keeps its own dead letter while the replica is
    /// missing, whereas `own` would never learn that it was restored.
    #[must_use]
    pub fn is_left_to_another(spec: &JobSpec, desired: &ReplicaAssignment, own: PeerId) -> bool {
        let of = Self::of(spec).filter(|_| spec.kind == JobKind::Repair);
        let steward = of.and_then(|(cid, _)| desired.steward(Partition::of(&cid)));
        steward.is_some_and(|steward| steward != own)
    }

    /// Returns whether `peer` should run the job. A source or the target moves the bytes once; any
    /// other peer would move them twice.
    #[must_use]
    pub fn suits(&self, peer: PeerId) -> Affinity {
        let takes_part = self.target == peer || self.sources.contains(&peer);
        if takes_part { Affinity::Well } else { Affinity::Not }
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::limits::REPLICAS_MAX;
    use protocol_base::placement::Partition;
    use protocol_base::{Cid, Codec, OwnerId, PeerId};

    use super::Restore;
    use crate::repair::testing::{desired, placement};
    use crate::work::{Affinity, JobKind, JobSpec, Priority, SOURCES_MAX, Subject};

    fn peer(byte: u8) -> PeerId {
        PeerId::from_public_key([byte; 32])
    }

    fn restore(sources: u8) -> Restore {
        let sources = (10..10 + sources).map(peer).collect();
        Restore { owner: OwnerId::from_bytes([3; 16]), target: peer(1), sources }
    }

    #[test]
    fn job_round_trips_target_and_sources() {
        let cid = Cid::of(Codec::Raw, b"block");
        for kind in [JobKind::Repair, JobKind::Rebalance, JobKind::Scrub] {
            for sources in 0..=REPLICAS_MAX {
                let restore = restore(sources);
                let job = restore.job(kind, cid, 5, 2);
                assert!(job.is_valid() && job.holder.is_none() && job.bytes == 5);
                assert_eq!(job.target(), Some(restore.target));
                let (of, mut read) = Restore::of(&job).unwrap();
                assert_eq!(of, cid);
                read.sources.extend(restore.sources.iter().skip(SOURCES_MAX));
                assert_eq!(read, restore, "the first sources are kept in order");
            }
        }
    }

    #[test]
    fn rejects_other_and_malformed_jobs() {
        let job = restore(2).job(JobKind::Repair, Cid::of(Codec::Raw, b"block"), 5, 2);
        let with = |payload: &[u8]| JobSpec { payload: payload.to_vec(), ..job.clone() };
        let short = with(&job.payload[..job.payload.len() - 1]);
        let long = with(&[&job.payload[..], &[0]].concat());
        let bare = with(&job.payload[..16]);
        let of_all = JobSpec { subject: Subject::Everything, ..job.clone() };
        let other = JobSpec { kind: JobKind::Replicate, ..job.clone() };
        for job in [short, long, bare, of_all, other] {
            assert_eq!(Restore::of(&job), None, "{job:?}");
        }
    }

    #[test]
    fn fewer_replicas_raise_the_priority() {
        let cid = Cid::of(Codec::Raw, b"block");
        let urgency = |copies| restore(1).job(JobKind::Repair, cid, 5, copies).priority;
        assert_eq!([0, 1].map(urgency), [Priority::Urgent; 2]);
        assert_eq!(urgency(2), Priority::Normal);
        assert_eq!([3, 7].map(urgency), [Priority::Idle; 2]);
    }

    #[test]
    fn failed_repair_is_left_to_the_coordinator() {
        let desired = desired(&placement(5, 3), &[]);
        let cid = Cid::of(Codec::Raw, b"block");
        let steward = desired.steward(Partition::of(&cid)).unwrap();
        let job = |kind| restore(2).job(kind, cid, 5, 2);
        let left = |kind, own| Restore::is_left_to_another(&job(kind), &desired, own);
        assert!(!left(JobKind::Repair, steward));
        assert!(left(JobKind::Repair, peer(99)));
        assert!(!left(JobKind::Rebalance, peer(99)), "a rebalance job stays with its origin");
    }

    #[test]
    fn only_sources_and_the_target_run_the_job() {
        let restore = restore(2);
        assert_eq!([1, 10, 11].map(|byte| restore.suits(peer(byte))), [Affinity::Well; 3]);
        assert_eq!(restore.suits(peer(2)), Affinity::Not);
    }
}

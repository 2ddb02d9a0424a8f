//! The job that tells one peer to run a garbage collection sweep now.
//!
//! Peers also collect on their own. This module only encodes the job.

use protocol_base::PeerId;

use super::{Affinity, JobKind, JobSpec, Priority, Subject};

/// A garbage collection job for the given peer's blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Collect(pub PeerId);

impl Collect {
    /// Returns the job, reserved for the peer that holds the blocks.
    #[must_use]
    pub fn job(self) -> JobSpec {
        JobSpec {
            kind: JobKind::Collect,
            priority: Priority::Normal,
            subject: Subject::Everything,
            holder: Some(self.0),
            bytes: 0,
            payload: self.0.public_key().to_vec(),
        }
    }

    /// Decodes a job built by [`Self::job`]. Returns `None` for any other job.
    #[must_use]
    pub fn of(spec: &JobSpec) -> Option<Self> {
        let (JobKind::Collect, Subject::Everything) = (spec.kind, spec.subject) else {
            return None;
        };
        let peer = <[u8; 32]>::try_from(spec.payload.as_slice()).ok()?;
        Some(Self(PeerId::from_public_key(peer)))
    }

    /// Returns whether `peer` can run the job.
    #[must_use]
    pub fn suits(self, peer: PeerId) -> Affinity {
        if self.0 == peer { Affinity::Well } else { Affinity::Not }
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::PeerId;

    use super::Collect;
    use crate::work::{Affinity, JobKind, JobSpec};

    #[test]
    fn job_round_trips_and_suits_only_its_peer() {
        let [one, other] = [1, 2].map(|byte| PeerId::from_public_key([byte; 32]));
        let job = Collect(one).job();
        assert!(job.is_valid() && job.holder == Some(one));
        assert_eq!(Collect::of(&job), Some(Collect(one)));
        assert_eq!(
            [one, other].map(|peer| Collect(one).suits(peer)),
            [Affinity::Well, Affinity::Not]
        );
        let short = JobSpec { payload: vec![1; 31], ..job.clone() };
        let repair = JobSpec { kind: JobKind::Repair, ..job };
        assert!([short, repair].iter().all(|job| Collect::of(job).is_none()));
    }
}

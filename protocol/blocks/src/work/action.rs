//! Decodes a job into the action that its executor takes.

use protocol_base::Cid;

use super::{Collect, ExtractJob, ImportJob, JobSpec};
use crate::repair::Restore;
use crate::transfer::ForwardJob;

/// What a job does. [`JobKind`](super::JobKind) is frozen and only selects how a job is scheduled,
/// so a new sort of job is a variant here, with a payload that no other variant accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobAction {
    /// Sends a newly uploaded block to another of its holders.
    Forward(Cid, ForwardJob),
    /// Writes a missing or corrupt replica or fragment.
    Restore(Cid, Restore),
    /// Deletes one peer's unreferenced blocks.
    Collect(Collect),
    /// Extracts the text of a file.
    Extract(ExtractJob),
    /// Imports a file of a followed folder.
    Import(ImportJob),
}

impl JobAction {
    /// Returns `None` for a job that this version does not know.
    #[must_use]
    pub fn of(spec: &JobSpec) -> Option<Self> {
        let forward = ForwardJob::of(spec).map(|(cid, job)| Self::Forward(cid, job));
        forward
            .or_else(|| Restore::of(spec).map(|(cid, job)| Self::Restore(cid, job)))
            .or_else(|| Collect::of(spec).map(Self::Collect))
            .or_else(|| ExtractJob::of(spec).map(Self::Extract))
            .or_else(|| ImportJob::of(spec).map(Self::Import))
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::{Cid, Codec, PeerId};

    use super::{Collect, JobAction, JobSpec};
    use crate::work::{JobKind, Subject};

    #[test]
    fn a_short_payload_on_a_block_is_free_for_new_actions() {
        let collect = Collect(PeerId::from_public_key([1; 32]));
        assert_eq!(JobAction::of(&collect.job()), Some(JobAction::Collect(collect)));
        let subject = Subject::Block(Cid::of(Codec::Raw, b"document"));
        for kind in JobKind::ALL {
            for length in 0..48 {
                let spec = JobSpec { kind, subject, payload: vec![1; length], ..collect.job() };
                assert!(spec.is_valid());
                assert_eq!(JobAction::of(&spec), None, "{kind:?} with {length} bytes");
            }
        }
    }
}

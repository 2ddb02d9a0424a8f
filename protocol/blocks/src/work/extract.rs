//! The job that extracts the text of a file. This module only encodes the job.

use protocol_base::Cid;
use protocol_base::limits::JOB_MOVES_BYTES_MAX;

use super::{JobKind, JobSpec, Priority, Subject};

/// The first byte of the payload.
const TAG: u8 = b't';

/// A text extraction job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExtractJob {
    pub root: Cid,
    /// The file's size in bytes.
    pub size: u64,
    /// The bit set of the optional programs that the executing peer must have.
    pub tools: u8,
}

impl ExtractJob {
    /// Returns the job, which is scheduled like a scrub.
    #[must_use]
    pub fn job(self, priority: Priority) -> JobSpec {
        JobSpec {
            kind: JobKind::Scrub,
            priority,
            subject: Subject::Block(self.root),
            holder: None,
            bytes: self.size.min(JOB_MOVES_BYTES_MAX),
            payload: vec![TAG, self.tools],
        }
    }

    /// Decodes a job built by [`Self::job`]. Returns `None` for any other job.
    #[must_use]
    pub fn of(spec: &JobSpec) -> Option<Self> {
        let Subject::Block(root) = spec.subject else { return None };
        let &[TAG, tools] = spec.payload.as_slice() else { return None };
        (spec.kind == JobKind::Scrub).then_some(Self { root, size: spec.bytes, tools })
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::{Cid, Codec};

    use super::ExtractJob;
    use crate::work::{JobAction, Priority};

    #[test]
    fn job_round_trips_and_keeps_its_payload() {
        let extract = ExtractJob { root: Cid::of(Codec::Raw, b"document"), size: 8, tools: 2 };
        let job = extract.job(Priority::Idle);
        assert_eq!(job.payload, b"t\x02");
        assert_eq!(JobAction::of(&job), Some(JobAction::Extract(extract)));
        assert!(ExtractJob { size: u64::MAX, ..extract }.job(Priority::Idle).is_valid());
    }
}

//! The job that imports one file of a followed folder. This module only encodes the job.

use protocol_base::Cid;
use protocol_base::limits::JOB_MOVES_BYTES_MAX;

use super::{JobKind, JobSpec, Priority, Subject};

/// The first byte of the payload.
const TAG: u8 = b'i';

/// An import job. An object's name does not fit in a payload, so the executing peer asks the job's
/// origin for the details.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ImportJob {
    /// Identifies the details.
    pub id: u64,
}

impl ImportJob {
    /// Returns the job, which is scheduled like a scrub.
    #[must_use]
    pub fn job(self, root: Cid, size: u64) -> JobSpec {
        JobSpec {
            kind: JobKind::Scrub,
            priority: Priority::Normal,
            subject: Subject::Block(root),
            holder: None,
            bytes: size.min(JOB_MOVES_BYTES_MAX),
            payload: [&[TAG], &self.id.to_be_bytes()[..]].concat(),
        }
    }

    /// Decodes a job built by [`Self::job`]. Returns `None` for any other job.
    #[must_use]
    pub fn of(spec: &JobSpec) -> Option<Self> {
        let id = u64::from_be_bytes(spec.payload.strip_prefix(&[TAG])?.try_into().ok()?);
        (spec.kind == JobKind::Scrub).then_some(Self { id })
    }
}

//! Work-stealing messages and their versioned, size-limited encoding.
//!
//! Any message may be lost, duplicated or delayed. Lease expiry and search backoff recover from
//! losses. Request ids and fencing tokens make duplicates harmless.

use core::time::Duration;

use bytes::Bytes;
use protocol_base::PeerId;
use protocol_base::format::FormatError;
use protocol_base::format::{decode, encode};
use protocol_base::limits::{
    FRAME_BODY_BYTES_MAX, WORK_GRANT_JOBS_MAX, WORK_LEASE, WORK_REASON_BYTES_MAX,
    WORK_REPORT_JOBS_MAX, WORK_SEEK_PEERS_MAX, WORK_WAITER_GRANTS_MAX,
};
use serde::{Deserialize, Serialize};

use super::job::{Job, JobId};
use super::load::Load;

/// Identifies a lease by its job and fencing token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LeaseId {
    pub job: JobId,
    pub token: u64,
}

/// A job together with the lease under which another peer may run it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeasedJob {
    pub job: Job,
    /// The lease's fencing token, higher than the token of every earlier lease of this job.
    pub token: u64,
    /// Time until the lease expires unless renewed; at most [`WORK_LEASE`].
    pub lease_ms: u32,
}

/// The result of a leased job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The job took effect.
    Done,
    /// The attempt failed and may be retried.
    Failed { reason: String },
    /// The job was given back without an attempt.
    Returned,
    /// The attempt failed and an early retry would too. A rediscoverable job fails permanently at
    /// once.
    Refused { reason: String },
}

/// The outcome of one lease, as a thief reports it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Done {
    pub lease: LeaseId,
    pub outcome: Outcome,
}

/// A work-stealing message between two peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Announces the sender's backlog, in response to [`Message::Wait`] or as an unsolicited hint.
    Load {
        /// The id of the request, or 0 for a hint.
        ask: u64,
        load: Load,
    },
    /// An idle peer requests half of the receiver's ready work.
    Steal {
        /// Request id, which the sender never reuses.
        ask: u64,
    },
    /// A peer that has been idle for a while requests a share of future work. The receiver sends a
    /// [`Message::Grant`] if work arrives within [`WORK_WAIT`](protocol_base::limits::WORK_WAIT).
    Wait {
        /// Request id.
        ask: u64,
    },
    /// Leases jobs, possibly none, to a peer that requested work.
    Grant {
        /// The id of the request.
        ask: u64,
        /// Sequence number among the grants for this request, from 0; below [`WORK_WAITER_GRANTS_MAX`].
        number: u32,
        /// The leased jobs; at most [`WORK_GRANT_JOBS_MAX`].
        jobs: Vec<LeasedJob>,
        /// Number of peers that the jobs are meant for, starting at the receiver in id order. The
        /// receiver shares them with its waiters in that range.
        reach: u32,
    },
    /// A thief reports outcomes to the jobs' origin and renews the leases that it still holds.
    Report {
        /// Finished leases. At most [`WORK_REPORT_JOBS_MAX`] together with `held`.
        done: Vec<Done>,
        /// Leases to renew.
        held: Vec<LeaseId>,
    },
    /// Tells a thief that leases it tried to renew have ended.
    Lost { leases: Vec<LeaseId> },
    /// An idle peer's search for work, as a random walk. A peer with work sends half of it to the
    /// thief in a [`Message::Grant`]. A peer without work forwards the request, or drops it on the
    /// last hop.
    Seek {
        /// Request id.
        ask: u64,
        /// The peer that started the search.
        thief: PeerId,
        /// Remaining hops; below [`WORK_SEEK_PEERS_MAX`].
        more: u8,
    },
    /// A busy peer sends its load to even out two queues. A receiver with 50% more work responds
    /// with a [`Message::Grant`], and one with a third less responds with its own `Compare`.
    /// Otherwise there is no response.
    Compare {
        /// Request id.
        ask: u64,
        /// Total weight of the sender's ready jobs.
        bytes: u64,
    },
}

impl Message {
    /// Encodes the message.
    ///
    /// # Errors
    /// [`FormatError::TooLong`] if it exceeds the size limit.
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        encode("work message", self, FRAME_BODY_BYTES_MAX as usize)
    }

    /// Decodes a message, using memory proportional to the length of `bytes`.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        let what = "work message";
        let message: Self = decode(what, bytes, FRAME_BODY_BYTES_MAX as usize)?;
        if message.is_valid() {
            return Ok(message);
        }
        Err(FormatError::Malformed { what, detail: "a field exceeds its size limit".to_owned() })
    }

    /// Returns whether all fields are within their limits.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        let lease_max = Duration::from_millis;
        match self {
            Self::Load { .. } | Self::Steal { .. } | Self::Wait { .. } | Self::Compare { .. } => {
                true
            }
            Self::Grant { jobs, number, .. } => {
                let is_valid = |lent: &LeasedJob| {
                    lent.job.is_valid() && lease_max(lent.lease_ms.into()) <= WORK_LEASE
                };
                *number < WORK_WAITER_GRANTS_MAX
                    && jobs.len() <= WORK_GRANT_JOBS_MAX
                    && jobs.iter().all(is_valid)
            }
            Self::Report { done, held } => {
                let is_valid = |done: &Done| match &done.outcome {
                    Outcome::Failed { reason } | Outcome::Refused { reason } => {
                        reason.len() <= WORK_REASON_BYTES_MAX
                    }
                    Outcome::Done | Outcome::Returned => true,
                };
                done.len() + held.len() <= WORK_REPORT_JOBS_MAX && done.iter().all(is_valid)
            }
            Self::Lost { leases } => leases.len() <= WORK_REPORT_JOBS_MAX,
            Self::Seek { more, .. } => *more < WORK_SEEK_PEERS_MAX,
        }
    }
}

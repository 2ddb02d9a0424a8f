//! Job definitions and their stored form.
//!
//! The queue does not know how to run a job. It treats the payload as opaque, except for reading
//! the target of a block copy.

use bytes::Bytes;
use protocol_base::format::FormatError;
use protocol_base::format::{decode, encode};
use protocol_base::limits::{
    JOB_MOVES_BYTES_MAX, JOB_PAYLOAD_BYTES_MAX, JOB_ROW_BYTES_MAX, PARTITIONS,
    REPAIR_SMALL_BLOCK_BYTES, WORK_ATTEMPTS_FOUND_MAX, WORK_ATTEMPTS_MAX, WORK_REASON_BYTES_MAX,
};
use protocol_base::placement::Partition;
use protocol_base::{Cid, OwnerId, PeerId, WallTime};
use serde::{Deserialize, Serialize};

/// Size of a peer id in a payload.
const PEER_BYTES: usize = 32;
/// Size of an owner id in a payload.
const OWNER_BYTES: usize = 16;

/// Source peers that fit in a payload.
pub(crate) const SOURCES_MAX: usize =
    (JOB_PAYLOAD_BYTES_MAX - OWNER_BYTES - PEER_BYTES) / PEER_BYTES;

/// Fixed cost of a job, in bytes, so that jobs that move no data still count as load. An estimate:
/// a few requests take about as long as sending 16 KiB.
const JOB_OVERHEAD_BYTES: u64 = 16 << 10;

/// Identifies a job in the cluster. Numbers only increase, so an id is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct JobId {
    /// The peer whose queue owns the job.
    pub origin: PeerId,
    /// The job's number, unique within the origin's queue.
    pub number: u64,
}

/// The operation that a job performs.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub enum JobKind {
    /// Send another replica of a newly uploaded block to its assigned peer.
    Replicate,
    /// Restore lost replicas.
    Repair,
    /// Move replicas after a topology change.
    Rebalance,
    /// Verify stored blocks against their hashes.
    Scrub,
    /// Delete unreferenced blocks.
    Collect,
}

impl JobKind {
    pub const ALL: [Self; 5] =
        [Self::Replicate, Self::Repair, Self::Rebalance, Self::Scrub, Self::Collect];

    /// Returns the kind as one lowercase word.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Replicate => "replicate",
            Self::Repair => "repair",
            Self::Rebalance => "rebalance",
            Self::Scrub => "scrub",
            Self::Collect => "collect",
        }
    }

    /// Returns whether no client waits for jobs of this kind. Background and foreground jobs have
    /// separate slots, so neither blocks the other.
    #[must_use]
    pub const fn is_background(self) -> bool {
        match self {
            Self::Repair | Self::Rebalance | Self::Scrub | Self::Collect => true,
            Self::Replicate => false,
        }
    }

    /// Returns whether this kind is *rediscoverable*: a periodic scan submits the job again for as
    /// long as it is needed.
    #[must_use]
    pub const fn is_found_again(self) -> bool {
        match self {
            Self::Repair | Self::Rebalance | Self::Scrub | Self::Collect => true,
            Self::Replicate => false,
        }
    }

    /// Returns the attempt limit. Rediscoverable jobs fail sooner, so that the next scan can plan
    /// them with fresh information.
    #[must_use]
    pub const fn attempts_max(self) -> u32 {
        if self.is_found_again() { WORK_ATTEMPTS_FOUND_MAX } else { WORK_ATTEMPTS_MAX }
    }
}

/// Scheduling priority, most urgent first.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub enum Priority {
    /// Data is at risk, or a client is waiting.
    Urgent,
    /// Should be done soon.
    Normal,
    /// Runs only when no other job is ready.
    Idle,
}

/// The data that a job operates on.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub enum Subject {
    /// A block, or a fragment key.
    Block(#[serde(deserialize_with = "Cid::deserialize_any_form")] Cid),
    /// All blocks of a partition, by its index.
    Partition(u32),
    /// The peer's whole store.
    Everything,
}

impl Subject {
    /// Returns the partition that determines placement, if the subject has one.
    #[must_use]
    pub fn partition(&self) -> Option<Partition> {
        match self {
            Self::Block(cid) => Some(Partition::of(cid)),
            Self::Partition(index) => Partition::new(*index),
            Self::Everything => None,
        }
    }
}

/// The description of a job, as its submitter provides it.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct JobSpec {
    pub kind: JobKind,
    pub priority: Priority,
    pub subject: Subject,
    /// The peer for which the job is reserved while it is a live member, such as the source or the
    /// target of a copy. After that, any suitable peer may run it.
    pub holder: Option<PeerId>,
    /// Estimated bytes to move or read; at most [`JOB_MOVES_BYTES_MAX`].
    pub bytes: u64,
    /// Arguments specific to the kind; at most [`JOB_PAYLOAD_BYTES_MAX`] bytes.
    pub payload: Vec<u8>,
}

/// The decoded arguments of a job that copies a block.
pub(crate) struct BlockCopy {
    pub(crate) cid: Cid,
    /// The owner of the reference to add at the target.
    pub(crate) owner: OwnerId,
    /// The peer that receives the block.
    pub(crate) target: PeerId,
    /// Peers known to have the block, best first.
    pub(crate) sources: Vec<PeerId>,
}

/// A job that a queue has accepted.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Job {
    pub id: JobId,
    pub spec: JobSpec,
    /// Failed attempts so far.
    pub attempts: u32,
    /// When the job was queued. Within a priority, older jobs run first. Clock skew affects only
    /// fairness.
    pub created: WallTime,
}

impl Job {
    /// Returns the job's estimated cost, in bytes.
    #[must_use]
    pub const fn weight(&self) -> u64 {
        self.spec.bytes.saturating_add(JOB_OVERHEAD_BYTES)
    }

    /// Returns whether all fields are within their limits.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.spec.is_valid()
    }
}

impl JobSpec {
    /// Encodes the payload of a job that copies a block to `target`: the ids of `owner`, `target`
    /// and the first [`SOURCES_MAX`] sources, concatenated.
    pub(crate) fn payload(owner: OwnerId, target: PeerId, sources: &[PeerId]) -> Vec<u8> {
        let mut payload = owner.as_bytes().to_vec();
        payload.extend_from_slice(target.public_key());
        for source in sources.iter().take(SOURCES_MAX) {
            payload.extend_from_slice(source.public_key());
        }
        payload
    }

    /// Decodes the subject and a [`Self::payload`]. Returns `None` if the job copies no block.
    pub(crate) fn moved(&self) -> Option<BlockCopy> {
        let Subject::Block(cid) = self.subject else { return None };
        let (owner, peers) = self.payload.split_first_chunk::<OWNER_BYTES>()?;
        let (peers, rest) = peers.as_chunks::<PEER_BYTES>();
        let mut peers = peers.iter().map(|key| PeerId::from_public_key(*key));
        let target = peers.next().filter(|_| rest.is_empty())?;
        Some(BlockCopy {
            cid,
            owner: OwnerId::from_bytes(*owner),
            target,
            sources: peers.collect(),
        })
    }

    /// Returns whether the job copies a small block and may run in a batch.
    pub(super) fn is_batchable(&self) -> bool {
        // A size of 0 can mean that it is unknown.
        matches!(self.kind, JobKind::Repair | JobKind::Rebalance)
            && (1..REPAIR_SMALL_BLOCK_BYTES).contains(&self.bytes)
            // A batch copies bytes, and every holder's fragment is different.
            && !matches!(self.subject, Subject::Block(cid) if cid.is_fragment())
    }

    /// Returns the peer that receives the block, or `None` if the job copies no block.
    #[must_use]
    pub fn target(&self) -> Option<PeerId> {
        self.moved().map(|moved| moved.target)
    }

    /// Returns whether all fields are within their limits.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        let subject = match self.subject {
            Subject::Partition(index) => index < PARTITIONS,
            Subject::Block(_) | Subject::Everything => true,
        };
        subject && self.bytes <= JOB_MOVES_BYTES_MAX && self.payload.len() <= JOB_PAYLOAD_BYTES_MAX
    }
}

/// The persistent state of a job. Leases are not stored, so jobs in progress run again after a
/// crash.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum RowState {
    /// Not yet completed.
    Waiting,
    /// Failed permanently.
    Dead {
        /// Why the job's last attempt failed; at most [`WORK_REASON_BYTES_MAX`] bytes.
        reason: String,
    },
}

/// The stored form of a job.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Row {
    pub job: Job,
    pub state: RowState,
}

impl Row {
    /// Encodes the row.
    ///
    /// # Errors
    /// [`FormatError::TooLong`] if a field exceeds its limit.
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        encode("job", self, JOB_ROW_BYTES_MAX)
    }

    /// Decodes a row, allocating no more than the length of `bytes`.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        let row: Self = decode("job", bytes, JOB_ROW_BYTES_MAX)?;
        let reason_bytes = match &row.state {
            RowState::Waiting => 0,
            RowState::Dead { reason } => reason.len(),
        };
        if row.job.is_valid() && reason_bytes <= WORK_REASON_BYTES_MAX {
            return Ok(row);
        }
        Err(FormatError::Malformed {
            what: "job",
            detail: "a field exceeds its size limit".to_owned(),
        })
    }
}

/// Truncates a failure reason to [`WORK_REASON_BYTES_MAX`], at a character boundary.
pub(super) fn truncate_reason(mut reason: String) -> String {
    let mut end = reason.len().min(WORK_REASON_BYTES_MAX);
    while !reason.is_char_boundary(end) {
        end -= 1;
    }
    reason.truncate(end);
    reason
}

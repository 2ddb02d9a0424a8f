//! The inputs, outputs and settings of the work queue.

use core::time::Duration;

use protocol_base::{Fault, PeerId, WallTime};

use super::job::{Job, JobId, JobSpec, Row};
use super::message::{LeaseId, Message, Outcome};

/// How well a peer is placed to run a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Affinity {
    /// The peer has the block or part of the partition, so less data has to move.
    Well,
    /// The peer can run the job.
    Enough,
    /// The peer cannot or must not run the job.
    Not,
}

/// Rates a peer for a job, based on placement. Called for each ready job when a peer requests work.
pub type AffinityFn<'a> = &'a dyn Fn(PeerId, &JobSpec) -> Affinity;

/// How much of the waiting work a thief gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StealAmount {
    /// One job.
    One,
    /// Half of the waiting bytes.
    Half,
}

/// Concurrency and work-stealing settings. The defaults were chosen by simulation; see
/// `docs/internals/design-decisions.md`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    /// Concurrent foreground jobs, from 1 to [`WORK_SLOTS_MAX`](protocol_base::limits::WORK_SLOTS_MAX).
    pub slots: usize,
    /// Concurrent background jobs, in addition to `slots` and with the same range.
    pub background_slots: usize,
    /// Peers that a search visits in turn until one has work, at most
    /// [`WORK_SEEK_PEERS_MAX`](protocol_base::limits::WORK_SEEK_PEERS_MAX). 0 disables searching. A second
    /// peer helps when many are idle; a third adds little but messages.
    pub asked: u8,
    /// How much a thief gets.
    pub share: StealAmount,
    /// Consecutive backoff pauses after which an idle peer stops searching and registers as a
    /// waiter. There is one pause before each search and one after the last. 0 disables waiting.
    ///
    /// Without waiters, work that arrives at one peer of many is found only by chance. Too low a
    /// value wastes messages when all peers finish at about the same time.
    pub wait_after: u32,
    /// Load comparisons that a peer makes after receiving a share. 0 disables them.
    pub comparisons: u32,
    /// Initial search backoff, doubled after each failed search. It also precedes the first search,
    /// because other peers tend to run out of work at the same time. The default is tuned for an
    /// estimated 100 ms per block on a slow link.
    pub pause: Duration,
    /// Maximum search backoff, and the interval at which a waiter registers again. It bounds the
    /// traffic that an idle peer causes. Jitter varies each pause by up to half.
    pub pause_max: Duration,
    /// Timeout for a steal request to a peer that announced work.
    pub patience: Duration,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            slots: 1,
            background_slots: 1,
            asked: 2,
            share: StealAmount::Half,
            wait_after: 3,
            comparisons: 4,
            pause: Duration::from_millis(125),
            pause_max: Duration::from_secs(10),
            patience: Duration::from_secs(2),
        }
    }
}

/// An event for the queue to handle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Submits a job. The queue responds with [`Output::Accepted`] or [`Output::Refused`].
    ///
    /// A duplicate of a queued job gets that job's id. If it matches a dead letter of a
    /// [rediscoverable kind](super::JobKind::is_found_again), the dead letter is retried.
    Enqueue {
        /// Echoed in the response.
        tag: u64,
        spec: JobSpec,
        /// Wall-clock time of submission.
        created: WallTime,
    },
    /// A job started by [`Output::Run`] finished or was interrupted.
    Finished {
        /// The job id and token from [`Output::Run`].
        lease: LeaseId,
        outcome: Outcome,
    },
    /// Removes one of this peer's jobs, in any state. A running job may still take effect.
    Cancel { job: JobId },
    /// Retries a dead letter with its attempt count reset.
    Revive { job: JobId },
    /// A message arrived from another peer.
    Message { from: PeerId, message: Message },
    /// Replaces the list of live members that may be asked for work.
    Peers {
        /// The live members, excluding this peer.
        peers: Vec<PeerId>,
    },
    /// A peer went offline or restarted. Its leases end now and their jobs become ready again.
    Gone { peer: PeerId },
    /// [`super::Queue::next_deadline`] was reached.
    Tick,
}

/// A change to the queue's persistent state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Inserts a row. Must be synced.
    Add(Row),
    /// Replaces a row. Needs no sync, because the older row is still valid.
    Update(Row),
    /// Deletes a row. Needs no sync, because repeating a job is harmless.
    Remove(JobId),
    /// The first job or token number to use after a restart. Must be synced.
    Numbers(u64),
}

impl Change {
    /// Returns whether later outputs must wait until this change is durable.
    #[must_use]
    pub const fn needs_sync(&self) -> bool {
        match self {
            Self::Add(_) | Self::Numbers(_) => true,
            Self::Update(_) | Self::Remove(_) => false,
        }
    }
}

/// An action for the caller to perform, in order. If a stored change [needs a
/// sync](Change::needs_sync), no later output may start until it is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Persist a change. Changes must reach the disk in order.
    Store(Change),
    /// The job is queued and will survive crashes.
    Accepted {
        /// The tag from [`Input::Enqueue`].
        tag: u64,
        job: JobId,
    },
    /// The job was rejected.
    Refused {
        /// The tag from [`Input::Enqueue`].
        tag: u64,
        /// The reason; `busy` if the queue is full.
        fault: Fault,
    },
    /// Start a job, then report [`Input::Finished`].
    Run {
        job: Job,
        /// The lease's token. The origin counts a report or renewal only under the current one.
        token: u64,
    },
    /// A running job lost its lease. Stopping it is optional, but [`Input::Finished`] must still be
    /// reported.
    Abandon { lease: LeaseId },
    /// A job completed, here or on a thief, and left the queue.
    Done { job: JobId },
    /// A job failed permanently.
    Died {
        job: JobId,
        /// Why the job's last attempt failed.
        reason: String,
    },
    /// Send a message. Delivery is not required.
    Send { to: PeerId, message: Message },
}

//! The commands that `Store` handles send to the writer task.

use bytes::Bytes;
use node_runtime::env::Durability;
use protocol_base::index::{BlockEntry, BlockLocation, Gap};
use protocol_base::wire::BlockOutcome;
use protocol_base::{Cid, OwnerId};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::delete::{ConfirmedRange, DeletionGuard, DeletionStep};
use super::error::StoreError;
use super::payload::Payload;
use super::suspects::Evidence;

/// The reply channel of a command. Its caller may have been cancelled.
pub(super) type ReplyTo<T> = oneshot::Sender<Result<T, StoreError>>;

/// A command for the writer. A put holds a permit for its bytes in the queue.
#[derive(Debug)]
pub(super) enum Command {
    Put(Put),
    Claim(Claim),
    Release { owners: Vec<OwnerId>, durability: Durability, reply: ReplyTo<Released> },
    DeleteRanges { wanted: Vec<ConfirmedRange>, guard: DeletionGuard, reply: ReplyTo<DeletionStep> },
    SetAccepting { is_open: bool, reply: ReplyTo<()> },
    MarkCorrupt { cid: Cid, evidence: Evidence, reply: ReplyTo<()> },
    Reinstate { cid: Cid, verified: Option<BlockEntry>, reply: ReplyTo<()> },
    RetryGap { after: Option<Gap>, reply: ReplyTo<Option<(Gap, bool)>> },
    Reattach { volume: usize, read_only: Option<String>, reply: ReplyTo<()> },
    NoteVerified { cid: Cid, location: BlockLocation, checksum: u64 },
    NoteAbsent { reply: ReplyTo<()> },
    Stop { reply: oneshot::Sender<()> },
}

#[derive(Debug)]
pub(super) struct Put {
    pub(super) cid: Cid,
    pub(super) bytes: Bytes,
    pub(super) payload: Payload,
    pub(super) owner: OwnerId,
    pub(super) root: bool,
    /// Whether this peer hashed `bytes` and they matched `cid`.
    pub(super) is_verified: bool,
    /// Whether the next put was queued with this one, and should share its sync even if the group is full.
    pub(super) has_follower: bool,
    pub(super) reply: ReplyTo<BlockOutcome>,
    pub(super) room: OwnedSemaphorePermit,
}

#[derive(Debug)]
pub(super) struct Claim {
    pub(super) cids: Vec<Cid>,
    pub(super) owner: OwnerId,
    pub(super) root: bool,
    /// Whether the references existed before the index was lost.
    pub(super) is_restore: bool,
    pub(super) reply: ReplyTo<Vec<Option<u32>>>,
}

impl Put {
    /// Releases the queue permit and replies.
    pub(super) fn respond(self, result: Result<BlockOutcome, StoreError>) {
        drop(self.room);
        // The caller may have been cancelled.
        self.reply.send(result).ok();
    }
}

impl Claim {
    pub(super) fn respond(self, result: Result<Vec<Option<u32>>, StoreError>) {
        self.reply.send(result).ok();
    }
}

/// The blocks and bytes freed by one step of a release.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Released {
    pub(super) blocks: u64,
    pub(super) bytes: u64,
    /// How many of the owners, from the first, need no further step.
    pub(super) finished_owners: usize,
}

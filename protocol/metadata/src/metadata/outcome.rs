//! The results of successful commands, and the encoding of responses.
//!
//! A response goes to the proposing peer and is stored for retries, so it stays small. Query the
//! state for details. Failures are in [`super::refusal`].

use bytes::Bytes;
use protocol_base::format::{FormatError, decode, encode};
use protocol_base::limits::ANSWER_BYTES_MAX;
use protocol_base::topology::Epoch;
use protocol_base::{Cid, WallTime};
use serde::{Deserialize, Serialize};

use super::refusal::Refusal;
use super::s3::S3Outcome;

/// A version that was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// The version number.
    pub version: u64,
    /// The root CID of the content.
    pub root: Cid,
    /// The size in bytes.
    pub size: u64,
    /// When it was written.
    pub modified: WallTime,
    /// The previously current version, if the object existed.
    pub replaced: Option<u64>,
}

/// The result of a successful command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The command has no result value.
    Done,
    /// A token or another row with an id, such as a link or a follow, was created.
    TokenCreated {
        /// The id for revoking it.
        id: u64,
    },
    /// A version was written: by `Put`, `Copy`, `Move`, `Restore` or `SetObject`.
    Written(Written),
    /// An object was deleted, or a version removed.
    Deleted {
        /// The new delete marker or the removed version. `None` if there was nothing to delete.
        version: Option<u64>,
    },
    /// Pins were removed.
    Unpinned {
        /// How many were removed.
        pins: u64,
        /// Whether pins remain, in which case the caller repeats the command.
        more: bool,
    },
    /// Due entries were purged.
    Purged {
        /// The number of entries that were completed.
        entries: u64,
        /// The number of rows that were removed, such as versions.
        versions: u64,
        /// Whether work remains, in which case the caller repeats the command.
        more: bool,
    },
    /// A session was opened.
    SessionOpened {
        /// The session number. It forms the first eight bytes (big-endian) of its upload ids.
        session: u64,
    },
    /// A lease was granted or renewed.
    Leased {
        /// The log index of this renewal, which an `Expire` must match.
        renewed_index: u64,
    },
    /// The result of an `Expire`.
    Expired {
        /// False if the lease had been renewed or had already ended.
        ended: bool,
    },
    /// The requesting owner holds the lock.
    Granted {
        /// The fencing token.
        fence: u64,
        /// The lease's time to live, in milliseconds.
        ttl_ms: u64,
    },
    /// Another owner holds the lock, and the request is queued.
    Queued {
        /// The position in the queue, starting at 1.
        position: u32,
    },
    /// A ticket was created.
    Invited {
        /// The id for revoking it.
        id: u64,
    },
    /// The peer is a member.
    Joined {
        /// Its Raft id.
        raft_id: u64,
    },
    /// The topology was replaced.
    TopologySet {
        /// Its epoch.
        epoch: Epoch,
    },
    /// The result of an S3 command.
    S3(S3Outcome),
}

/// Encodes a command's response.
///
/// # Errors
/// [`FormatError::TooLong`] beyond [`ANSWER_BYTES_MAX`].
pub fn encode_answer(answer: &Result<Outcome, Refusal>) -> Result<Bytes, FormatError> {
    encode("a response", answer, ANSWER_BYTES_MAX)
}

/// Decodes a command's response.
pub fn decode_answer(bytes: &[u8]) -> Result<Result<Outcome, Refusal>, FormatError> {
    decode("a response", bytes, ANSWER_BYTES_MAX)
}

impl Outcome {
    /// A row with this id was created. The released format has one variant for all kinds of row.
    pub(crate) fn created(id: u64) -> Self {
        Self::TokenCreated { id }
    }

    /// Returns the id of the row that the command created, if any.
    #[must_use]
    pub fn created_id(&self) -> Option<u64> {
        if let Self::TokenCreated { id } = self { Some(*id) } else { None }
    }

    /// Encodes the outcome.
    ///
    /// # Errors
    /// [`FormatError::TooLong`] beyond [`ANSWER_BYTES_MAX`].
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        encode("an outcome", self, ANSWER_BYTES_MAX)
    }

    /// Decodes an outcome.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        decode("an outcome", bytes, ANSWER_BYTES_MAX)
    }
}

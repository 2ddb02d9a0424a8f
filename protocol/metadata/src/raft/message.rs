//! The Raft RPC messages, carried in `Request::Meta` and `Reply::Meta`.
//!
//! Every request names the Raft ids of its sender and receiver. A Raft id belongs to one data
//! directory, so a peer whose directory was replaced never responds in place of the old one.

use bytes::Bytes;
use protocol_base::format::{Blob, FormatError, blob};
use protocol_base::record::checksum;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::incarnation::{Mark, Marks};
use super::value::{Ballot, LogId, Record, StoredConfiguration, decode, encode};
use crate::metadata::FeatureLevel;

/// Size of the checksum at the end of every message.
const CHECKSUM_BYTES: usize = 8;

/// Encodes a message and appends its checksum.
///
/// Raft trusts its messages, so a bit flipped by faulty memory, outside the protection of transport
/// encryption, could make replicas diverge.
pub fn seal<T: Serialize>(what: &'static str, message: &T) -> Result<Bytes, FormatError> {
    let bytes = encode(what, message)?;
    let sum = checksum(&bytes).to_be_bytes();
    Ok([&bytes[..], &sum[..]].concat().into())
}

/// Verifies the checksum and decodes a message.
///
/// # Errors
/// As [`decode`], or if the checksum does not match.
pub fn open<T: DeserializeOwned>(what: &'static str, bytes: &[u8]) -> Result<T, FormatError> {
    let corrupt = FormatError::Malformed { what, detail: "checksum mismatch".to_owned() };
    let end = bytes.len().checked_sub(CHECKSUM_BYTES).ok_or(corrupt.clone())?;
    let (bytes, sum) = bytes.split_at(end);
    if checksum(bytes).to_be_bytes() != sum {
        return Err(corrupt);
    }
    decode(what, bytes)
}

/// A wildcard Raft id that addresses whichever directory the peer has now. It is valid only for
/// [`RaftRequest::Members`].
pub const ANY_RAFT_ID: u64 = 0;

/// A Raft request with its sender and receiver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftEnvelope {
    /// The cluster id.
    pub cluster: [u8; 16],
    /// The sender's Raft id.
    pub from: u64,
    /// The receiver's Raft id, or [`ANY_RAFT_ID`].
    pub to: u64,
    /// The request.
    pub request: RaftRequest,
}

/// The arguments of a vote or pre-vote request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteRequest {
    /// The vote that the candidate requests.
    pub ballot: Ballot,
    /// The candidate's last log entry.
    pub last: Option<LogId>,
    /// Whether the leader requested this election, which overrides its lease.
    pub transfer: bool,
}

/// A request between Raft members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RaftRequest {
    /// Raft's AppendEntries. Without entries, it is a heartbeat.
    Append {
        /// The leader's vote.
        ballot: Ballot,
        /// The entry that must precede the new ones, or `None` at the start of the log.
        previous: Option<LogId>,
        entries: Vec<Record>,
        /// The last committed entry.
        committed: Option<LogId>,
    },
    /// Raft's RequestVote.
    Vote(VoteRequest),
    /// Checks whether the receiver would grant a vote, without changing its state.
    PreVote(VoteRequest),
    /// Transfers leadership by making a member start an election.
    Transfer {
        /// The leader's vote.
        ballot: Ballot,
        /// The Raft id of the intended leader.
        to: u64,
        /// The last entry that its log must contain.
        last: Option<LogId>,
    },
    /// Sends one page of a snapshot.
    Page {
        /// The id of this snapshot transfer.
        transfer: u64,
        /// The page number, from 0.
        number: u64,
        /// Key-value pairs.
        entries: Vec<(Blob, Blob)>,
    },
    /// Ends a snapshot transfer and installs the snapshot.
    Finish {
        /// The id of the transfer.
        transfer: u64,
        /// The total number of pages.
        pages: u64,
        /// The leader's vote.
        ballot: Ballot,
        /// The last log entry included in the snapshot.
        applied: Option<LogId>,
        /// The membership configuration as of that entry.
        configured: StoredConfiguration,
    },
    /// Forwards a command to the leader, which stamps it with its own time.
    Propose(#[serde(with = "blob")] Bytes),
    /// Requests the log index that must be applied before a linearizable read.
    ReadIndex,
    /// Requests the Raft members that the receiver knows.
    Members,
    /// Reports the sender's incarnation markers for rollback detection. The sender exchanges no
    /// votes or entries with the receiver until it has recorded them.
    CheckIn(Marks),
    /// Requests the member's build. Version 0.1 cannot decode this and replies `invalid`.
    Version,
    /// Like [`RaftRequest::ReadIndex`], with the vote that the sender held after its read began. If the two
    /// members form a quorum, that vote confirms the leadership. Needs feature level 2.
    ReadIndexAt(Ballot),
}

/// The result of an AppendEntries request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Appended {
    /// All entries were appended.
    All,
    /// Only the entries up to this one were appended.
    Part(Option<LogId>),
    /// The log does not contain the preceding entry.
    Conflict,
    /// The receiver has seen this higher vote.
    HigherVote(Ballot),
}

/// The response to a vote or pre-vote request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voted {
    /// The responder's vote after handling the request.
    pub ballot: Ballot,
    pub granted: bool,
    /// The responder's last log entry.
    pub last: Option<LogId>,
}

/// The response to an [`RaftRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RaftResponse {
    /// Response to [`RaftRequest::Append`].
    Appended(Appended),
    /// Response to [`RaftRequest::Vote`] and [`RaftRequest::PreVote`].
    Voted(Voted),
    /// Response to [`RaftRequest::Transfer`]: whether the receiver can take over.
    Transfer(bool),
    /// Response to [`RaftRequest::Page`]: whether it was the expected page.
    Page(bool),
    /// Response to [`RaftRequest::Finish`]: the receiver's vote, or `None` if pages are missing.
    Finished(Option<Ballot>),
    /// Response to [`RaftRequest::Propose`]: the encoded result of the command.
    Proposed(#[serde(with = "blob")] Bytes),
    /// Response to [`RaftRequest::Propose`]: the outcome is unknown. It is safe to retry the same request.
    InDoubt,
    /// Response to [`RaftRequest::ReadIndex`].
    ReadIndex(u64),
    /// Response to [`RaftRequest::Propose`] and [`RaftRequest::ReadIndex`]: nothing was done. Includes the leader's
    /// Raft id and peer key, if known.
    NotLeader(Option<(u64, [u8; 32])>),
    /// The request was for another directory or cluster, or its sender id is wrong.
    Misdelivered,
    /// Response to [`RaftRequest::Members`]: each member's Raft id and peer key.
    Members(Vec<(u64, [u8; 32])>),
    /// Response to [`RaftRequest::CheckIn`]: the marker is stored durably.
    Noted,
    /// Response to [`RaftRequest::CheckIn`]: the sender's markers do not descend from this earlier one, so
    /// its directory was rolled back.
    Outdated(Mark),
    /// Response to [`RaftRequest::Version`].
    Version {
        /// The daemon's version.
        version: String,
        /// The highest feature level that it supports.
        level: FeatureLevel,
    },
}

#[cfg(test)]
mod tests {
    use super::{RaftEnvelope, RaftRequest, open, seal};

    #[test]
    fn rejects_any_flipped_bit() {
        let request =
            RaftEnvelope { cluster: [1; 16], from: 2, to: 3, request: RaftRequest::ReadIndex };
        let sealed = seal("request", &request).unwrap();
        assert_eq!(open::<RaftEnvelope>("request", &sealed), Ok(request));
        for bit in 0..8 * sealed.len() {
            let mut bytes = sealed.to_vec();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(open::<RaftEnvelope>("request", &bytes).is_err(), "bit {bit}");
        }
        assert!(open::<RaftEnvelope>("request", &sealed[..4]).is_err());
    }
}

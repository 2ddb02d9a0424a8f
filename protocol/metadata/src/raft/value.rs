//! The disk and wire encoding of Raft's votes, log entries and membership.
//!
//! These types mirror openraft's, so that upgrading the library cannot change the format. Add enum
//! variants only at the end.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use protocol_base::format::{self, FormatError};
use protocol_base::limits::FRAME_BODY_BYTES_MAX;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Size limit of an encoded value, which must fit in a message.
const VALUE_BYTES_MAX: usize = FRAME_BODY_BYTES_MAX as usize;

/// Encodes a value.
///
/// # Errors
/// [`FormatError::TooLong`] if it does not fit in a message.
pub fn encode<T: Serialize>(what: &'static str, value: &T) -> Result<Bytes, FormatError> {
    format::encode(what, value, VALUE_BYTES_MAX)
}

/// Decodes a value that spans all of `bytes`, using memory proportional to their length.
pub fn decode<T: DeserializeOwned>(what: &'static str, bytes: &[u8]) -> Result<T, FormatError> {
    format::decode(what, bytes, VALUE_BYTES_MAX)
}

/// Identifies a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogId {
    /// The term of the leader that created the entry.
    pub term: u64,
    /// That leader's Raft id.
    pub leader: u64,
    /// The entry's index, from 0.
    pub index: u64,
}

/// A Raft vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ballot {
    pub term: u64,
    /// The candidate's Raft id.
    pub node: u64,
    /// Whether a quorum granted it.
    pub committed: bool,
}

/// The Raft membership: voters and learners.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// The Raft ids of the voters. Two sets form a joint configuration.
    pub voters: Vec<BTreeSet<u64>>,
    /// The peer key of every member, by Raft id.
    pub members: BTreeMap<u64, [u8; 32]>,
}

/// A membership configuration and the log entry that set it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredConfiguration {
    /// `None` before the first configuration.
    pub at: Option<LogId>,
    pub configuration: Configuration,
}

/// The payload of a log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// The no-op that a new leader appends.
    Blank,
    /// An encoded state machine command.
    Command(#[serde(with = "protocol_base::format::blob")] Bytes),
    /// A membership change.
    Configuration(Configuration),
}

/// A Raft log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub at: LogId,
    pub content: Content,
}

/// The state machine's applied position, and the key generation that holds its data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The key prefix of the current metadata.
    pub generation: u32,
    /// The last entry applied.
    pub applied: Option<LogId>,
    /// The last configuration applied.
    pub configured: StoredConfiguration,
}

/// The identity that a data directory gets when it is formatted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// A random Raft id that no other directory uses.
    pub raft_id: u64,
    /// The cluster id.
    pub cluster: [u8; 16],
}

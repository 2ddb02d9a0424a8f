//! The stored and transmitted forms of Raft's state, and the policies that Shoal adds to Raft.
//!
//! The policies cover rollback detection, quorum contact, log retention and message sizing.
//! Consensus itself is implemented by `openraft` in `node_services::meta`, and the state machine by
//! [`crate::metadata`].
//!
//! Source: D. Ongaro, Consensus: Bridging Theory and Practice, 2014.

mod batch;
mod catch_up;
mod contact;
mod incarnation;
mod message;
mod value;

pub use batch::{BatchSize, is_snapshot_overdue};
pub use catch_up::CatchUp;
pub use contact::{NoQuorum, QuorumContact, quorum_silence, should_pause_sending};
pub use incarnation::{
    EARLIER_MARKS_MAX, Mark, MarkerCheck, Marks, check_markers, has_marker_quorum,
};
pub use message::{
    ANY_RAFT_ID, Appended, RaftEnvelope, RaftRequest, RaftResponse, VoteRequest, Voted, open, seal,
};
pub use value::{
    Ballot, Configuration, Content, Identity, LogId, Progress, Record, StoredConfiguration, decode,
    encode,
};

#[cfg(test)]
mod value_test;

//! The stored and transmitted forms of Raft's state, and the policies that Shoal adds to Raft.
//!
//! The policies cover rollback detection, quorum contact and message sizing. Consensus itself is
//! implemented by `openraft` in `node::meta`, and the state machine by [`crate::metadata`].
//!
//! Source: D. Ongaro, Consensus: Bridging Theory and Practice, 2014.

mod batch;
mod letter;
mod mark;
mod touch;
mod value;

pub use batch::{BatchSize, is_snapshot_overdue};
pub use letter::{ANYBODY, Answer, Appended, Ask, Candidacy, Letter, Voted, open, seal};
pub use mark::{EARLIER_MARKS_MAX, Mark, Marks, Standing, is_enough, judge};
pub use touch::{OutOfTouch, Touch, keeps_quiet, quorum_silence};
pub use value::{
    Ballot, Configuration, Configured, Content, Identity, Place, Progress, Record, decode, encode,
};

#[cfg(test)]
mod value_test;

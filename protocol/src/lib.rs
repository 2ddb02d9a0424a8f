//! Shoal's data formats and policies, as pure functions and state machines.
//!
//! Every decision about peers, counts, order or timing is made here. A state machine has the form
//! `handle(&mut self, now, input, &mut Vec<Output>)` plus `next_deadline()`. The crate has no I/O,
//! clock, entropy, threads or async code.
//!
//! This crate is a facade over internal crates. Every item that it exports stays compatible, so it
//! exports a new one only when an outside program needs it.
//!
//! The example `node/examples/store_and_read.rs` uses both facades to start a peer, store a file and
//! read it back.

mod exports;
mod released;

pub use exports::api::*;
pub use exports::base::*;
pub use exports::blocks::*;
pub use exports::federation::*;
pub use exports::metadata::*;
pub use protocol_base::{
    Cid, ClusterId, Codec, Fault, Instant, Kind, OwnerId, PeerId, Prng, WallTime,
};

//! Shoal's data formats and policies, as pure functions and state machines.
//!
//! Every decision about peers, counts, order or timing is made here. A state machine has the form
//! `handle(&mut self, now, input, &mut Vec<Output>)` plus `next_deadline()`. The crate has no I/O,
//! clock, entropy, threads or async code.

pub mod address;
pub mod api;
pub mod backup;
pub mod byte_count;
pub mod car;
pub mod catalog;
pub mod cid;
mod cluster_key;
mod compat;
pub mod compression;
pub mod dag;
mod date;
pub mod duration;
pub mod erasure;
pub mod error;
pub mod fault_injection;
pub mod format;
pub mod id;
pub mod index;
pub mod invite;
mod level;
pub mod limits;
pub mod log_end;
pub mod membership;
pub mod metadata;
pub mod pacing;
pub mod placement;
pub mod prng;
pub mod raft;
pub mod record;
pub mod repair;
pub mod sealing;
pub mod search;
pub mod time;
pub mod timeouts;
pub mod topology;
pub mod transfer;
pub mod wire;
pub mod work;

pub use cid::{Cid, Codec};
pub use error::{Fault, Kind};
pub use id::{ClusterId, OwnerId, PeerId};
pub use prng::Prng;
pub use time::{Instant, WallTime};

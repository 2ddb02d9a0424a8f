//! Identifiers, limits, block formats and placement, which all of Shoal's layers share.
//!
//! This crate is internal; programs depend on `protocol`.

pub mod address;
pub mod byte_count;
pub mod car;
pub mod cid;
pub mod cluster_key;
pub mod compression;
pub mod dag;
pub mod date;
pub mod duration;
pub mod erasure;
pub mod error;
pub mod fault_injection;
pub mod format;
pub mod id;
pub mod index;
pub mod invariant;
pub mod invite;
pub mod lane_queue;
pub mod level;
pub mod limits;
pub mod log_end;
pub mod membership;
pub mod pacing;
pub mod placement;
pub mod prng;
pub mod record;
pub mod sealing;
pub mod sha256;
pub mod time;
pub mod timeouts;
pub mod topology;
pub mod wire;

pub use cid::{Cid, Codec};
pub use error::{Fault, Kind};
pub use id::{ClusterId, OwnerId, PeerId};
pub use prng::Prng;
pub use time::{Instant, WallTime};

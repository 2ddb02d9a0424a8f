//! Models work stealing among idle peers, and compares its makespan and message count with other
//! strategies.
//!
//! It runs the real `protocol` queues on a deterministic virtual network. The results are in
//! `docs/internals/benchmarks.md`.

mod table;
mod ways;
mod world;

pub use table::run;
#[cfg(feature = "benchmarks")]
pub(crate) use table::{DELAYS, JOBS_PER_PEER, PEERS, Row, SEEDS, rows};
#[cfg(feature = "benchmarks")]
pub(crate) use ways::{Start, Way};

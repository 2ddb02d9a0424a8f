//! Models work stealing among idle peers, and compares its makespan and message count with other
//! strategies.
//!
//! It runs the real `protocol` queues on a deterministic virtual network. The results are in
//! `docs/internals/benchmarks.md`.

mod strategy;
mod table;
mod world;

pub use strategy::{Distribution, Strategy};
pub use table::run;
pub use table::{DELAYS, JOBS_PER_PEER, PEERS, Row, SEEDS, rows};

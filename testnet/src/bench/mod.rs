//! Compares Shoal with its rivals, and with the limits of its links.
//!
//! Each benchmark that needs daemons starts its own networks in a temporary directory. Machines
//! differ, so speeds are compared with baselines from the same run and not with fixed thresholds.

mod command;
mod compare;
mod interrupt;
mod links;
mod raft_commands;
mod raw;
mod report;
mod s3;

pub use command::{BenchArgs, main};

//! Benchmarks for the daemon and the CLI.
//!
//! Each benchmark that needs daemons starts its own networks in a temporary directory. Machines
//! differ, so speeds are compared with baselines from the same run and not with fixed thresholds.

mod backup;
mod cache;
mod car;
mod catalogs;
mod client;
mod command;
mod compare;
mod compress;
mod contents;
pub(crate) mod dataset;
mod deferred;
mod disk_sleep;
mod encrypt;
mod erasure;
mod export;
mod folders;
mod growth;
mod idle;
mod interrupt;
mod links;
mod meta;
mod mirror;
mod moves;
mod multipart;
mod paired;
mod parsers;
mod permissions;
mod policy;
mod quiet;
mod raft_commands;
mod raw;
mod readers;
mod relevance;
mod repair;
mod repair_rate;
mod report;
mod s3;
mod sampler;
pub(crate) mod scratch;
mod search;
mod seeks;
mod slow;
mod spread;
mod stuck_disk;
mod survival;
mod sync_watch;
mod throughput;
mod wan;
mod webdav;
mod witness;
mod zip;

pub use command::{BenchArgs, main, needs_cables};

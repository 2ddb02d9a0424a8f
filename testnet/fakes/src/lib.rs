//! The in-memory storage and the TCP proxy that unit tests, the simulator and the scenarios share.
//! This crate is internal.
#![allow(clippy::missing_errors_doc, reason = "tests only report these errors")]

pub mod file;
pub mod lock;
pub mod maps;
pub mod proxy;
pub mod rng;

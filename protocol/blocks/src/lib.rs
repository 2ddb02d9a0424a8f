//! The state machines that transfer blocks, repair replicas and steal work.
//!
//! This crate is internal; programs depend on `protocol`.

pub mod repair;
pub mod transfer;
pub mod work;

//! The replicated metadata state machine, its Raft messages and its backups.
//!
//! This crate is internal; programs depend on `protocol`.

pub mod backup;
pub mod metadata;
pub mod raft;

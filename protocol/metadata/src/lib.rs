//! The replicated metadata state machine, its Raft messages and its backups.

pub mod backup;
pub mod metadata;
pub mod raft;

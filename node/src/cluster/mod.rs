//! Cluster membership: joining, tracking the member list and topology, and removing peers.

mod context;
mod join;
mod members;
mod removal;
mod watchdog;

pub(crate) use context::ClusterContext;
pub(crate) use join::{request_join, serve_joins};
pub(crate) use members::{all_members, follow_members};
pub(crate) use removal::{has_quorum_without, removal};
pub(crate) use watchdog::watchdog;

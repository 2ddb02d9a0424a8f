//! The properties that must hold in every run, one per file.
//!
//! Each check is a pure function of what the scenario observed.

pub mod durability;
pub(crate) mod fragments;
pub mod gc_safety;
pub mod integrity;
pub mod linearizability;
pub mod liveness;
pub mod log_consistency;
pub mod replication;
pub mod sync_before_ack;
mod violation;

pub use violation::{Property, Violation};

//! The properties that must hold in every run, one per file.
//!
//! Each check is a pure function of what the scenario observed.

pub mod agreed;
pub mod genuine;
pub mod heals;
pub mod kept;
pub mod named;
pub mod readable;
pub mod redundant;
pub mod synced;
mod violation;

pub use violation::{Property, Violation};

//! Scenarios that run whole daemons. The default, `faults`, exercises uploads, downloads and object
//! requests under network, disk and machine faults.

pub mod catalogs;
#[doc(hidden)]
pub mod claims;
mod clients;
#[doc(hidden)]
pub mod cluster;
mod faults;
mod final_checks;
#[doc(hidden)]
pub mod garbage;
#[doc(hidden)]
pub mod holdings;
#[doc(hidden)]
pub mod host;
mod nemesis;
#[doc(hidden)]
pub mod operator;
#[doc(hidden)]
pub mod plan;
mod redundancy;
#[doc(hidden)]
pub mod requests;
pub mod storage;
#[doc(hidden)]
pub mod texts;

#[doc(hidden)]
pub use super::compat::scenario::*;
pub use faults::{InjectedBug, Options, Outcome, run};

//! Scenarios that run whole daemons. The default, `faults`, exercises uploads, downloads and object
//! requests under network, disk and machine faults.

pub mod catalogs;
mod clients;
#[doc(hidden)]
pub mod cluster;
mod faults;
mod garbage;
#[doc(hidden)]
pub mod host;
#[doc(hidden)]
pub mod operator;
#[doc(hidden)]
pub mod plan;
mod redundancy;
#[doc(hidden)]
pub mod requests;
pub mod storage;
mod storm;
mod verdict;

pub use faults::{Options, Outcome, Plant, run};

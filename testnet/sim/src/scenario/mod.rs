//! Scenarios that run whole daemons. The default, `faults`, exercises uploads, downloads and object
//! requests under network, disk and machine faults.

pub mod catalogs;
pub mod claims;
mod clients;
pub mod cluster;
mod faults;
mod final_checks;
pub mod garbage;
pub mod holdings;
pub mod host;
mod nemesis;
pub mod operator;
pub mod plan;
mod redundancy;
pub mod requests;
pub mod returns;
pub mod storage;
pub mod texts;

pub use faults::{Options, Outcome, run};

//! The default scenario of the simulation: uploads, downloads and requests about names while everything below them fails.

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

//! The default scenario of the simulation: uploads, downloads and requests about names while everything below them fails.

#[cfg(test)]
mod batch_test;
#[cfg(test)]
mod cache_test;
pub mod catalogs;
mod clients;
mod cluster;
#[cfg(test)]
mod compat_test;
mod faults;
#[cfg(test)]
mod faults_test;
#[cfg(test)]
mod formed;
#[cfg(test)]
mod full_test;
#[cfg(test)]
mod growth_test;
mod host;
#[cfg(test)]
mod hung_test;
#[cfg(test)]
mod idle_test;
#[cfg(test)]
mod late_leader_test;
#[cfg(test)]
mod newcomer_test;
mod operator;
mod plan;
#[cfg(test)]
mod recovery_test;
mod redundancy;
mod requests;
#[cfg(test)]
mod return_test;
#[cfg(test)]
mod slow_test;
#[cfg(test)]
mod spread_test;
mod storm;
#[cfg(test)]
mod unread_test;
mod verdict;
#[cfg(test)]
mod wan_test;

pub use faults::{Options, Outcome, Plant, run};

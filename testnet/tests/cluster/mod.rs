//! Whole daemons on simulated machines.

mod batch;
mod cache;
mod catalogs;
mod compat;
mod faults;
mod formed;
mod full;
mod growth;
mod hung;
mod idle;
mod late_leader;
mod late_responses;
mod newcomer;
mod recovery;
mod returning;
mod slow;
mod spread;
mod storage;
mod unread;
mod wan;

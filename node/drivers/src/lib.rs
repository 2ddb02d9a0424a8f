//! The real network, disk and clock, which the simulator replaces.
//!
//! This crate is internal; programs depend on `node`.

pub mod disk;
pub mod env;
pub mod local_name;
pub mod net;

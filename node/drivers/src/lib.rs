//! The real network, disk and clock, which the simulator replaces.

pub mod disk;
pub mod env;
pub mod local_name;
pub mod net;

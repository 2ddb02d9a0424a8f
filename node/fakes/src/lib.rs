//! The in-memory storage and the TCP proxy that unit tests, the simulator and the scenarios share.

pub mod file;
pub mod maps;
pub mod proxy;
pub mod rng;

//! The state machines that transfer blocks, repair replicas and steal work.

pub mod repair;
pub mod transfer;
pub mod work;

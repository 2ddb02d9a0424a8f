//! Holds a cluster lock.

pub(crate) mod exclusive;
pub(crate) mod lease;

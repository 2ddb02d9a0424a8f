//! Released types that the internal crates have outgrown. They never change.

pub(crate) mod gossip;

//! Released top-level modules whose contents moved into a subsystem.

/// Compatibility path of [`crate::rpc::RequestLatency`].
pub mod foreground {
    pub use crate::rpc::RequestLatency as Served;
}

/// Compatibility path of [`crate::env::MemoryBudget`].
pub mod memory {
    pub use crate::env::MemoryBudget;
}

/// Compatibility path of [`crate::read_peer_key`].
pub mod peer_key {
    pub use crate::cluster::read_peer_key as read;
}

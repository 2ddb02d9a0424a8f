//! The traffic classes that separate urgent messages from bulk data.
//!
//! Each class has its own protocol name and long-lived streams, so a heartbeat never queues behind
//! blocks.

use super::frame::VERSION;
use crate::ClusterId;

// The version is part of the protocol names, so a new version changes them.
const _: () = assert!(VERSION == 1);

/// The kind of traffic that a stream carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Class {
    /// Small, urgent messages: gossip, queries and Raft.
    Control,
    /// Blocks that a client is waiting for.
    Bulk,
    /// Blocks for repair, rebalancing and late replicas.
    Background,
}

impl Class {
    /// Every class, most urgent first.
    pub const ALL: [Self; 3] = [Self::Control, Self::Bulk, Self::Background];

    /// Returns the name used in protocol names and metric labels.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Control => "control",
            Self::Bulk => "bulk",
            Self::Background => "background",
        }
    }
}

/// Returns the stream protocol name for a class: `/shoal/<cluster id>/<class>/1`.
///
/// It includes the cluster id, so peers of different clusters cannot negotiate these streams.
#[must_use]
pub fn protocol_name(cluster: ClusterId, class: Class) -> String {
    format!("/shoal/{cluster}/{}/{VERSION}", class.name())
}

#[cfg(test)]
mod tests {
    use super::{Class, protocol_name};
    use crate::ClusterId;

    #[test]
    fn every_class_has_a_protocol_name_of_its_own() {
        let cluster = ClusterId::from_bytes([0xAB; 16]);
        let names = Class::ALL.map(|class| protocol_name(cluster, class));
        let id = "ab".repeat(16);
        assert_eq!(
            names,
            ["control", "bulk", "background"].map(|class| format!("/shoal/{id}/{class}/1"))
        );
    }
}

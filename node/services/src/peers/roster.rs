//! The committed membership and topologies, as the peer table receives them.

use protocol_base::membership::MemberFacts;
use protocol_base::topology::Topology;

/// A snapshot of the members and topologies. Each one replaces the previous one.
#[derive(Clone, Debug)]
pub struct Roster {
    /// All members. Any other peer is removed from the table at once.
    pub members: Vec<MemberFacts>,
    /// The current topology.
    pub topology: Topology,
    /// Earlier topologies that may still hold blocks, newest first. Only the first eight are used.
    pub earlier: Vec<Topology>,
}

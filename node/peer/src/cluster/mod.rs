//! Cluster membership: founding or joining, tracking the member list and topology, and removing
//! peers.

mod adoption;
mod attendance;
mod context;
mod disks;
mod join;
mod members;
mod peer_key;
mod probe;
mod probe_format;
mod removal;
mod startup;
mod watchdog;
mod witness;

pub use adoption::{request_peer_key, seal_peer_key};
pub(crate) use context::ClusterContext;
pub(crate) use disks::follow_disks;
pub(crate) use join::serve_joins;
pub use members::all_members;
pub(crate) use members::follow_members;
pub use peer_key::read_peer_key;
pub(crate) use peer_key::verify_peer_key;
pub use probe::{PROBE_TIMEOUT, send_probe, was_removed};
pub use probe_format::{Probe, ProbeResponse};
pub(crate) use removal::has_quorum_without;
pub use removal::removal;
pub use startup::{Founding, StartMode, has_cluster};
pub(crate) use startup::{LocalMember, ensure_member, load_or_create_record};
pub(crate) use watchdog::watchdog;
pub(crate) use witness::check_witness;

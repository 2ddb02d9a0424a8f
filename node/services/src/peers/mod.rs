//! The peer table: tracks which members are online and where blocks belong.
//!
//! A task drives the membership state machine with gossip, network events and timers. It publishes
//! the table and the placements as one immutable [`View`]. Membership and topologies are committed
//! through Raft and arrive as a [`Roster`]. Peer addresses are saved to disk, so a restart needs no
//! bootstrap peer.

mod handle;
mod placements;
mod roster;
mod stats;
mod task;
mod view;

pub use handle::{Peers, PeersSettings};
pub use placements::Placements;
pub use roster::Roster;
pub use stats::StatsSource;
pub use view::View;

//! A gossip-based failure detector and peer table.
//!
//! Each peer sends its table of heartbeats to a few others, and uses its own clock to decide whose
//! heartbeat has stopped. There is no coordinator, and traffic per peer does not grow with the
//! cluster.
//!
//! From feature level 7, a round sends only [`Counters`], and whole entries follow when they differ.
//!
//! Liveness is only an estimate. Membership is committed through Raft and supplied by
//! [`Input::Members`]. A dead peer remains a member, so a short absence does not change placement.
//!
//! Source: van Renesse, Minsky and Hayden, "A gossip-style failure detection service", 1998.

mod counters;
mod interface;
mod machine;
mod members;
mod round;
mod table;

pub use counters::Counters;
pub use interface::{Config, Input, MemberFacts, Output};
pub use machine::Membership;
pub use table::{Liveness, PeerInfo};

#[cfg(test)]
mod network_test;

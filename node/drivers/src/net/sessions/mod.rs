//! A libp2p behaviour that opens and accepts the frame streams between cluster members.
//!
//! A session has one outbound stream per traffic class. When there are two connections, control
//! traffic gets its own, so that it never waits behind blocks. The control stream opens first, and
//! its negotiation shows whether the remote considers this peer a member. Inbound streams are
//! accepted on any connection. Non-members are not offered the protocols at all.
//!
//! Open streams go to the swarm task as events, which libp2p never drops. This module does not read
//! or write them.

mod admission;
mod behaviour;
mod handler;
mod offer;
mod remote;

pub(super) use admission::Admission;
pub(super) use behaviour::{SessionEvent, Sessions};

//! The production implementation of [`Net`](node_runtime::env::Net), and the only module that uses libp2p.
//!
//! One task owns the swarm. It has its own runtime, so that bulk work or a slow service cannot
//! delay a heartbeat. Members exchange frames over long-lived streams, one per peer, traffic class
//! and direction. Each stream has its own task, so backpressure affects only that stream. A pair of
//! members uses one connection for control traffic and another for blocks. Over TCP, each class
//! of blocks then moves to a socket of its own.
//!
//! Peers outside the cluster (*guests*) can only send rate-limited requests and take part in the
//! overlay. Those of friends may also reserve a slot on the relay. Apart from `discovery`, the
//! layers above decide which peers to contact.
//!
//! The *overlay* is the network that peers of all clusters form to find and read public content.

mod activity;
mod addresses;
mod behaviour;
mod block_times;
mod connection_limits;
mod connections;
mod discovery;
mod gossip;
mod guests;
pub mod identity;
mod latest;
mod members;
mod metrics;
mod nat;
mod outboxes;
mod pending_connects;
mod pings;
mod real;
mod resolver;
mod sessions;
mod settings;
mod silence;
mod stream_tasks;
mod streams;
mod swarm;
mod transport;

#[cfg(test)]
mod bad_input_test;
#[cfg(test)]
mod block_sockets_test;
#[cfg(test)]
mod gossip_test;
#[cfg(test)]
mod guests_test;
#[cfg(test)]
mod members_test;
#[cfg(test)]
mod nat_test;
#[cfg(test)]
mod real_test;
#[cfg(test)]
mod test_peer;

pub use gossip::gossip_config;
pub use metrics::NetMetrics;
pub use real::RealNet;
pub use settings::check_announced;
pub use settings::{NetSettings, StartError, check_address, check_relay};

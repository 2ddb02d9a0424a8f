//! The encrypted, multiplexed transports: TCP, QUIC and relay circuits.
//!
//! The wire format is standard libp2p. Shoal changes only the preferences (TLS before Noise on CPUs
//! with AES instructions, TCP before QUIC) and the multiplexer's limits. Together these halve the
//! measured CPU time per byte.

mod dialling;
mod gather;
mod muxer;
mod read_ahead;
mod security;
mod stack;
mod tls;

#[cfg(test)]
pub(super) use stack::build;
pub(super) use stack::{TransportOptions, check_is_free, is_absent_ipv6, with_relay};

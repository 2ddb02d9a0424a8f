//! How bytes get to another peer: TCP or QUIC, encrypted and multiplexed.
//!
//! The wire is plain libp2p. What is our own is the order of what is offered (TLS with AES before Noise where
//! the processor has AES, TCP before QUIC) and the bounds of the multiplexer: measured, they halve the
//! processor time per byte.
//! Never: decides whether a peer may connect.

mod dialling;
mod gather;
mod muxer;
mod read_ahead;
mod security;
mod stack;
mod tls;

#[cfg(test)]
pub(super) use stack::build;
pub(super) use stack::{Stack, check_is_free, is_absent_ipv6, with_relay};

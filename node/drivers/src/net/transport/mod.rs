//! The encrypted, multiplexed transports: TCP, QUIC and relay circuits.
//!
//! The wire format is standard libp2p. Shoal changes only the preferences (TLS before Noise on CPUs
//! with AES instructions, TCP before QUIC) and the multiplexer's limits. Together these halve the
//! measured CPU time per byte. Between members, blocks also get sockets without a multiplexer.

mod block_socket;
mod dialling;
mod gather;
mod metering;
mod muxer;
mod names;
mod off_link;
mod punch_port;
mod read_ahead;
mod security;
mod stack;
mod tcp_state;
mod tls;

pub(super) use block_socket::{BlockSocket, Encrypted, SocketPort, is_block_socket};
pub(super) use metering::metered;
pub(super) use names::{is_named, numeric};
pub(super) use off_link::{OffLinkFilter, PrivateAddresses};
pub(super) use punch_port::{PunchPorts, punch_port_of, quic_address};
#[cfg(test)]
pub(super) use stack::build;
pub(super) use stack::{
    HANDSHAKE_TIMEOUT, TransportOptions, check_is_free, is_absent_ipv6, is_wrong_peer, socket_port,
    with_punch_port, with_relay,
};
pub(super) use tcp_state::TcpEnds;

//! The network's settings, address validation and startup errors.

use libp2p::multiaddr::Protocol;
use protocol_base::address::{is_host_name, parse_host};

use super::addresses::is_usable;
use super::identity::SecretKey;

/// Longest announced address. It leaves room for a peer id and `/p2p-circuit` within
/// [`protocol_base::limits::ADDRESS_BYTES_MAX`].
const ANNOUNCED_BYTES_MAX: usize = 128;

/// The network's settings.
#[derive(Clone, Debug)]
pub struct NetSettings {
    /// This peer's identity.
    pub key: SecretKey,
    /// Multiaddresses to listen on: TCP or QUIC (`/ip4/0.0.0.0/tcp/4101`, `/ip4/0.0.0.0/udp/4101/quic-v1`).
    pub listen: Vec<String>,
    /// Multiaddresses of bootstrap peers, with or without a `/p2p/<id>` suffix.
    pub bootstrap: Vec<String>,
    /// Whether to find peers on the local network by multicast; ignored when every listen address is loopback.
    pub mdns: bool,
    /// Total bandwidth for serving public content to other clusters, in bytes per second. One peer
    /// may use half of it. Relaying for non-members has a separate allowance of the same size.
    pub guest_rate: u64,
    /// Connections above which non-members are refused.
    pub connections_max: u32,
    /// Anonymous memory of the process, in bytes, above which non-members are refused.
    pub memory_bytes_max: usize,
    /// Multiaddresses or bare hosts to advertise ahead of the listening addresses.
    pub announce: Vec<String>,
    /// Whether to ask the router to forward the listening ports, through UPnP.
    pub upnp: bool,
    /// Relays on which to hold a reservation. Each address ends in `/p2p/<id>`.
    pub relays: Vec<String>,
    /// Peers of other clusters that may use this peer as their relay. They get no other right.
    pub relay_for: Vec<protocol_base::PeerId>,
    /// The multi-threaded runtime that serves the connections. Sharing that of the network's users
    /// saves two thread handoffs per message. By default the network starts its own.
    pub runtime: Option<tokio::runtime::Handle>,
}

impl NetSettings {
    /// Returns the settings of a network that only dials, and has no limits.
    #[must_use]
    pub const fn new(key: SecretKey) -> Self {
        Self {
            key,
            listen: Vec::new(),
            bootstrap: Vec::new(),
            mdns: false,
            guest_rate: 0,
            connections_max: u32::MAX,
            memory_bytes_max: usize::MAX,
            announce: Vec::new(),
            upnp: false,
            relays: Vec::new(),
            relay_for: Vec::new(),
            runtime: None,
        }
    }
}

/// Turns a bare host into a multiaddress without a port, and leaves any other text alone.
pub(super) fn with_bare_host(announced: &str) -> String {
    parse_host(announced).unwrap_or_else(|_| announced.to_owned())
}

/// Checks that other peers could dial `text`, and otherwise returns the reason.
///
/// # Errors
/// The address is malformed or cannot be dialled.
pub fn check_announced(text: &str) -> Result<(), String> {
    if !text.starts_with('/') {
        return parse_host(text).map(drop);
    }
    let address: libp2p::Multiaddr =
        text.parse().map_err(|error: libp2p::multiaddr::Error| error.to_string())?;
    if text.len() > ANNOUNCED_BYTES_MAX {
        return Err(format!("it is longer than {ANNOUNCED_BYTES_MAX} bytes"));
    }
    if address.iter().any(|part| matches!(part, Protocol::P2p(_) | Protocol::P2pCircuit)) {
        return Err("omit the /p2p part, which is added automatically".to_owned());
    }
    if let Some(Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name)) =
        address.iter().next()
        && !is_host_name(&name)
    {
        return Err(format!("{name:?} is not a valid host name"));
    }
    if !is_usable(&address) {
        return Err("other peers cannot dial it; give a specific host, followed by /tcp/PORT or \
                    /udp/PORT/quic-v1 with a port other than 0"
            .to_owned());
    }
    Ok(())
}

/// Checks that `text` can name a relay, and otherwise returns the reason.
///
/// # Errors
/// The address is malformed, cannot be dialled or names no peer.
pub fn check_relay(text: &str) -> Result<(), String> {
    const FORM: &str = "use the form /dns4/HOST/tcp/PORT/p2p/PEER_ID, with the relay's peer id";
    let mut address: libp2p::Multiaddr = text.parse().map_err(|_| FORM)?;
    let Some(Protocol::P2p(peer)) = address.pop() else { return Err(FORM.to_owned()) };
    if !is_usable(&address) {
        return Err(FORM.to_owned());
    }
    if super::identity::peer_from_libp2p(&peer).is_none() {
        return Err("the relay's key is not an Ed25519 key".to_owned());
    }
    // Every Ed25519 peer id has the same length.
    if !protocol_base::wire::is_address(&format!("{text}/p2p-circuit/p2p/{peer}")) {
        return Err("the host name is too long".to_owned());
    }
    Ok(())
}

/// Checks that `text` is a multiaddress with a TCP or UDP port.
///
/// # Errors
/// A short reason, for use in an error message.
pub fn check_address(text: &str) -> Result<(), String> {
    let address: libp2p::Multiaddr =
        text.parse().map_err(|error: libp2p::multiaddr::Error| error.to_string())?;
    let has_port = |part| matches!(part, Protocol::Tcp(_) | Protocol::Udp(_));
    if address.iter().any(has_port) { Ok(()) } else { Err("the address has no port".to_owned()) }
}

/// Why the network did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A setting is not a valid multiaddress.
    #[error("{address:?} is not a multiaddress")]
    Address {
        /// The invalid value.
        address: String,
    },
    /// A listen address is in use, not local, or of an unsupported kind.
    #[error("cannot listen on {address}")]
    Listen {
        /// The address.
        address: String,
        /// The underlying error.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// Threads, a resolver or sockets could not be created, or the key is unusable.
    #[error("cannot initialize the network")]
    Setup {
        /// The underlying error.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

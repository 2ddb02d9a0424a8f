//! Builds the transport: TCP with TLS or Noise and Yamux, QUIC, relay circuits and DNS resolution.

use std::future::ready;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::{Boxed, PortUse, Transport};
use libp2p::core::upgrade::Version;
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::DialError;
use libp2p::{Multiaddr, PeerId, noise, quic, relay, tcp};
use socket2::SockRef;
use tokio::sync::mpsc;
use tracing::debug;

use super::block_socket::{BlockSocket, SocketPort, YamuxOrSocket};
use super::dialling::DialPolicy;
use super::muxer::YamuxUpgrade;
use super::names::WithNames;
use super::punch_port::{PunchPort, PunchPorts};
use super::read_ahead::ReadAhead;
use super::security::{Security, processor_has_aes};
use super::tls::Tls;
use crate::net::addresses::peer_of;
use crate::net::members::MemberSet;
use crate::net::settings::StartError;

/// Timeout for setting up encryption and multiplexing, inbound or outbound.
pub(in crate::net) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Delay before dialling over QUIC, which uses 50% more CPU per byte than TCP. It covers three
/// round trips of 80 ms, so TCP wins wherever it works.
const TCP_HEAD_START: Duration = Duration::from_millis(250);

/// Delay before dialling through a relay.
const DIRECT_HEAD_START: Duration = Duration::from_millis(500);

/// When to retry a refused TCP dial. This is just before the QUIC dial, in case the peer has
/// started in the meantime.
const TCP_RETRY_AFTER: Duration = Duration::from_millis(200);

/// QUIC handshake timeout: enough for a round trip around the world, but shorter than the first
/// retransmission. A starting peer would respond to that retransmission before TCP is retried. It
/// would then stay on QUIC, which costs more CPU and takes seconds to detect a killed process. If a
/// packet is lost, the next dial recovers.
const QUIC_HANDSHAKE_TIMEOUT: Duration = Duration::from_millis(900);

/// Idle timeout of a QUIC connection. It is the only way to detect a killed process, so pending
/// requests to one wait this long.
const QUIC_IDLE_TIMEOUT_MS: u32 = 4_000;

/// Timeouts on the hole-punching port. They allow for loss and full queues on a home's uplink.
const PUNCH_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(4);
const PUNCH_IDLE_TIMEOUT_MS: u32 = 10_000;

const WRONG_PEER: &str = "a different peer responded";

/// The receive window of a QUIC stream. The two streams that carry blocks must leave room in the
/// connection's send window of 10 MB, or they would block heartbeats on a slow link.
const QUIC_STREAM_WINDOW_BYTES: u32 = 4 << 20;

/// Transport parameters that tests and benchmarks vary.
#[derive(Clone, Copy, Debug)]
pub(in crate::net) struct TransportOptions {
    /// Whether to offer TLS before Noise.
    pub(in crate::net) tls: bool,
    /// Largest Yamux frame payload, in bytes.
    pub(in crate::net) split_bytes: usize,
}

impl TransportOptions {
    /// Returns the fastest parameters for this CPU.
    pub(in crate::net) fn fastest() -> Self {
        Self { tls: processor_has_aes(), split_bytes: SPLIT_BYTES }
    }
}

/// Largest Yamux frame payload. With its header it fills four TLS records, the most that the TLS
/// library accepts in one write. Larger frames would gain little and delay other streams.
const SPLIT_BYTES: usize = (64 << 10) - YAMUX_HEADER_BYTES;

const YAMUX_HEADER_BYTES: usize = 12;

/// Returns the TCP and QUIC transport, which also dials host names. Must be called within a Tokio
/// runtime. Without a `port`, it refuses block sockets.
///
/// # Errors
/// [`StartError::Setup`]
pub(in crate::net) fn build(
    key: &Keypair,
    stack: TransportOptions,
    port: Option<&SocketPort>,
) -> Result<Boxed<(PeerId, StreamMuxerBox)>, StartError> {
    Ok(WithNames::new(without_dns(key, stack, port.cloned())?).boxed())
}

/// Like [`build`], but also dials and listens through relays.
///
/// # Errors
/// [`StartError::Setup`]
pub(in crate::net) fn with_relay(
    key: &Keypair,
    stack: TransportOptions,
    port: Option<&SocketPort>,
    circuits: relay::client::Transport,
) -> Result<Boxed<(PeerId, StreamMuxerBox)>, StartError> {
    let relayed = circuits
        .map(|circuit, _| ReadAhead::new(circuit))
        .upgrade(Version::V1Lazy)
        .authenticate(security(key, stack)?)
        .multiplex(YamuxUpgrade::new(stack.split_bytes))
        .timeout(HANDSHAKE_TIMEOUT)
        .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer)))
        .boxed();
    let relayed = DialPolicy {
        inner: relayed,
        delay: DIRECT_HEAD_START,
        retry_after: None,
        port: PortUse::New,
    };
    // The relay comes first, because the other transport accepts every address that starts with a name.
    let either =
        relayed.or_transport(build(key, stack, port)?).map(|output, _| output.into_inner());
    // Homes reuse private addresses. libp2p would abandon a peer's other addresses as soon as a
    // different peer responded at one of them.
    let checked = either.boxed().and_then(|(peer, muxer), endpoint| {
        let is_wrong = peer_of(endpoint.get_remote_address()).is_some_and(|named| named != peer);
        ready(if is_wrong { Err(io::Error::other(WRONG_PEER)) } else { Ok((peer, muxer)) })
    });
    Ok(checked.boxed())
}

/// Returns the port through which the block sockets of `members` reach `opened`.
///
/// # Errors
/// [`StartError::Setup`]
pub(in crate::net) fn socket_port(
    key: &Keypair,
    stack: TransportOptions,
    members: MemberSet,
    opened: mpsc::Sender<BlockSocket>,
) -> Result<SocketPort, StartError> {
    Ok(SocketPort { security: security(key, stack)?, members, opened })
}

fn security(key: &Keypair, stack: TransportOptions) -> Result<Security, StartError> {
    let tls = stack.tls.then(|| Tls::new(key)).transpose().map_err(setup)?;
    Ok(Security::new(tls, noise::Config::new(key).map_err(setup)?))
}

/// Returns whether a dial reached a peer other than the one that it named.
pub(in crate::net) fn is_wrong_peer(error: &DialError) -> bool {
    // libp2p's error wrappers expose the cause only through `Debug`.
    matches!(error, DialError::WrongPeerId { .. }) || format!("{error:?}").contains(WRONG_PEER)
}

/// Adds a [`PunchPort`], which the swarm task opens through `ports`.
pub(in crate::net) fn with_punch_port(
    key: &Keypair,
    ports: PunchPorts,
    others: Boxed<(PeerId, StreamMuxerBox)>,
) -> Boxed<(PeerId, StreamMuxerBox)> {
    let inner = quic_transport(key, PUNCH_HANDSHAKE_TIMEOUT, PUNCH_IDLE_TIMEOUT_MS);
    let port = PunchPort { inner, ports };
    port.or_transport(others).map(|output, _| output.into_inner()).boxed()
}

fn quic_transport(
    key: &Keypair,
    handshake_timeout: Duration,
    idle_timeout_ms: u32,
) -> DialPolicy<Boxed<(PeerId, StreamMuxerBox)>> {
    let mut config = quic::Config::new(key);
    config.handshake_timeout = handshake_timeout;
    config.max_idle_timeout = idle_timeout_ms;
    // A keep-alive restarts the idle timer, so a lost one has the whole timeout to be sent again.
    // Keep-alives are most of an idle link's traffic. Members never need one, because they ping.
    // The interval differs between peers, so that only one end of a connection sends them.
    let id = key.public().to_peer_id().to_bytes();
    let permille = 500 + id.last().map_or(0, |byte| u32::from(*byte));
    config.keep_alive_interval = Duration::from_micros((idle_timeout_ms * permille).into());
    config.max_stream_data = QUIC_STREAM_WINDOW_BYTES;
    let inner = quic::tokio::Transport::new(config)
        .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer)))
        .boxed();
    DialPolicy { inner, delay: TCP_HEAD_START, retry_after: None, port: PortUse::Reuse }
}

/// Returns the TCP and QUIC transport without DNS resolution.
fn without_dns(
    key: &Keypair,
    stack: TransportOptions,
    port: Option<SocketPort>,
) -> Result<Boxed<(PeerId, StreamMuxerBox)>, StartError> {
    let yamux = YamuxUpgrade::new(stack.split_bytes);
    let tcp = tcp::tokio::Transport::new(tcp::Config::default().nodelay(true))
        .map(|stream, _| with_linear_retransmission(stream))
        .upgrade(Version::V1Lazy)
        .authenticate(security(key, stack)?)
        .multiplex_ext(move |peer, end| YamuxOrSocket::new(yamux, port.as_ref(), *peer, end))
        .timeout(HANDSHAKE_TIMEOUT)
        .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer)));
    let either = quic_transport(key, QUIC_HANDSHAKE_TIMEOUT, QUIC_IDLE_TIMEOUT_MS)
        // Dial from a new port. Simultaneous dials between listening ports would merge into one
        // connection with two clients.
        .or_transport(DialPolicy {
            inner: tcp,
            delay: Duration::ZERO,
            retry_after: Some(TCP_RETRY_AFTER),
            port: PortUse::New,
        })
        .map(|output, _| output.into_inner());
    Ok(either.boxed())
}

/// Turns off exponential backoff while few packets are in flight. Block transfers fill a slow
/// link's queue, and three consecutive drops would otherwise delay a heartbeat past an election.
pub(super) fn with_linear_retransmission(stream: tcp::tokio::TcpStream) -> tcp::tokio::TcpStream {
    if let Err(err) = SockRef::from(&stream.0).set_tcp_thin_linear_timeouts(true) {
        debug!(%err, "cannot enable linear TCP retransmission");
    }
    stream
}

/// Checks that no other process listens on a TCP address.
///
/// libp2p enables port reuse, so a second peer on the same port would start and receive half of the
/// connections.
///
/// # Errors
/// The error from binding the address exclusively.
pub(in crate::net) fn check_is_free(address: &Multiaddr) -> io::Result<()> {
    let mut parts = address.iter();
    let ip = match parts.next() {
        Some(Protocol::Ip4(ip)) => IpAddr::from(ip),
        Some(Protocol::Ip6(ip)) => IpAddr::from(ip),
        _ => return Ok(()),
    };
    match parts.next() {
        Some(Protocol::Tcp(port)) if port != 0 => {
            std::net::TcpListener::bind((ip, port)).map(|_| ())
        }
        _ => Ok(()),
    }
}

/// Returns whether binding `::` failed because the machine has no IPv6.
pub(in crate::net) fn is_absent_ipv6(address: &Multiaddr, error: &io::Error) -> bool {
    let any = matches!(address.iter().next(), Some(Protocol::Ip6(ip)) if ip.is_unspecified());
    let absent = [rustix::io::Errno::AFNOSUPPORT, rustix::io::Errno::ADDRNOTAVAIL];
    any && absent.iter().any(|errno| error.raw_os_error() == Some(errno.raw_os_error()))
}

fn setup(source: impl std::error::Error + Send + Sync + 'static) -> StartError {
    StartError::Setup { source: Box::new(source) }
}

#[cfg(test)]
mod tests {
    use libp2p::Multiaddr;
    use libp2p::core::Endpoint;
    use libp2p::core::transport::{DialOpts, PortUse, Transport as _};

    use super::{TransportOptions, build};
    use crate::net::identity::{generate, keypair};

    #[tokio::test]
    async fn quic_dial_times_out_before_retransmitting() {
        let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        silent.set_nonblocking(true).unwrap();
        let port = silent.local_addr().unwrap().port();
        let address: Multiaddr = format!("/ip4/127.0.0.1/udp/{port}/quic-v1").parse().unwrap();
        let mut transport =
            build(&keypair(&generate()), TransportOptions::fastest(), None).unwrap();
        let options = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
        assert!(transport.dial(address, options).unwrap().await.is_err());
        // A busy machine may send the handshake twice, with up to two packets each time.
        let packets = std::iter::from_fn(|| silent.recv(&mut [0; 2_000]).ok()).count();
        assert!((1..=3).contains(&packets), "{packets} packets");
    }
}

//! Dials and accepts block sockets: TCP connections that carry one traffic class without a
//! multiplexer.
//!
//! A block socket uses the peer port and libp2p's usual handshake. It then negotiates its class
//! where another connection would negotiate Yamux, so an older peer simply refuses it. The listener
//! sends one byte once it has adopted the socket. Until then, the dialler sends no frame.

use std::future::{Ready, ready};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use libp2p::core::ConnectedPoint;
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo};
use libp2p::multiaddr::Protocol;
use libp2p::swarm::ListenError;
use libp2p::{Multiaddr, PeerId, StreamProtocol, tcp};
use multistream_select::{NegotiationError, Version, dialer_select_proto};
use protocol_base::wire::Class;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::sync::mpsc;

use super::muxer::{Muxer, YamuxUpgrade};
use super::security::Security;
use super::stack::with_linear_retransmission;
use super::tcp_state::TcpEnds;
use crate::net::addresses::ip_of;
use crate::net::members::MemberSet;

const PROTOCOLS: [(Class, &str); 2] =
    [(Class::Bulk, "/shoal/socket/bulk/1"), (Class::Background, "/shoal/socket/background/1")];

/// A socket carries no pings. Keep-alives hold its place in routers, some of which forget a flow
/// after 30 s, and it fails when the peer has acknowledged nothing for [`SILENCE_MAX`].
/// `net::silence` notices much sooner if only the socket has failed.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(20);
const SILENCE_MAX: Duration = Duration::from_secs(60);

const HANDED_OVER: &str = "the connection became a block socket";

/// A socket that is encrypted with TLS or Noise.
pub(in crate::net) trait Encrypted: AsyncRead + AsyncWrite + Send + Unpin {}

impl<C: AsyncRead + AsyncWrite + Send + Unpin> Encrypted for C {}

/// A block socket to an authenticated peer.
pub(in crate::net) struct BlockSocket {
    pub(in crate::net) peer: PeerId,
    pub(in crate::net) class: Class,
    pub(in crate::net) ends: TcpEnds,
    is_inbound: bool,
    socket: Box<dyn Encrypted>,
}

impl BlockSocket {
    /// Tells a dialler that it may send frames, and returns the socket.
    pub(in crate::net) async fn confirm(mut self) -> io::Result<Box<dyn Encrypted>> {
        if self.is_inbound {
            self.socket.write_all(&[0]).await?;
            self.socket.flush().await?;
        }
        Ok(self.socket)
    }
}

/// Passes new block sockets to the swarm task.
#[derive(Clone)]
pub(in crate::net) struct SocketPort {
    pub(super) security: Security,
    pub(super) members: MemberSet,
    pub(super) opened: mpsc::Sender<BlockSocket>,
}

impl SocketPort {
    pub(in crate::net) fn other_members(&self) -> usize {
        self.members.count().saturating_sub(1)
    }

    /// Opens a block socket to `peer`. Fails with `Unsupported` if another attempt is pointless.
    pub(in crate::net) async fn dial(
        self,
        peer: PeerId,
        class: Class,
        address: &Multiaddr,
    ) -> io::Result<()> {
        let stream = connect(address).await?;
        let ends = TcpEnds { local: stream.0.local_addr()?, remote: stream.0.peer_addr()? };
        let handshakes: Vec<_> = self.security.protocol_info().map(StreamProtocol::new).collect();
        let (chosen, stream) = dialer_select_proto(stream, handshakes, Version::V1).await?;
        let (remote, secured) = self.security.connect(stream, chosen.as_ref()).await?;
        if remote != peer {
            return Err(io::Error::other("a different peer responded"));
        }
        let name = PROTOCOLS.iter().find(|(of, _)| *of == class);
        let name = name.map(|(_, name)| StreamProtocol::new(name));
        let (_, mut socket) = match dialer_select_proto(secured, name, Version::V1).await {
            Err(refusal @ NegotiationError::Failed) => {
                return Err(io::Error::new(io::ErrorKind::Unsupported, refusal));
            }
            negotiated => negotiated?,
        };
        socket.read_exact(&mut [0]).await?;
        let socket = BlockSocket { peer, class, ends, is_inbound: false, socket: Box::new(socket) };
        self.opened.send(socket).await.map_err(|_| io::Error::other("the network has stopped"))
    }
}

async fn connect(address: &Multiaddr) -> io::Result<tcp::tokio::TcpStream> {
    let unsupported = || io::Error::new(io::ErrorKind::Unsupported, "not a TCP address");
    let Some(Protocol::Tcp(port)) = address.iter().nth(1) else { return Err(unsupported()) };
    let host = match address.iter().next() {
        Some(Protocol::Ip4(ip)) => ip.to_string(),
        Some(Protocol::Ip6(ip)) => ip.to_string(),
        Some(Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name)) => name.to_string(),
        _ => return Err(unsupported()),
    };
    let stream = TcpStream::connect((host, port)).await?;
    stream.set_nodelay(true)?;
    let options = SockRef::from(&stream);
    let keep_alive =
        TcpKeepalive::new().with_time(KEEP_ALIVE_INTERVAL).with_interval(KEEP_ALIVE_INTERVAL);
    options.set_tcp_keepalive(&keep_alive)?;
    options.set_tcp_user_timeout(Some(SILENCE_MAX))?;
    Ok(with_linear_retransmission(tcp::tokio::TcpStream(stream)))
}

/// The upgrade of an encrypted TCP connection. It offers Yamux, and block sockets to members that dial.
#[derive(Clone)]
pub(super) struct YamuxOrSocket {
    yamux: YamuxUpgrade,
    peer: PeerId,
    opened: Option<(mpsc::Sender<BlockSocket>, TcpEnds)>,
}

impl YamuxOrSocket {
    pub(super) fn new(
        yamux: YamuxUpgrade,
        port: Option<&SocketPort>,
        peer: PeerId,
        endpoint: &ConnectedPoint,
    ) -> Self {
        let port = port.filter(|port| port.members.contains(&peer));
        Self {
            yamux,
            peer,
            opened: port.map(|port| port.opened.clone()).zip(inbound_ends(endpoint)),
        }
    }
}

/// Returns `None` for a connection that this peer dialled.
fn inbound_ends(endpoint: &ConnectedPoint) -> Option<TcpEnds> {
    let ConnectedPoint::Listener { local_addr, send_back_addr } = endpoint else { return None };
    let end = |address: &Multiaddr| {
        let Protocol::Tcp(port) = address.iter().nth(1)? else { return None };
        Some(SocketAddr::new(ip_of(address)?, port))
    };
    Some(TcpEnds { local: end(local_addr)?, remote: end(send_back_addr)? })
}

impl UpgradeInfo for YamuxOrSocket {
    type Info = &'static str;
    type InfoIter = Vec<&'static str>;

    fn protocol_info(&self) -> Self::InfoIter {
        let sockets = self.opened.iter().flat_map(|_| PROTOCOLS.map(|(_, name)| name));
        self.yamux.protocol_info().chain(sockets).collect()
    }
}

impl<C: Encrypted + 'static> InboundConnectionUpgrade<C> for YamuxOrSocket {
    type Output = Muxer<C>;
    type Error = io::Error;
    type Future = Ready<io::Result<Muxer<C>>>;

    /// The swarm has no other way to give up a connection than an error.
    fn upgrade_inbound(self, socket: C, name: &'static str) -> Self::Future {
        let class = PROTOCOLS.iter().find(|(_, own)| *own == name).map(|(class, _)| *class);
        let (Some(class), Some((opened, ends))) = (class, self.opened) else {
            return ready(Ok(self.yamux.start(socket, yamux::Mode::Server)));
        };
        let socket = BlockSocket {
            peer: self.peer,
            class,
            ends,
            is_inbound: true,
            socket: Box::new(socket),
        };
        let reason = opened.try_send(socket).map_or("too many block sockets", |()| HANDED_OVER);
        ready(Err(io::Error::other(reason)))
    }
}

impl<C: Encrypted> OutboundConnectionUpgrade<C> for YamuxOrSocket {
    type Output = Muxer<C>;
    type Error = io::Error;
    type Future = Ready<io::Result<Muxer<C>>>;

    fn upgrade_outbound(self, socket: C, _: &'static str) -> Self::Future {
        ready(Ok(self.yamux.start(socket, yamux::Mode::Client)))
    }
}

/// Returns whether an incoming connection has only left the swarm to become a block socket.
pub(in crate::net) fn is_block_socket(error: &ListenError) -> bool {
    // libp2p's error wrappers expose the cause only through `Debug`.
    format!("{error:?}").contains(HANDED_OVER)
}

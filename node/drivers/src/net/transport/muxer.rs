//! A `/yamux/1.0.0` multiplexer with larger writes and smaller windows than libp2p's.
//!
//! libp2p's wrapper splits writes at 16 KiB, which costs a third more CPU time, and lets one
//! connection buffer a gigabyte. This one also never drops an accepted stream; it limits their
//! number instead.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::{Ready, ready};
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready as ready_or_pending};

use futures::{AsyncRead, AsyncWrite};
use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent};
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo};
use yamux::{Config, Connection, ConnectionError, Mode, Stream};

use super::gather::CoalescedWrites;

/// Streams of one connection: three classes in each direction, and the small protocols, of which Kademlia
/// opens up to 32 in each direction. Opening one more ends the connection.
const STREAMS_MAX: usize = 96;

/// Bytes by which the receive windows of one connection may grow, together. Yamux grows a window
/// only while its reader keeps up and the round trip limits the stream.
const WINDOW_GROWTH_BYTES: usize = protocol_base::limits::CREDIT_BYTES as usize;

/// The limit on all receive windows of one connection. Yamux reserves the initial window of every
/// possible stream, and lets windows grow only into the remainder.
const WINDOW_BYTES_MAX: usize = STREAMS_MAX * yamux::DEFAULT_CREDIT as usize + WINDOW_GROWTH_BYTES;

/// The upgrade that runs Yamux on an encrypted socket.
#[derive(Clone, Debug)]
pub(super) struct YamuxUpgrade(Config);

impl YamuxUpgrade {
    /// Writes are split into frames of at most `split_bytes`.
    pub(super) fn new(split_bytes: usize) -> Self {
        let mut config = Config::default();
        config
            .set_max_num_streams(STREAMS_MAX)
            .set_max_connection_receive_window(Some(WINDOW_BYTES_MAX))
            .set_split_send_size(split_bytes);
        Self(config)
    }

    pub(super) fn start<C: AsyncRead + AsyncWrite + Unpin>(
        self,
        socket: C,
        mode: Mode,
    ) -> Muxer<C> {
        let connection = Connection::new(CoalescedWrites::new(socket), self.0, mode);
        Muxer { connection, accepted: VecDeque::new(), acceptor: None }
    }
}

impl UpgradeInfo for YamuxUpgrade {
    type Info = &'static str;
    type InfoIter = std::iter::Once<&'static str>;

    fn protocol_info(&self) -> Self::InfoIter {
        std::iter::once("/yamux/1.0.0")
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> InboundConnectionUpgrade<C> for YamuxUpgrade {
    type Output = Muxer<C>;
    type Error = Infallible;
    type Future = Ready<Result<Muxer<C>, Infallible>>;

    fn upgrade_inbound(self, socket: C, _: &'static str) -> Self::Future {
        ready(Ok(self.start(socket, Mode::Server)))
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> OutboundConnectionUpgrade<C> for YamuxUpgrade {
    type Output = Muxer<C>;
    type Error = Infallible;
    type Future = Ready<Result<Muxer<C>, Infallible>>;

    fn upgrade_outbound(self, socket: C, _: &'static str) -> Self::Future {
        ready(Ok(self.start(socket, Mode::Client)))
    }
}

/// One connection's streams.
#[derive(Debug)]
pub(super) struct Muxer<C> {
    connection: Connection<CoalescedWrites<C>>,
    /// Inbound streams that arrived during `poll`. Yamux counts them as open, so there are at most
    /// [`STREAMS_MAX`].
    accepted: VecDeque<Stream>,
    acceptor: Option<Waker>,
}

impl<C: AsyncRead + AsyncWrite + Unpin> Muxer<C> {
    /// Performs I/O in both directions until an inbound stream arrives. Yamux makes progress only
    /// through this call. It must run in libp2p's task: otherwise a negotiation could see its stream
    /// end before the connection fails, and would report that the remote refused the protocol.
    fn drive(&mut self, cx: &mut Context<'_>) -> Poll<Result<Stream, ConnectionError>> {
        let stream = ready_or_pending!(self.connection.poll_next_inbound(cx));
        Poll::Ready(stream.unwrap_or(Err(ConnectionError::Closed)))
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> StreamMuxer for Muxer<C> {
    type Substream = Stream;
    type Error = ConnectionError;

    fn poll_inbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Stream, ConnectionError>> {
        if let Some(stream) = self.accepted.pop_front() {
            return Poll::Ready(Ok(stream));
        }
        let driven = self.drive(cx);
        if driven.is_pending() {
            self.acceptor = Some(cx.waker().clone());
        }
        driven
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Stream, ConnectionError>> {
        self.connection.poll_new_outbound(cx)
    }

    /// Leaves closing to `Drop`. Yamux's graceful close waits for a remote that may be gone, and
    /// never wakes writers that are waiting for credit.
    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), ConnectionError>> {
        Poll::Ready(Ok(()))
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<StreamMuxerEvent, ConnectionError>> {
        let stream = ready_or_pending!(self.drive(cx))?;
        self.accepted.push_back(stream);
        if let Some(acceptor) = self.acceptor.take() {
            acceptor.wake();
        }
        // More I/O may be ready. Yield first, so that the connection's other work can run.
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

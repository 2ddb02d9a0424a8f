//! A `/yamux/1.0.0` multiplexer with larger writes and smaller windows than libp2p's.
//!
//! libp2p's wrapper splits writes at 16 KiB, which costs a third more CPU time, and lets one
//! connection buffer a gigabyte. This one also never drops an accepted stream; it limits their
//! number instead. Each connection has a task of its own, because libp2p's task polls every protocol
//! handler whenever it wakes, which would be twice per message.
#![expect(clippy::disallowed_methods, reason = "a driver spawns its own tasks")]

use std::convert::Infallible;
use std::future::{Ready, poll_fn, ready};
use std::pin::Pin;
use std::task::{Context, Poll, ready as ready_or_pending};

use futures::future::Fuse;
use futures::{AsyncRead, AsyncWrite, FutureExt as _};
use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent};
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;
use yamux::{Config, Connection, ConnectionError, Mode, Stream};

use super::gather::CoalescedWrites;

/// Streams of one connection: three classes in each direction, and the small protocols, of which Kademlia
/// opens up to 32 in each direction. Opening one more ends the connection.
const STREAMS_MAX: usize = 96;

/// Bytes by which the receive windows of one connection may grow, together. Yamux grows a window
/// only while its reader keeps up and the round trip limits the stream.
const WINDOW_GROWTH_BYTES: usize = protocol::limits::CREDIT_BYTES as usize;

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
}

impl UpgradeInfo for YamuxUpgrade {
    type Info = &'static str;
    type InfoIter = std::iter::Once<&'static str>;

    fn protocol_info(&self) -> Self::InfoIter {
        std::iter::once("/yamux/1.0.0")
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> InboundConnectionUpgrade<C>
    for YamuxUpgrade
{
    type Output = Muxer;
    type Error = Infallible;
    type Future = Ready<Result<Muxer, Infallible>>;

    fn upgrade_inbound(self, socket: C, _: &'static str) -> Self::Future {
        ready(Ok(Muxer::new(Connection::new(CoalescedWrites::new(socket), self.0, Mode::Server))))
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> OutboundConnectionUpgrade<C>
    for YamuxUpgrade
{
    type Output = Muxer;
    type Error = Infallible;
    type Future = Ready<Result<Muxer, Infallible>>;

    fn upgrade_outbound(self, socket: C, _: &'static str) -> Self::Future {
        ready(Ok(Muxer::new(Connection::new(CoalescedWrites::new(socket), self.0, Mode::Client))))
    }
}

/// One connection's streams. Dropping it closes the connection.
#[derive(Debug)]
pub(super) struct Muxer {
    accepted: mpsc::Receiver<Stream>,
    /// Asks the task for an outbound stream, which then arrives in `opened`.
    requests: mpsc::Sender<()>,
    opened: mpsc::Receiver<Stream>,
    is_opening: bool,
    task: Fuse<AbortOnDropHandle<ConnectionError>>,
}

impl Muxer {
    fn new<C: AsyncRead + AsyncWrite + Send + Unpin + 'static>(connection: Connection<C>) -> Self {
        // Yamux counts the streams in these channels as open, so they never overflow.
        let (accepted_in, accepted) = mpsc::channel(STREAMS_MAX);
        let (opened_in, opened) = mpsc::channel(1);
        let (requests, requests_out) = mpsc::channel(1);
        let task = tokio::spawn(drive(connection, accepted_in, requests_out, opened_in));
        let task = AbortOnDropHandle::new(task).fuse();
        Self { accepted, requests, opened, is_opening: false, task }
    }
}

/// Performs a connection's I/O in both directions, and returns the error that ends it.
async fn drive<C: AsyncRead + AsyncWrite + Unpin>(
    mut connection: Connection<C>,
    accepted: mpsc::Sender<Stream>,
    mut requests: mpsc::Receiver<()>,
    opened: mpsc::Sender<Stream>,
) -> ConnectionError {
    let mut is_requested = false;
    loop {
        let next = poll_fn(|cx| {
            is_requested = is_requested || requests.poll_recv(cx) == Poll::Ready(Some(()));
            if is_requested && let Poll::Ready(stream) = connection.poll_new_outbound(cx) {
                is_requested = false;
                return Poll::Ready((stream, &opened));
            }
            let stream = ready_or_pending!(connection.poll_next_inbound(cx));
            Poll::Ready((stream.unwrap_or(Err(ConnectionError::Closed)), &accepted))
        });
        match next.await {
            (Ok(stream), channel) => {
                if channel.send(stream).await.is_err() {
                    return ConnectionError::Closed;
                }
            }
            (Err(error), _) => return error,
        }
    }
}

impl StreamMuxer for Muxer {
    type Substream = Stream;
    type Error = ConnectionError;

    fn poll_inbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Stream, ConnectionError>> {
        self.accepted.poll_recv(cx).map(|stream| stream.ok_or(ConnectionError::Closed))
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Stream, ConnectionError>> {
        if !std::mem::replace(&mut self.is_opening, true) {
            self.requests.try_send(()).map_err(|_| ConnectionError::Closed)?;
        }
        let stream = ready_or_pending!(self.opened.poll_recv(cx));
        self.is_opening = false;
        Poll::Ready(stream.ok_or(ConnectionError::Closed))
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
        self.task.poll_unpin(cx).map(|ended| Err(ended.unwrap_or(ConnectionError::Closed)))
    }
}

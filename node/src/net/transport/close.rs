//! Bounds the time that closing a connection can take.
//!
//! libp2p reports a connection as closed only after its multiplexer has flushed. If the remote is
//! gone and the send buffer is full, that would take until TCP gives up, many minutes later.

#![expect(clippy::disallowed_methods, reason = "a driver waits by the real clock")]

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use libp2p::core::muxing::{
    StreamMuxer, StreamMuxerBox, StreamMuxerEvent, StreamMuxerExt as _, SubstreamBox,
};
use tokio::time::Sleep;

const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

struct BoundedClose {
    inner: StreamMuxerBox,
    deadline: Option<Pin<Box<Sleep>>>,
}

pub(super) fn with_close_timeout(inner: StreamMuxerBox) -> StreamMuxerBox {
    StreamMuxerBox::new(BoundedClose { inner, deadline: None })
}

impl StreamMuxer for BoundedClose {
    type Substream = SubstreamBox;
    type Error = io::Error;

    fn poll_inbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<SubstreamBox>> {
        self.inner.poll_inbound_unpin(cx)
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<SubstreamBox>> {
        self.inner.poll_outbound_unpin(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Poll::Ready(closed) = self.inner.poll_close_unpin(cx) {
            return Poll::Ready(closed);
        }
        let deadline =
            self.deadline.get_or_insert_with(|| Box::pin(tokio::time::sleep(CLOSE_TIMEOUT)));
        deadline.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into()))
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
        self.inner.poll_unpin(cx)
    }
}

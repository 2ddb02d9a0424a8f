//! Wraps every stream, to record when its connection last moved bytes and to apply [`RelayQuota`].

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use futures::{AsyncRead, AsyncWrite};
use libp2p::core::muxing::{StreamMuxer, StreamMuxerBox, StreamMuxerEvent, SubstreamBox};
use libp2p::core::transport::{Boxed, Transport as _};
use libp2p::{PeerId, relay};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Sleep, sleep};

use crate::net::activity::Activity;
use crate::net::connections::Connections;
use crate::net::members::{MemberSet, Role};
use crate::net::nat::RelayQuota;

/// Meters the streams of `transport`. `relay_rate` is in bytes per second.
pub(in crate::net) fn metered(
    transport: Boxed<(PeerId, StreamMuxerBox)>,
    connections: Connections,
    members: MemberSet,
    relay_rate: u64,
) -> Boxed<(PeerId, StreamMuxerBox)> {
    let quota = Arc::new(RelayQuota::new(relay_rate, Instant::now()));
    let metered = transport.map(move |(peer, inner), endpoint| {
        let activity = connections.track(peer, endpoint.get_remote_address().clone());
        let meter = Arc::new(Meter { peer, members, activity, quota });
        (peer, StreamMuxerBox::new(MeteredMuxer { inner, meter }))
    });
    metered.boxed()
}

/// The state that the streams of one connection share.
struct Meter {
    peer: PeerId,
    members: MemberSet,
    activity: Arc<Activity>,
    quota: Arc<RelayQuota>,
}

struct MeteredMuxer {
    inner: StreamMuxerBox,
    meter: Arc<Meter>,
}

impl MeteredMuxer {
    fn wrap(&self, inner: SubstreamBox, is_inbound: bool) -> MeteredStream {
        let meter = Arc::clone(&self.meter);
        MeteredStream { inner, meter, is_inbound, is_limited: false, _slot: None, pause: None }
    }
}

impl StreamMuxer for MeteredMuxer {
    type Substream = MeteredStream;
    type Error = io::Error;

    fn poll_inbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<MeteredStream>> {
        Pin::new(&mut self.inner).poll_inbound(cx).map_ok(|stream| self.wrap(stream, true))
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<MeteredStream>> {
        Pin::new(&mut self.inner).poll_outbound(cx).map_ok(|stream| self.wrap(stream, false))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
        Pin::new(&mut self.inner).poll(cx)
    }
}

struct MeteredStream {
    inner: SubstreamBox,
    meter: Arc<Meter>,
    is_inbound: bool,
    /// Whether the stream is a non-member's half of a circuit through this peer.
    is_limited: bool,
    _slot: Option<OwnedSemaphorePermit>,
    pause: Option<Pin<Box<Sleep>>>,
}

impl MeteredStream {
    /// Recognises a relay stream by the line with which this peer confirms or proposes its protocol.
    /// The remote peer cannot disguise that line.
    fn limit_if_relaying(&mut self, written: &[u8]) -> io::Result<()> {
        let name =
            if self.is_inbound { relay::HOP_PROTOCOL_NAME } else { relay::STOP_PROTOCOL_NAME };
        let name: &str = name.as_ref();
        let line = written.strip_suffix(b"\n");
        if self.is_limited || !line.is_some_and(|line| line.ends_with(name.as_bytes())) {
            return Ok(());
        }
        let role = self.meter.members.relaying_role(&self.meter.peer);
        if role != Role::Member {
            self._slot = self.is_inbound.then(|| self.meter.quota.take_slot(role)).transpose()?;
            self.is_limited = true;
        }
        Ok(())
    }
}

impl AsyncRead for MeteredStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(cx));
            self.pause = None;
        }
        let bytes = ready!(Pin::new(&mut self.inner).poll_read(cx, buffer))?;
        let now = Instant::now();
        self.meter.activity.record_read(bytes, now);
        if self.is_limited {
            let pause = self.meter.quota.charge(bytes, now);
            self.pause = (!pause.is_zero()).then(|| Box::pin(sleep(pause)));
        }
        Poll::Ready(Ok(bytes))
    }
}

impl AsyncWrite for MeteredStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.limit_if_relaying(buffer)?;
        let bytes = ready!(Pin::new(&mut self.inner).poll_write(cx, buffer))?;
        self.meter.activity.record_transfer(bytes, Instant::now());
        Poll::Ready(Ok(bytes))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}

//! Reads and writes length-prefixed guest requests and responses.
//!
//! A buffer is allocated only after its length passes the limit, and a long request also needs a
//! permit. Every read and write has a timeout that grows with its bytes.
//!
//! A *guest* is a peer that is not a member of this cluster, such as a joining peer or a reader of public content.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::io;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use libp2p::StreamProtocol;
use libp2p::request_response::Codec;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout, timeout_at};

use super::Limits;
use super::progress::{Progress, time_for};
use super::slots::Slot;

/// A request. A long inbound one holds a read permit.
#[derive(Debug)]
pub(in crate::net) struct Request {
    pub(super) bytes: Bytes,
    pub(super) permit: Option<OwnedSemaphorePermit>,
    /// Shared by the outbound requests to one peer.
    pub(super) progress: Progress,
}

/// A response. An outbound one holds its permit until it has been written.
#[derive(Debug)]
pub(in crate::net) struct Response {
    pub(super) bytes: Bytes,
    pub(super) permit: Option<Slot>,
    /// Counts against the guest's concurrent requests for as long as the permit is held.
    pub(super) open: Arc<()>,
}

/// Requests up to this size, such as searches and block reads, need no permit, so stalled long
/// requests cannot block them. The stream limit per connection bounds their number.
const SHORT_BYTES: usize = 1 << 10;

/// The unit in which progress is checked. Yamux delivers whole frames of this size.
const CHUNK_BYTES: usize = 64 << 10;

/// The libp2p codec of one guest protocol. Each stream has a clone, and they share the read permits.
#[derive(Clone, Debug)]
pub(in crate::net) struct GuestCodec {
    read_permits: Arc<Semaphore>,
    request_bytes_max: usize,
    response_bytes_max: usize,
    /// The length and progress of the request that this stream has sent.
    sent: (usize, Progress),
    turn: Option<Arc<OwnedSemaphorePermit>>,
}

impl GuestCodec {
    pub(super) fn new(limits: &Limits) -> Self {
        let Limits { request_bytes_max, response_bytes_max, read_permits, .. } = *limits;
        Self {
            read_permits: Arc::new(Semaphore::new(read_permits)),
            request_bytes_max,
            response_bytes_max,
            sent: (0, Progress::default()),
            turn: None,
        }
    }
}

impl Codec for GuestCodec {
    type Protocol = StreamProtocol;
    type Request = Request;
    type Response = Response;

    async fn read_request<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Request>
    where
        T: AsyncRead + Unpin + Send,
    {
        // Read the length before taking a permit, or idle streams could hold all of them.
        let length = timeout(time_for(0), read_length(io, self.request_bytes_max)).await??;
        let permit =
            || Arc::clone(&self.read_permits).try_acquire_owned().map_err(io::Error::other);
        let permit = if length > SHORT_BYTES { Some(permit()?) } else { None };
        Ok(Request { bytes: read_all(io, length).await?, permit, progress: Progress::default() })
    }

    async fn read_response<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Response>
    where
        T: AsyncRead + Unpin + Send,
    {
        let _turn = self.turn.take();
        let (request_bytes, progress) = &self.sent;
        let length = read_length(io, self.response_bytes_max);
        let length = progress.unless_stalled(*request_bytes, length).await;
        let length = length.ok_or(io::ErrorKind::TimedOut)??;
        let _arriving = progress.arriving();
        Ok(Response { bytes: read_all(io, length).await?, permit: None, open: Arc::default() })
    }

    async fn write_request<T>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        request: Request,
    ) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        self.turn = request.progress.turn().await.map(Arc::new);
        self.sent = (request.bytes.len(), request.progress);
        write(io, &request.bytes).await
    }

    async fn write_response<T>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        response: Response,
    ) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        let Response { bytes, permit, open: _open } = response;
        let Some(slot) = permit else { return write(io, &bytes).await };
        tokio::select! {
            biased; // a finished response frees its slot anyway
            written = write(io, &bytes) => written,
            () = slot.evicted() => Err(io::ErrorKind::TimedOut.into()),
        }
    }
}

async fn read_length(io: &mut (impl AsyncRead + Unpin), bytes_max: usize) -> io::Result<usize> {
    let mut length = [0; 4];
    io.read_exact(&mut length).await?;
    let length = u32::from_be_bytes(length) as usize;
    if length > bytes_max {
        return Err(io::Error::other(format!(
            "message of {length} bytes exceeds the limit of {bytes_max}"
        )));
    }
    Ok(length)
}

async fn read_all(io: &mut (impl AsyncRead + Unpin), length: usize) -> io::Result<Bytes> {
    let mut bytes = BytesMut::zeroed(length);
    for chunk in bytes.chunks_mut(CHUNK_BYTES) {
        timeout(time_for(chunk.len()), io.read_exact(chunk)).await??;
    }
    Ok(bytes.freeze())
}

/// The timeout covers all bytes so far, because buffers and flow control accept them in bursts.
async fn write(io: &mut (impl AsyncWrite + Unpin), bytes: &Bytes) -> io::Result<()> {
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?.to_be_bytes();
    let started = Instant::now();
    let mut written = 0;
    for part in [&length[..]].into_iter().chain(bytes.chunks(CHUNK_BYTES)) {
        written += part.len();
        timeout_at(started + time_for(written), io.write_all(part)).await??;
    }
    timeout_at(started + time_for(written), io.flush()).await?
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use bytes::Bytes;
    use futures::io::Cursor;
    use libp2p::request_response::Codec as _;
    use node_runtime::env::GuestProtocol;
    use protocol_base::limits::{JOIN_REQUEST_BYTES_MAX, JOIN_RESPONSE_BYTES_MAX};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
    use tokio::time::sleep;
    use tokio_util::compat::TokioAsyncReadCompatExt as _;

    use super::super::Limits;
    use super::super::slots::Slots;
    use super::{GuestCodec, Progress, Request, Response, SHORT_BYTES};

    fn block_on<T>(future: impl Future<Output = T>) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        runtime.unwrap().block_on(future)
    }

    fn codec() -> GuestCodec {
        GuestCodec::new(&limits())
    }

    fn limits() -> Limits {
        Limits::of(GuestProtocol::Join, 0)
    }

    fn read_request(codec: &mut GuestCodec, bytes: &[u8]) -> std::io::Result<Request> {
        block_on(codec.read_request(&limits().name, &mut Cursor::new(bytes)))
    }

    /// Returns an encoded request of `length` bytes.
    fn written(length: usize) -> Vec<u8> {
        let mut codec = codec();
        let request = Request {
            bytes: Bytes::from(vec![7; length]),
            permit: None,
            progress: Progress::default(),
        };
        let mut io = Cursor::new(Vec::new());
        block_on(codec.write_request(&limits().name, &mut io, request)).unwrap();
        io.into_inner()
    }

    /// Returns whether a response of 1 MiB arrives over a link that moves `rate` bytes per second.
    async fn crosses(rate: usize, slots: Slots) -> bool {
        let (server, mut uplink) = duplex(256 << 10);
        let (mut downlink, client) = duplex(256 << 10);
        let permit = slots.acquire().await;
        let response = Response { bytes: vec![8; 1 << 20].into(), permit, open: Arc::default() };
        tokio::spawn(async move {
            codec().write_response(&limits().name, &mut server.compat(), response).await
        });
        tokio::spawn(async move {
            let mut buffer = vec![0; rate];
            while let Ok(length @ 1..) = uplink.read(&mut buffer).await
                && downlink.write_all(&buffer[..length]).await.is_ok()
            {
                sleep(Duration::from_secs(1)).await;
            }
        });
        codec().read_response(&limits().name, &mut client.compat()).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_response_fails_only_if_it_trickles_or_its_slot_is_needed() {
        let slots = Slots::new(1);
        assert!(crosses(8 << 10, slots.clone()).await);
        let both = tokio::join!(crosses(8 << 10, slots.clone()), crosses(8 << 10, slots.clone()));
        assert_eq!(both, (false, true));
        assert!(!crosses(100, slots).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_waits_behind_an_arriving_response() {
        let progress = Progress::default();
        let wait = || progress.unless_stalled(0, sleep(Duration::from_secs(60)));
        let arriving = progress.arriving();
        assert!(wait().await.is_some());
        drop(arriving);
        assert!(wait().await.is_none());
    }

    #[test]
    fn enforces_message_size_limits() {
        let mut codec = codec();
        for length in [0, 1, JOIN_REQUEST_BYTES_MAX] {
            assert_eq!(read_request(&mut codec, &written(length)).unwrap().bytes, vec![7; length]);
        }
        assert!(read_request(&mut codec, &written(JOIN_REQUEST_BYTES_MAX + 1)).is_err());
        for (length, passes) in
            [(JOIN_RESPONSE_BYTES_MAX, true), (JOIN_RESPONSE_BYTES_MAX + 1, false)]
        {
            let bytes = Bytes::from(vec![8; length]);
            let response = Response { bytes, permit: None, open: Arc::default() };
            let mut io = Cursor::new(Vec::new());
            block_on(codec.write_response(&limits().name, &mut io, response)).unwrap();
            io.set_position(0);
            let read = block_on(codec.read_response(&limits().name, &mut io));
            assert_eq!(read.is_ok(), passes);
        }
    }

    #[test]
    fn truncated_request_fails_and_releases_its_permit() {
        let mut codec = codec();
        let whole = written(SHORT_BYTES + 1);
        for _ in 0..limits().read_permits {
            for length in [0, 3, 4, 5, SHORT_BYTES + 4] {
                assert!(read_request(&mut codec, &whole[..length]).is_err());
            }
            assert!(read_request(&mut codec, &[0xFF; 9]).is_err());
        }
        assert!(read_request(&mut codec, &whole).is_ok());
    }

    #[test]
    fn long_requests_need_a_read_permit() {
        let mut codec = codec();
        let whole = written(SHORT_BYTES + 1);
        let mut held: Vec<_> = (0..limits().read_permits)
            .map(|_| read_request(&mut codec.clone(), &whole).unwrap())
            .collect();
        let mut io = Cursor::new(whole.as_slice());
        assert!(block_on(codec.read_request(&limits().name, &mut io)).is_err());
        assert_eq!(io.position(), 4, "only the length is read");
        assert!(
            read_request(&mut codec, &written(SHORT_BYTES)).is_ok(),
            "a short request needs no permit"
        );
        drop(held.pop());
        assert!(read_request(&mut codec, &whole).is_ok());
    }
}

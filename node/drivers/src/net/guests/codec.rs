//! Reads and writes length-prefixed guest requests and responses.
//!
//! A buffer is allocated only after its length passes the limit, and a long request also needs a
//! permit. Response writes time out, so a guest that stops reading cannot hold resources.
//!
//! A *guest* is a peer that is not a member of this cluster, such as a joining peer or a reader of public content.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use libp2p::StreamProtocol;
use libp2p::request_response::Codec;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::Limits;

/// A request. A long inbound one holds a read permit.
#[derive(Debug)]
pub(in crate::net) struct Request {
    pub(super) bytes: Bytes,
    pub(super) permit: Option<OwnedSemaphorePermit>,
}

/// A response. An outbound one holds its permit until it has been written.
#[derive(Debug)]
pub(in crate::net) struct Response {
    pub(super) bytes: Bytes,
    pub(super) permit: Option<OwnedSemaphorePermit>,
    /// Counts against the guest's concurrent requests for as long as the permit is held.
    pub(super) open: Arc<()>,
}

/// Requests up to this size, such as searches and block reads, need no permit, so stalled long
/// requests cannot block them. The stream limit per connection bounds their number.
const SHORT_BYTES: usize = 1 << 10;

/// Timeout for writing one chunk of a response. A stalled reader holds a permit that others need.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(4);
const CHUNK_BYTES: usize = 64 << 10;

/// The libp2p codec of one guest protocol. Clones share the read permits.
#[derive(Clone, Debug)]
pub(in crate::net) struct GuestCodec {
    read_permits: Arc<Semaphore>,
    request_bytes_max: usize,
    response_bytes_max: usize,
}

impl GuestCodec {
    pub(super) fn new(limits: &Limits) -> Self {
        let Limits { request_bytes_max, response_bytes_max, read_permits, .. } = *limits;
        Self {
            read_permits: Arc::new(Semaphore::new(read_permits)),
            request_bytes_max,
            response_bytes_max,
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
        let length = read_length(io, self.request_bytes_max).await?;
        let permit =
            || Arc::clone(&self.read_permits).try_acquire_owned().map_err(io::Error::other);
        let permit = if length > SHORT_BYTES { Some(permit()?) } else { None };
        Ok(Request { bytes: read_all(io, length).await?, permit })
    }

    async fn read_response<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Response>
    where
        T: AsyncRead + Unpin + Send,
    {
        let length = read_length(io, self.response_bytes_max).await?;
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
        let Response { bytes, permit, open } = response;
        let written = write_with_timeout(io, &bytes).await;
        drop((permit, open));
        written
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
    io.read_exact(&mut bytes).await?;
    Ok(bytes.freeze())
}

/// Like [`write`], but fails if the remote stops reading.
async fn write_with_timeout(io: &mut (impl AsyncWrite + Unpin), bytes: &Bytes) -> io::Result<()> {
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?.to_be_bytes();
    for part in [&length[..]].into_iter().chain(bytes.chunks(CHUNK_BYTES)) {
        timeout(CHUNK_TIMEOUT, io.write_all(part)).await??;
    }
    timeout(CHUNK_TIMEOUT, io.flush()).await?
}

async fn write(io: &mut (impl AsyncWrite + Unpin), bytes: &Bytes) -> io::Result<()> {
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    io.write_all(&length.to_be_bytes()).await?;
    io.write_all(bytes).await?;
    io.flush().await
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use futures::io::Cursor;
    use libp2p::request_response::Codec as _;
    use node_runtime::env::GuestProtocol;
    use protocol_base::limits::{JOIN_REQUEST_BYTES_MAX, JOIN_RESPONSE_BYTES_MAX};

    use super::super::Limits;
    use super::{GuestCodec, Request, Response, SHORT_BYTES};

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
        let request = Request { bytes: Bytes::from(vec![7; length]), permit: None };
        let mut io = Cursor::new(Vec::new());
        block_on(codec.write_request(&limits().name, &mut io, request)).unwrap();
        io.into_inner()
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

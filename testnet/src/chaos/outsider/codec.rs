//! A raw codec for `/shoal/overlay/1` that can also send invalid responses.

use std::io;

use bytes::{Bytes, BytesMut};
use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use libp2p::StreamProtocol;
use libp2p::request_response;
use protocol_base::limits::OVERLAY_RESPONSE_BYTES_MAX;

/// Write size of an endless response.
const PIECE_BYTES: usize = 16 << 10;

/// A response to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) enum RawResponse {
    Bytes(Bytes),
    /// A response of the maximum length that stalls before its last byte.
    Unfinished,
    /// Sends bytes for as long as the other side reads.
    Endless,
    /// Closes the stream without a response.
    Nothing,
}

/// Length-prefixed frames.
#[derive(Clone, Debug)]
pub(super) struct Frames;

impl request_response::Codec for Frames {
    type Protocol = StreamProtocol;
    type Request = Bytes;
    type Response = RawResponse;

    async fn read_request<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Bytes>
    where
        T: AsyncRead + Unpin + Send,
    {
        read(io).await
    }

    async fn read_response<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<RawResponse>
    where
        T: AsyncRead + Unpin + Send,
    {
        Ok(RawResponse::Bytes(read(io).await?))
    }

    async fn write_request<T>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        request: Bytes,
    ) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        write(io, request.len(), &request).await
    }

    async fn write_response<T>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        answer: RawResponse,
    ) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        match answer {
            RawResponse::Bytes(bytes) => write(io, bytes.len(), &bytes).await,
            RawResponse::Unfinished => {
                let most = vec![7; OVERLAY_RESPONSE_BYTES_MAX - 1];
                write(io, OVERLAY_RESPONSE_BYTES_MAX, &most).await?;
                // Stall until either side times out.
                std::future::pending().await
            }
            RawResponse::Endless => {
                write(io, u32::MAX as usize, &[]).await?;
                loop {
                    io.write_all(&[7; PIECE_BYTES]).await?;
                }
            }
            RawResponse::Nothing => Ok(()),
        }
    }
}

async fn read(io: &mut (impl AsyncRead + Unpin)) -> io::Result<Bytes> {
    let mut length = [0; 4];
    io.read_exact(&mut length).await?;
    let length = u32::from_be_bytes(length) as usize;
    if length > OVERLAY_RESPONSE_BYTES_MAX {
        return Err(io::Error::other(format!("a message of {length} bytes")));
    }
    let mut bytes = BytesMut::zeroed(length);
    io.read_exact(&mut bytes).await?;
    Ok(bytes.freeze())
}

async fn write(
    io: &mut (impl AsyncWrite + Unpin),
    declared: usize,
    bytes: &[u8],
) -> io::Result<()> {
    let declared = u32::try_from(declared).map_err(io::Error::other)?;
    io.write_all(&declared.to_be_bytes()).await?;
    io.write_all(bytes).await?;
    io.flush().await
}

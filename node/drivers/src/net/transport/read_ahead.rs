//! Keeps reading from a circuit while writes to it are blocked.
//!
//! Yamux stops reading while it owes a pong that it cannot write. If both ends of a circuit send
//! blocks and owe a pong, neither would ever read again.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{Buf as _, BytesMut};
use futures::{AsyncRead, AsyncWrite};

/// Enough for half of the largest Yamux window, after which the other end gets new credit.
const BUFFER_BYTES_MAX: usize = 16 << 20;

const READ_BYTES: usize = 16 << 10;

pub(super) struct ReadAhead<C> {
    socket: C,
    buffer: BytesMut,
}

impl<C: AsyncRead + Unpin> ReadAhead<C> {
    pub(super) fn new(socket: C) -> Self {
        Self { socket, buffer: BytesMut::new() }
    }

    /// Passes on the outcome of a write. If it is pending, first reads what has arrived.
    fn read_if_blocked<T>(
        &mut self,
        cx: &mut Context<'_>,
        outcome: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        while outcome.is_pending() && self.buffer.len() < BUFFER_BYTES_MAX {
            let mut piece = [0; READ_BYTES];
            match Pin::new(&mut self.socket).poll_read(cx, &mut piece) {
                Poll::Ready(Ok(0)) | Poll::Pending => break,
                Poll::Ready(Ok(count)) => self.buffer.extend_from_slice(&piece[..count]),
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
            }
        }
        outcome
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for ReadAhead<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        if self.buffer.is_empty() {
            return Pin::new(&mut self.socket).poll_read(cx, bytes);
        }
        let count = bytes.len().min(self.buffer.len());
        self.buffer.copy_to_slice(&mut bytes[..count]);
        if self.buffer.is_empty() {
            // Frees the memory.
            self.buffer = BytesMut::new();
        }
        Poll::Ready(Ok(count))
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> AsyncWrite for ReadAhead<C> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.socket).poll_write(cx, bytes);
        self.read_if_blocked(cx, outcome)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.socket).poll_flush(cx);
        self.read_if_blocked(cx, outcome)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_close(cx)
    }
}

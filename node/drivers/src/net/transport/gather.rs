//! Coalesces a tiny write with the write that follows it.
//!
//! Yamux writes a frame's header and body separately. Without this, each 12-byte header would cost
//! a TLS record, a system call and a wake-up of the reader. Flushing or closing writes any buffered
//! bytes.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::{AsyncRead, AsyncWrite};

/// Buffer capacity: a few Yamux headers.
const HELD_BYTES_MAX: usize = 64;

/// A socket that buffers tiny writes until the next write or flush.
#[derive(Debug)]
pub(super) struct CoalescedWrites<C> {
    socket: C,
    held: Vec<u8>,
}

impl<C> CoalescedWrites<C> {
    pub(super) fn new(socket: C) -> Self {
        Self { socket, held: Vec::with_capacity(HELD_BYTES_MAX) }
    }
}

impl<C: AsyncWrite + Unpin> CoalescedWrites<C> {
    /// Writes the whole buffer.
    fn poll_held(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.held.is_empty() {
            let written = ready!(Pin::new(&mut self.socket).poll_write(cx, &self.held))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.held.drain(..written);
        }
        Poll::Ready(Ok(()))
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for CoalescedWrites<C> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        if this.held.len() + bytes.len() <= HELD_BYTES_MAX {
            this.held.extend_from_slice(bytes);
            return Poll::Ready(Ok(bytes.len()));
        }
        loop {
            let held_bytes = this.held.len();
            let both = [IoSlice::new(&this.held), IoSlice::new(bytes)];
            // The first slice may be empty. A socket without vectored writes uses the first
            // non-empty one.
            let written = ready!(Pin::new(&mut this.socket).poll_write_vectored(cx, &both))?;
            this.held.drain(..written.min(held_bytes));
            if written == 0 || written > held_bytes {
                return Poll::Ready(Ok(written.saturating_sub(held_bytes)));
            }
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_held(cx))?;
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_held(cx))?;
        Pin::new(&mut self.socket).poll_close(cx)
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for CoalescedWrites<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_read(cx, bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{self, IoSlice};
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use futures::executor::block_on;
    use futures::{AsyncWrite, AsyncWriteExt};
    use proptest::prelude::*;

    use super::{CoalescedWrites, HELD_BYTES_MAX};

    /// A mock socket that accepts up to `limit` bytes per call and counts the calls.
    struct Socket {
        taken: Vec<u8>,
        calls: usize,
        limit: usize,
        is_vectored: bool,
    }

    impl AsyncWrite for Socket {
        fn poll_write(
            self: Pin<&mut Self>,
            cx: &mut Context<'_>,
            bytes: &[u8],
        ) -> Poll<io::Result<usize>> {
            self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
        }

        fn poll_write_vectored(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            slices: &[IoSlice<'_>],
        ) -> Poll<io::Result<usize>> {
            self.calls += 1;
            let count = if self.is_vectored { slices.len() } else { 1 };
            let used = slices.iter().filter(|slice| !slice.is_empty()).take(count);
            let bytes: Vec<u8> = used.flat_map(|slice| slice.iter().copied()).collect();
            let written = bytes.len().min(self.limit);
            self.taken.extend_from_slice(&bytes[..written]);
            Poll::Ready(Ok(written))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    fn socket(limit: usize, is_vectored: bool) -> Socket {
        Socket { taken: Vec::new(), calls: 0, limit, is_vectored }
    }

    #[test]
    fn header_and_body_share_one_write() {
        let mut gather = CoalescedWrites::new(socket(usize::MAX, true));
        block_on(async {
            gather.write_all(&[1; 12]).await.unwrap();
            assert_eq!(gather.socket.calls, 0);
            gather.write_all(&[2; 1000]).await.unwrap();
        });
        assert_eq!((gather.socket.calls, gather.socket.taken.len()), (1, 1012));
    }

    proptest! {
        #[test]
        fn partial_writes_preserve_order(
            writes in prop::collection::vec(0..3 * HELD_BYTES_MAX, 0..20),
            limit in 1..200_usize,
            is_vectored in any::<bool>(),
        ) {
            let mut gather = CoalescedWrites::new(socket(limit, is_vectored));
            let mut expected = Vec::new();
            block_on(async {
                for (number, length) in (0..).zip(&writes) {
                    let bytes = vec![number; *length];
                    gather.write_all(&bytes).await.unwrap();
                    expected.extend_from_slice(&bytes);
                }
                gather.flush().await.unwrap();
            });
            prop_assert_eq!(gather.socket.taken, expected);
            prop_assert!(gather.held.is_empty());
        }
    }
}

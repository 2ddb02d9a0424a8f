//! Captures every byte that the test peer receives, per stream and after decryption.
//!
//! This covers protocol negotiation, Kademlia, identify, gossip and responses, but no outgoing
//! bytes.

use std::collections::HashMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use anyhow::ensure;
use futures::{AsyncRead, AsyncWrite};
use libp2p::core::muxing::{
    StreamMuxer, StreamMuxerBox, StreamMuxerEvent, StreamMuxerExt as _, SubstreamBox,
};
use parking_lot::Mutex;

/// A scenario that exceeds this fails, because its capture would be incomplete.
const BYTES_MAX: usize = 512 << 20;

/// Length of the prefix by which search patterns are indexed.
const PREFIX_BYTES: usize = 8;

type Buffer = Arc<Mutex<Vec<u8>>>;

/// The captured streams. Clones share them.
#[derive(Clone, Debug, Default)]
pub(in super::super) struct Record {
    streams: Arc<Mutex<Vec<Buffer>>>,
    bytes: Arc<AtomicUsize>,
}

impl Record {
    fn begin(&self) -> Buffer {
        let taken = Buffer::default();
        self.streams.lock().push(Arc::clone(&taken));
        taken
    }

    /// Returns the number of bytes received.
    pub(in super::super) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns the patterns that occur within any one stream, ignoring ASCII case. Fails if the
    /// capture overflowed or a pattern is shorter than eight bytes.
    pub(in super::super) fn find<'a>(
        &self,
        wanted: &'a [Vec<u8>],
    ) -> anyhow::Result<Vec<&'a [u8]>> {
        ensure!(self.bytes() <= BYTES_MAX, "{} bytes came, which is too many", self.bytes());
        let mut by_prefix = HashMap::<[u8; PREFIX_BYTES], Vec<usize>>::new();
        for (number, text) in wanted.iter().enumerate() {
            let text = text.to_ascii_lowercase();
            let Some(beginning) = text.first_chunk() else {
                anyhow::bail!("{text:?} is too short to be looked for");
            };
            by_prefix.entry(*beginning).or_default().push(number);
        }
        let mut exists = vec![false; wanted.len()];
        let streams: Vec<Buffer> = self.streams.lock().clone();
        for stream in streams {
            let bytes = stream.lock().to_ascii_lowercase();
            for (at, window) in bytes.windows(PREFIX_BYTES).enumerate() {
                let numbers = window.first_chunk().and_then(|window| by_prefix.get(window));
                for number in numbers.into_iter().flatten() {
                    let text = &wanted[*number];
                    let there = bytes.get(at..at + text.len());
                    exists[*number] |= there.is_some_and(|there| there.eq_ignore_ascii_case(text));
                }
            }
        }
        let found = wanted.iter().zip(exists).filter(|(_, exists)| *exists);
        Ok(found.map(|(text, _)| &text[..]).collect())
    }
}

/// A connection whose streams are recorded.
pub(super) struct Recorded {
    inner: StreamMuxerBox,
    record: Record,
}

impl Recorded {
    pub(super) fn new(inner: StreamMuxerBox, record: Record) -> Self {
        Self { inner, record }
    }

    fn stream(&self, inner: SubstreamBox) -> RecordedStream {
        let (taken, bytes) = (self.record.begin(), Arc::clone(&self.record.bytes));
        RecordedStream { inner, taken, bytes }
    }
}

impl StreamMuxer for Recorded {
    type Substream = RecordedStream;
    type Error = io::Error;

    fn poll_inbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<RecordedStream>> {
        let stream = ready!(self.inner.poll_inbound_unpin(cx))?;
        Poll::Ready(Ok(self.stream(stream)))
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<RecordedStream>> {
        let stream = ready!(self.inner.poll_outbound_unpin(cx))?;
        Poll::Ready(Ok(self.stream(stream)))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner.poll_close_unpin(cx)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
        self.inner.poll_unpin(cx)
    }
}

pub(super) struct RecordedStream {
    inner: SubstreamBox,
    taken: Buffer,
    bytes: Arc<AtomicUsize>,
}

impl AsyncRead for RecordedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let length = ready!(Pin::new(&mut self.inner).poll_read(cx, buffer))?;
        let before = self.bytes.fetch_add(length, Ordering::Relaxed);
        if before + length <= BYTES_MAX {
            self.taken.lock().extend_from_slice(buffer.get(..length).unwrap_or_default());
        }
        Poll::Ready(Ok(length))
    }
}

impl AsyncWrite for RecordedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::Record;

    #[test]
    fn patterns_match_within_one_stream_only() {
        let record = Record::default();
        record.begin().lock().extend_from_slice(b"...Secret Harbour...");
        record.begin().lock().extend_from_slice(b"lights");
        let wanted = ["secret harbour", "harbour...lights", "nothing of it"];
        let wanted: Vec<Vec<u8>> = wanted.map(|text| text.as_bytes().to_vec()).to_vec();
        assert_eq!(record.find(&wanted).unwrap(), [b"secret harbour"]);
        assert!(record.find(&[b"short".to_vec()]).is_err());
    }
}

//! The loops that read frames from a stream and write frames to one.
//!
//! A reader serves one stream. A writer serves one peer and class for the whole session, and
//! switches streams as they are replaced. It prefers a block socket while it has one. Large bodies are written without a copy. A frame's buffer
//! has its exact size, and is allocated only after the header is validated. Message heads are not
//! decoded here.

use std::future::{pending, poll_fn};
use std::io;
use std::task::Poll;

use bytes::{Bytes, BytesMut};
use futures::io::WriteHalf;
use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use node_runtime::env::Inbound;
use protocol_base::PeerId;
use protocol_base::limits::{FRAME_HEADER_BYTES, OUTBOX_FRAMES_MAX};
use protocol_base::wire::{Frame, FrameError, FrameHeader};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tracing::{debug, error};

use super::block_times::FrameTimer;
use super::metrics::FrameCounters;
use super::transport::Encrypted;

/// Bodies up to this size are coalesced, so that many small frames share one encrypted record.
/// Larger ones are written directly. 16 KiB is one record of Noise and of TLS.
const GATHER_BYTES_MAX: usize = 16 << 10;

/// Frames written before checking for a newer stream. Without this limit, a busy sender would keep
/// the writer on the old stream forever.
const BATCH_FRAMES_MAX: usize = OUTBOX_FRAMES_MAX;

/// A frame's buffer is cleared and filled in pieces of this size, which stay in the processor's cache.
const PIECE_BYTES: usize = 64 << 10;

/// The sending half of a block socket.
pub(super) struct SocketWriter {
    pub(super) half: WriteHalf<Box<dyn Encrypted>>,
    /// Cancelled when either half fails, or the socket is no longer wanted.
    pub(super) closed: CancellationToken,
}

/// Why a reader stopped.
#[derive(Debug)]
pub(super) enum ReadEnd {
    /// The stream or the inbox closed.
    Closed,
    /// The peer sent an invalid frame header.
    Malformed(FrameError),
}

/// Reads frames into `inbox` until either closes. A full inbox blocks only this stream.
pub(super) async fn read_frames(
    mut stream: impl AsyncRead + Unpin,
    from: PeerId,
    inbox: mpsc::Sender<Inbound>,
    counters: FrameCounters,
    mut timer: FrameTimer,
) -> ReadEnd {
    loop {
        let frame = match read_frame(&mut stream, &mut timer).await {
            Ok(Ok(frame)) => frame,
            Ok(Err(malformed)) => return ReadEnd::Malformed(malformed),
            Err(_) => return ReadEnd::Closed,
        };
        counters.count(frame.wire_bytes());
        if inbox.send(Inbound { from, frame }).await.is_err() {
            return ReadEnd::Closed;
        }
    }
}

async fn read_frame(
    stream: &mut (impl AsyncRead + Unpin),
    timer: &mut FrameTimer,
) -> io::Result<Result<Frame, FrameError>> {
    let mut header = [0; FRAME_HEADER_BYTES];
    stream.read_exact(&mut header).await?;
    let header = match FrameHeader::decode(header) {
        Ok(header) => header,
        Err(malformed) => return Ok(Err(malformed)),
    };
    let head_bytes = usize::from(header.head_bytes);
    let length = head_bytes + header.body_bytes as usize;
    // The allocator would clear a large buffer by returning its pages to the kernel.
    let mut bytes = BytesMut::with_capacity(length);
    timer.start(length);
    for start in (0..length).step_by(PIECE_BYTES) {
        bytes.resize(length.min(start + PIECE_BYTES), 0);
        stream.read_exact(&mut bytes[start..]).await?;
        timer.advance(bytes.len() == length);
    }
    let mut body = bytes.freeze();
    let head = body.split_to(head_bytes);
    Ok(Ok(Frame { head, body }))
}

/// Writes frames from `outbox` to the newest stream from `streams`, until either channel closes.
/// Calls `on_failure` to request a new stream after a write error. A socket from `sockets` takes
/// the stream's place until the socket closes.
pub(super) async fn write_frames<S: AsyncWrite + Unpin>(
    mut outbox: mpsc::Receiver<Frame>,
    mut streams: mpsc::Receiver<S>,
    mut sockets: mpsc::Receiver<SocketWriter>,
    counters: FrameCounters,
    mut timer: FrameTimer,
    mut on_failure: impl AsyncFnMut(),
) {
    let mut current = None;
    let mut retiring = None;
    let mut socket: Option<SocketWriter> = None;
    let mut gathered = Vec::with_capacity(2 * GATHER_BYTES_MAX);
    loop {
        tokio::select! {
            biased; // Prefer a newer stream, because the current one may be about to fail.
            stream = streams.recv() => match stream {
                // Close the old stream gracefully, so that the frames written to it arrive.
                Some(stream) => retiring = current.replace(stream),
                None => return,
            },
            () = close(&mut retiring), if retiring.is_some() => retiring = None,
            Some(newer) = sockets.recv() => socket = Some(newer),
            () = until_closed(socket.as_ref().map(|it| &it.closed)) => socket = None,
            frame = outbox.recv(), if current.is_some() || socket.is_some() => {
                let Some(frame) = frame else { return };
                if frame.body.len() <= GATHER_BYTES_MAX {
                    yield_to_ready_tasks().await;
                }
                gathered.clear();
                // After a failure, the batch may or may not have arrived. Senders retry.
                if let Some(SocketWriter { half, closed }) = &mut socket {
                    let write = write_batch(half, frame, &mut outbox, &mut gathered, &counters, &mut timer);
                    if let Some(Err(_)) = closed.run_until_cancelled(write).await {
                        closed.cancel();
                    }
                } else if let Some(stream) = &mut current
                    && write_batch(stream, frame, &mut outbox, &mut gathered, &counters, &mut timer).await.is_err()
                {
                    current = None;
                    on_failure().await;
                }
            }
        }
    }
}

async fn until_closed(closed: Option<&CancellationToken>) {
    match closed {
        Some(closed) => closed.cancelled().await,
        None => pending().await,
    }
}

/// Lets the tasks that are ready queue their frames. Tokio runs a task right after the one that woke
/// it, so each frame would otherwise get its own system call. `yield_now` would also poll for I/O.
async fn yield_to_ready_tasks() {
    let mut has_yielded = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Flushes and closes a stream. Cancel-safe.
async fn close(stream: &mut Option<impl AsyncWrite + Unpin>) {
    if let Some(stream) = stream
        && let Err(err) = stream.close().await
    {
        debug!(%err, "cannot close stream");
    }
}

/// Writes `first` and the frames already queued, up to [`BATCH_FRAMES_MAX`] in all, then flushes.
async fn write_batch(
    stream: &mut (impl AsyncWrite + Unpin),
    first: Frame,
    outbox: &mut mpsc::Receiver<Frame>,
    gathered: &mut Vec<u8>,
    counters: &FrameCounters,
    timer: &mut FrameTimer,
) -> io::Result<()> {
    let mut next = Some(first);
    let mut left = BATCH_FRAMES_MAX;
    while let Some(frame) = next {
        left -= 1;
        next = if left > 0 { outbox.try_recv().ok() } else { None };
        match FrameHeader::of(&frame) {
            Ok(header) => gathered.extend_from_slice(&header.encode()),
            Err(err) => {
                // Messages are encoded within the limits, so an oversized frame is a bug.
                error!(%err, "frame is too large to send");
                continue;
            }
        }
        counters.count(frame.wire_bytes());
        gathered.extend_from_slice(&frame.head);
        write_body(stream, &frame.body, gathered, timer).await?;
    }
    if !gathered.is_empty() {
        stream.write_all(gathered).await?;
    }
    stream.flush().await
}

async fn write_body(
    stream: &mut (impl AsyncWrite + Unpin),
    body: &Bytes,
    gathered: &mut Vec<u8>,
    timer: &mut FrameTimer,
) -> io::Result<()> {
    let is_small = body.len() <= GATHER_BYTES_MAX;
    if is_small {
        gathered.extend_from_slice(body);
        if gathered.len() < GATHER_BYTES_MAX {
            return Ok(());
        }
    }
    stream.write_all(gathered).await?;
    gathered.clear();
    let mut rest = if is_small { &[] } else { &body[..] };
    timer.start(rest.len());
    while !rest.is_empty() {
        match stream.write(rest).await? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            written => rest = &rest[written..],
        }
        timer.advance(rest.is_empty());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;
    use std::io;
    use std::pin::Pin;
    use std::sync::Arc;
    use std::task::{Context, Poll};

    use bytes::Bytes;
    use futures::executor::block_on;
    use futures::io::Cursor;
    use futures::{AsyncWrite, FutureExt as _};
    use proptest::prelude::*;
    use protocol_base::PeerId;
    use protocol_base::limits::OUTBOX_FRAMES_MAX;
    use protocol_base::wire::{Class, Frame, FrameError};
    use tokio::sync::mpsc;

    use super::{BATCH_FRAMES_MAX, FrameTimer, ReadEnd, read_frame, read_frames, write_frames};
    use crate::net::NetMetrics;

    fn timer() -> FrameTimer {
        NetMetrics::default().block_times.sent.timer(PeerId::from_public_key([1; 32]))
    }

    fn frame(head: usize, body: usize) -> Frame {
        let bytes = |n: usize| (0..=250).cycle().take(n).collect::<Bytes>();
        Frame { head: bytes(head), body: bytes(body) }
    }

    /// Returns the bytes a writer puts on a stream for these frames.
    fn written(frames: &[Frame]) -> Vec<u8> {
        let mut bytes = Vec::new();
        let (frames_in, outbox) = mpsc::channel(frames.len() + 1);
        let (streams_in, streams) = mpsc::channel(1);
        for frame in frames {
            frames_in.try_send(frame.clone()).unwrap();
        }
        drop(frames_in);
        streams_in.try_send(&mut bytes).unwrap();
        let counters = NetMetrics::default().sent(Class::Bulk);
        block_on(write_frames(
            outbox,
            streams,
            mpsc::channel(1).1,
            counters,
            timer(),
            async || panic!("writing to a Vec cannot fail"),
        ));
        drop(streams_in);
        bytes
    }

    /// Returns the frames parsed from `bytes`, and why the reader stopped.
    fn read(bytes: &[u8]) -> (Vec<Frame>, ReadEnd) {
        let (inbox, mut frames) = mpsc::channel(1000);
        let from = PeerId::from_public_key([1; 32]);
        let counters = NetMetrics::default().received(Class::Bulk);
        let end = block_on(read_frames(Cursor::new(bytes), from, inbox, counters, timer()));
        (std::iter::from_fn(|| frames.try_recv().ok()).map(|i| i.frame).collect(), end)
    }

    proptest! {
        #[test]
        fn frames_of_any_size_survive_the_stream(
            sizes in prop::collection::vec((0..400_usize, 0..140_000_usize), 0..10)
        ) {
            let frames: Vec<_> = sizes.iter().map(|(head, body)| frame(*head, *body)).collect();
            let (received, end) = read(&written(&frames));
            prop_assert_eq!(received, frames);
            prop_assert!(matches!(end, ReadEnd::Closed));
        }
    }

    /// A stream that queues another frame on each of the first 10,000 writes.
    struct Flooded {
        name: char,
        used: Arc<Mutex<String>>,
        frames: mpsc::Sender<Frame>,
        /// A replacement stream, and the channel to send it to on the first write.
        newer: Option<(Box<Flooded>, mpsc::Sender<Flooded>)>,
    }

    impl AsyncWrite for Flooded {
        fn poll_write(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            bytes: &[u8],
        ) -> Poll<io::Result<usize>> {
            let count = {
                let mut used = self.used.lock();
                used.push(self.name);
                used.len()
            };
            if count < 10_000 {
                let _is_full = self.frames.try_send(frame(10, 20_000)).is_err();
            }
            if let Some((newer, streams)) = self.newer.take() {
                streams.try_send(*newer).unwrap_or_else(|_| panic!("there is room"));
            }
            Poll::Ready(Ok(bytes.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    #[test]
    #[ignore = "long"]
    fn busy_writer_switches_to_a_newer_stream() {
        let used = Arc::new(Mutex::new(String::new()));
        let (frames, outbox) = mpsc::channel(OUTBOX_FRAMES_MAX);
        let (streams_in, streams) = mpsc::channel(2);
        frames.try_send(frame(10, 20_000)).unwrap();
        let stream = |name, newer| {
            let used = Arc::clone(&used);
            let frames = frames.clone();
            Flooded { name, used, frames, newer }
        };
        let newer = (Box::new(stream('b', None)), streams_in.clone());
        streams_in.try_send(stream('a', Some(newer))).unwrap_or_else(|_| panic!("there is room"));
        let counters = NetMetrics::default().sent(Class::Bulk);
        let written =
            write_frames(outbox, streams, mpsc::channel(1).1, counters, timer(), async || {
                panic!("streams do not fail")
            });
        assert!(written.now_or_never().is_none(), "it waits for frames");
        let used = used.lock();
        let on_first = used.find('b').expect("the newer stream was used");
        assert!(on_first <= 3 * BATCH_FRAMES_MAX, "{on_first} writes to the older stream");
        assert!(used[on_first..].chars().all(|name| name == 'b'));
    }

    #[test]
    fn small_frames_of_ready_tasks_share_one_write() {
        let used = Arc::new(Mutex::new(String::new()));
        let (frames, outbox) = mpsc::channel(2);
        let (streams_in, streams) = mpsc::channel(1);
        let (discarded, _) = mpsc::channel(1);
        let stream = Flooded { name: 'a', used: Arc::clone(&used), frames: discarded, newer: None };
        assert!(streams_in.try_send(stream).is_ok());
        let counters = NetMetrics::default().sent(Class::Bulk);
        let mut writer = Box::pin(write_frames(
            outbox,
            streams,
            mpsc::channel(1).1,
            counters,
            timer(),
            async || {},
        ));
        for _ in 0..2 {
            frames.try_send(frame(10, 100)).unwrap();
            assert!(writer.as_mut().now_or_never().is_none());
        }
        assert_eq!(frames.capacity(), 2, "both frames were taken");
        assert_eq!(*used.lock(), "a");
    }

    #[test]
    fn skips_an_oversized_frame() {
        let frames = [frame(70_000, 0), frame(3, 3)];
        assert_eq!(read(&written(&frames)).0, frames[1..]);
    }

    #[test]
    fn invalid_header_ends_the_stream_after_earlier_frames() {
        let mut bytes = written(&[frame(1, 1)]);
        bytes.extend_from_slice(b"GET / HTTP/1.1");
        let (frames, end) = read(&bytes);
        assert_eq!(frames.len(), 1);
        assert!(matches!(end, ReadEnd::Malformed(FrameError::Version { found: b'G' })), "{end:?}");
    }

    #[test]
    fn rejects_a_truncated_frame() {
        let bytes = written(&[frame(10, 100)]);
        for length in 0..bytes.len() {
            let cut = bytes.get(..length).unwrap();
            assert!(block_on(read_frame(&mut Cursor::new(cut), &mut timer())).is_err(), "{length}");
        }
    }
}

//! Starts and stops the tasks that read and write members' streams.
//!
//! Each member and traffic class has one writer task for the duration of the session. Each inbound
//! stream has a reader task, which keeps draining the stream after a newer one replaces it. So
//! has each block socket.

#![expect(clippy::disallowed_methods, reason = "a driver spawns its tasks on its own runtime")]

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use futures::AsyncReadExt as _;
use libp2p::{PeerId, Stream};
use node_runtime::env::Inbound;
use protocol_base::limits::OUTBOX_FRAMES_MAX;
use protocol_base::wire::{Class, FrameError};
use tokio::sync::{Notify, mpsc};
use tokio::task::AbortHandle;
use tokio_util::compat::{FuturesAsyncReadCompatExt as _, TokioAsyncReadCompatExt as _};
use tokio_util::io::{InspectReader, InspectWriter};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::activity::Activity;
use super::connections::Connections;
use super::identity::peer_from_libp2p;
use super::metrics::NetMetrics;
use super::outboxes::{Outboxes, PerClass};
use super::silence::until_silent;
use super::streams::{ReadEnd, SocketWriter, read_frames, write_frames};
use super::transport::{BlockSocket, Encrypted};

/// Capacity of the report channel. A task blocks while it is full.
const FAILURES_MAX: usize = 64;

/// Streams queued for a writer: the one it should use next, and a newer one.
const STREAMS_WAITING_MAX: usize = 2;

/// Concurrent readers per peer and class.
const READERS_MAX: usize = 8;

/// A failure that a reader or writer reports to the swarm task.
#[derive(Debug)]
pub(super) enum StreamFailure {
    /// A write failed, and the writer needs a new stream.
    WriteFailed { peer: PeerId, class: Class },
    /// A block socket has closed, and frames on it may be lost.
    SocketClosed { peer: PeerId, class: Class },
    /// The packets of a block socket are being dropped.
    SocketSilent { peer: PeerId, class: Class },
    /// The peer sent an invalid frame header.
    Malformed { peer: PeerId, class: Class, err: FrameError },
}

/// The reader and writer tasks of all connected members.
#[derive(Debug)]
pub(super) struct StreamTasks {
    links: Arc<Outboxes>,
    metrics: NetMetrics,
    inboxes: PerClass<mpsc::Sender<Inbound>>,
    failures: mpsc::Sender<StreamFailure>,
    writers: BTreeMap<PeerId, PerClass<WriterHandle>>,
    readers: BTreeMap<PeerId, PerClass<Readers>>,
}

/// Handle to a writer task.
#[derive(Debug)]
struct WriterHandle {
    /// Passes replacement streams to the task.
    streams: mpsc::Sender<Stream>,
    sockets: mpsc::Sender<SocketWriter>,
    task: AbortHandle,
}

impl Drop for WriterHandle {
    /// Aborts the task, even if it is blocked on a stalled peer. Queued frames are dropped.
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The reader tasks of one peer and class, oldest first.
#[derive(Debug, Default)]
struct Readers(VecDeque<AbortHandle>);

impl Readers {
    /// Adds a reader and keeps the older ones, because frames may still be in flight on their
    /// streams. Several streams can replace each other while two peers settle on a connection.
    fn add(&mut self, reader: AbortHandle) {
        self.0.retain(|reader| !reader.is_finished());
        self.0.push_back(reader);
        if self.0.len() > READERS_MAX
            && let Some(oldest) = self.0.pop_front()
        {
            oldest.abort();
        }
    }
}

impl Drop for Readers {
    fn drop(&mut self) {
        self.0.iter().for_each(AbortHandle::abort);
    }
}

impl StreamTasks {
    /// Returns an empty set of tasks, and the channel on which tasks report failures.
    pub(super) fn new(
        links: Arc<Outboxes>,
        metrics: NetMetrics,
        inboxes: PerClass<mpsc::Sender<Inbound>>,
    ) -> (Self, mpsc::Receiver<StreamFailure>) {
        let (failures, failures_out) = mpsc::channel(FAILURES_MAX);
        let writers = BTreeMap::new();
        let readers = BTreeMap::new();
        (Self { links, metrics, inboxes, failures, writers, readers }, failures_out)
    }

    /// Returns whether frames can be sent to a peer.
    pub(super) fn has_session(&self, peer: &PeerId) -> bool {
        self.writers.contains_key(peer)
    }

    /// Returns whether no member has a session.
    pub(super) fn is_empty(&self) -> bool {
        self.writers.is_empty()
    }

    /// Switches the writer of `peer` and `class` to `stream`.
    pub(super) fn write(&mut self, peer: PeerId, class: Class, stream: Stream) {
        if !self.has_session(&peer) {
            self.start_writers(peer);
        }
        if let Some(writers) = self.writers.get(&peer)
            && writers.get(class).streams.try_send(stream).is_err()
        {
            // The writer already has two streams queued, or has ended. It requests another one if a
            // write fails.
            debug!(%peer, class = class.name(), "dropping an unneeded stream");
        }
    }

    /// Starts a reader for a stream that `peer` opened.
    pub(super) fn read(&mut self, peer: PeerId, class: Class, stream: Stream) {
        let Some(name) = peer_from_libp2p(&peer) else { return };
        let inbox = self.inboxes.get(class).clone();
        let counters = self.metrics.received(class);
        let timer = self.metrics.block_times.received.timer(name);
        let failures = self.failures.clone();
        let task = tokio::spawn(async move {
            if let ReadEnd::Malformed(err) = read_frames(stream, name, inbox, counters, timer).await
            {
                // The send fails only during shutdown.
                let _has_stopped =
                    failures.send(StreamFailure::Malformed { peer, class, err }).await.is_err();
            }
        });
        let readers =
            self.readers.entry(peer).or_insert_with(|| PerClass::from_fn(|_| Readers::default()));
        readers.get_mut(class).add(task.abort_handle());
    }

    /// Reads from `socket` and switches the writer of its class to it, until the returned token is
    /// cancelled. Returns `None` if the peer has no session.
    pub(super) fn attach(
        &self,
        socket: BlockSocket,
        activity: Arc<Activity>,
        connections: Connections,
    ) -> Option<CancellationToken> {
        let (peer, class, ends) = (socket.peer, socket.class, socket.ends);
        let name = peer_from_libp2p(&peer)?;
        let sockets = self.writers.get(&peer)?.get(class).sockets.clone();
        let inbox = self.inboxes.get(class).clone();
        let counters = self.metrics.received(class);
        let timer = self.metrics.block_times.received.timer(name);
        let failures = self.failures.clone();
        let open = self.metrics.block_sockets.clone();
        let token = CancellationToken::new();
        let closed = token.clone();
        tokio::spawn(async move {
            let mut counted = 0;
            let written = Arc::new(Notify::new());
            let read = async {
                let written = Arc::clone(&written);
                let note = move |_: &[u8]| written.notify_one();
                let socket = InspectWriter::new(socket.confirm().await.ok()?.compat(), note);
                let (reader, half) = (Box::new(socket.compat()) as Box<dyn Encrypted>).split();
                sockets.send(SocketWriter { half, closed: closed.clone() }).await.ok()?;
                counted = 1;
                open.inc();
                // While blocks arrive, a ping that times out behind them closes nothing.
                let note = |bytes: &[u8]| activity.record_read(bytes.len(), Instant::now());
                let reader = InspectReader::new(reader.compat(), note).compat();
                Some(read_frames(reader, name, inbox, counters, timer).await)
            };
            let watch = async {
                match until_silent(peer, ends, &written, &connections).await {
                    Ok(()) => _ = failures.send(StreamFailure::SocketSilent { peer, class }).await,
                    Err(err) => debug!(%peer, %err, "cannot watch a block socket for silence"),
                }
                std::future::pending().await
            };
            let end = tokio::select! {
                biased; // A removed member's frames must not be read.
                () = closed.cancelled() => None,
                end = watch => end,
                end = read => end,
            };
            closed.cancel();
            open.dec_by(counted);
            let failure = match end {
                Some(ReadEnd::Malformed(err)) => StreamFailure::Malformed { peer, class, err },
                Some(ReadEnd::Closed) | None => StreamFailure::SocketClosed { peer, class },
            };
            // The send fails only during shutdown.
            let _has_stopped = failures.send(failure).await.is_err();
        });
        Some(token)
    }

    /// Stops the writers of a peer whose session has ended. Blocked senders get an error.
    pub(super) fn end_writers(&mut self, peer: PeerId) {
        self.writers.remove(&peer);
        self.metrics.set_peers(self.writers.len());
        if let Some(name) = peer_from_libp2p(&peer) {
            self.links.remove(name);
        }
    }

    /// Stops the readers of a peer that has disconnected or is no longer a member.
    pub(super) fn end_readers(&mut self, peer: PeerId) {
        self.readers.remove(&peer);
    }

    fn start_writers(&mut self, peer: PeerId) {
        let Some(name) = peer_from_libp2p(&peer) else { return };
        let (outboxes, frames) = PerClass::from_fn(|_| mpsc::channel(OUTBOX_FRAMES_MAX)).unzip();
        let writers = frames.map(|class, frames| {
            let (streams, streams_out) = mpsc::channel(STREAMS_WAITING_MAX);
            let (sockets, sockets_out) = mpsc::channel(1);
            let failures = self.failures.clone();
            let counters = self.metrics.sent(class);
            let task = tokio::spawn(write_frames(
                frames,
                streams_out,
                sockets_out,
                counters,
                self.metrics.block_times.sent.timer(name),
                async move || {
                    // The send fails only during shutdown.
                    let _has_stopped =
                        failures.send(StreamFailure::WriteFailed { peer, class }).await.is_err();
                },
            ));
            WriterHandle { streams, sockets, task: task.abort_handle() }
        });
        self.writers.insert(peer, writers);
        self.metrics.set_peers(self.writers.len());
        self.links.add(name, outboxes);
    }
}

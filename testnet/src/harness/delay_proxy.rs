//! A TCP proxy that delays everything one node sends to its peers, without the kernel's netem.
//!
//! The proxy has two ends, each a thread in its own network namespace. The near end has the peers'
//! addresses and the far end has the node's. When one end accepts a connection, the other dials its
//! destination. Traffic towards the node is not delayed. Bytes are never lost, reordered or
//! changed.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::fs::File;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use bytes::{Bytes, BytesMut};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

const PIECE_BYTES: usize = 64 << 10;
/// Pieces in flight per connection: 64 MiB, or about a second of a fast peer's traffic.
const PIECES_MAX: usize = 1024;
/// Connections that one end has accepted and the other has not yet dialled.
const PENDING_MAX: usize = 64;
const BACKLOG: u32 = 64;

/// A running proxy. Dropping it closes its connections.
#[derive(Debug)]
pub(super) struct DelayProxy {
    delay_micros: Arc<AtomicU64>,
    // Dropping this stops both ends.
    _stop: watch::Sender<()>,
}

/// A connection that one end has accepted and the other must dial.
struct PendingConnection {
    from: IpAddr,
    to: SocketAddr,
    stream: std::net::TcpStream,
}

/// The state of one end's thread.
struct End {
    port: u16,
    is_near: bool,
    delay_micros: Arc<AtomicU64>,
    out: mpsc::Sender<PendingConnection>,
    calls: mpsc::Receiver<PendingConnection>,
    stop: watch::Receiver<()>,
}

impl DelayProxy {
    /// Starts a proxy between the namespaces of processes `near` and `far`. All peers use `port`.
    pub(super) fn start(near: u32, far: u32, port: u16) -> anyhow::Result<Self> {
        let delay_micros = Arc::new(AtomicU64::new(0));
        let (stop, stopped) = watch::channel(());
        let (to_far, of_near) = mpsc::channel(PENDING_MAX);
        let (to_near, of_far) = mpsc::channel(PENDING_MAX);
        for (holder, is_near, out, calls) in
            [(near, true, to_far, of_far), (far, false, to_near, of_near)]
        {
            let (delay_micros, stop) = (Arc::clone(&delay_micros), stopped.clone());
            let end = End { port, is_near, delay_micros, out, calls, stop };
            let (sender, receiver) = std::sync::mpsc::channel();
            std::thread::spawn(move || match begin(holder, end.port) {
                Ok((runtime, listener)) => {
                    drop(sender.send(Ok(())));
                    runtime.block_on(end.run(listener));
                }
                Err(error) => drop(sender.send(Err(error))),
            });
            receiver.recv().context("the link emulator did not start")??;
        }
        Ok(Self { delay_micros, _stop: stop })
    }

    /// Sets the delay for bytes that the node sends from now on.
    pub(super) fn delay(&self, delay: Duration) {
        let micros = u64::try_from(delay.as_micros()).unwrap_or(u64::MAX);
        self.delay_micros.store(micros, Ordering::Relaxed);
    }
}

/// Moves this thread into the namespace of process `holder` and listens there.
fn begin(holder: u32, port: u16) -> anyhow::Result<(tokio::runtime::Runtime, TcpListener)> {
    let namespace = File::open(format!("/proc/{holder}/ns/net"))?;
    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
        .context("cannot enter a network namespace")?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let listener = runtime.block_on(async {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::UNSPECIFIED, port).into())?;
        socket.listen(BACKLOG)
    })?;
    Ok((runtime, listener))
}

impl End {
    async fn run(mut self, listener: TcpListener) {
        loop {
            tokio::select! {
                biased; // stop first, then dial pending connections before accepting more
                _ = self.stop.changed() => return,
                Some(call) = self.calls.recv() => {
                    tokio::spawn(relay(call, self.is_near, Arc::clone(&self.delay_micros)));
                }
                accepted = listener.accept() => {
                    // If the connection is dropped here, the dialler sees it close and retries.
                    if let Ok((stream, from)) = accepted && let Ok(call) = call(stream, from) {
                        drop(self.out.try_send(call));
                    }
                }
            }
        }
    }
}

fn call(stream: TcpStream, from: SocketAddr) -> std::io::Result<PendingConnection> {
    let to = stream.local_addr()?;
    Ok(PendingConnection { from: from.ip(), to, stream: stream.into_std()? })
}

/// Dials the destination of an accepted connection and relays bytes until it closes. `is_near`
/// means that the destination is the delayed node.
async fn relay(
    call: PendingConnection,
    is_near: bool,
    delay_micros: Arc<AtomicU64>,
) -> std::io::Result<()> {
    let accepted = TcpStream::from_std(call.stream)?;
    let socket = TcpSocket::new_v4()?;
    // Preserve the source address, so that the proxy is invisible to both sides.
    socket.bind((call.from, 0).into())?;
    let made = socket.connect(call.to).await?;
    accepted.set_nodelay(true)?;
    made.set_nodelay(true)?;
    let (node, peer) = if is_near { (made, accepted) } else { (accepted, made) };
    let ((of_node, to_node), (of_peer, to_peer)) = (node.into_split(), peer.into_split());
    let at_once = Arc::new(AtomicU64::new(0));
    // A failure in either direction closes both.
    tokio::try_join!(forward(of_node, to_peer, delay_micros), forward(of_peer, to_node, at_once))?;
    Ok(())
}

/// Relays one direction. Each piece gets the delay that was in force when it arrived.
async fn forward(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    delay_micros: Arc<AtomicU64>,
) -> std::io::Result<()> {
    let (queue, mut pieces) = mpsc::channel::<(Instant, Bytes)>(PIECES_MAX);
    let read = async move {
        loop {
            let mut piece = BytesMut::with_capacity(PIECE_BYTES);
            if from.read_buf(&mut piece).await? == 0 {
                return Ok(());
            }
            let delay = Duration::from_micros(delay_micros.load(Ordering::Relaxed));
            if queue.send((Instant::now() + delay, piece.freeze())).await.is_err() {
                return Ok(());
            }
        }
    };
    let write = async move {
        while let Some((at, piece)) = pieces.recv().await {
            sleep_until(at).await;
            to.write_all(&piece).await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
}

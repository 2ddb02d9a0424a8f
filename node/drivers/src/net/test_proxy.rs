//! A TCP proxy for tests that can throttle, freeze and cut connections.

#![expect(clippy::disallowed_methods, reason = "driver tests spawn their own tasks")]

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;

use super::test_peer::{TestPeer, within_deadline};

/// Bytes forwarded at a time.
const PIECE_BYTES: usize = 4 << 10;

/// How far a connection may fall behind its rate and still catch up. Timers have a resolution of
/// only 1 ms.
const LAG: Duration = Duration::from_millis(5);

pub(super) struct Proxy {
    pub(super) address: String,
    connections: Arc<Mutex<Vec<AbortHandle>>>,
    /// How many of the first connections are frozen.
    frozen_count: Arc<AtomicUsize>,
}

impl Proxy {
    /// Starts a proxy to `peer`. The rate applies to each connection and direction separately, as
    /// on a link with fair queueing.
    pub(super) async fn to(peer: &TestPeer, bytes_per_second: f64) -> Self {
        let parts: Vec<_> = peer.address.split('/').collect();
        let target = format!("{}:{}", parts[2], parts[4]);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("/ip4/127.0.0.1/tcp/{}", listener.local_addr().unwrap().port());
        let connections = Arc::new(Mutex::new(Vec::new()));
        let made = Arc::clone(&connections);
        let frozen_count = Arc::new(AtomicUsize::new(0));
        let frozen = Arc::clone(&frozen_count);
        tokio::spawn(async move {
            for number in 0..usize::MAX {
                let (client, _) = listener.accept().await.unwrap();
                let upstream = TcpStream::connect(&target).await.unwrap();
                let ((from_client, to_client), (from_upstream, to_upstream)) =
                    (client.into_split(), upstream.into_split());
                let frozen = Arc::clone(&frozen);
                let is_frozen = move || number < frozen.load(Ordering::Relaxed);
                let task = tokio::spawn(async move {
                    tokio::join!(
                        pass(from_client, to_upstream, bytes_per_second, &is_frozen),
                        pass(from_upstream, to_client, bytes_per_second, &is_frozen)
                    );
                });
                made.lock().unwrap().push(task.abort_handle());
            }
        });
        Self { address, connections, frozen_count }
    }

    /// Stops forwarding on the current connections, but keeps them open. New ones work.
    pub(super) fn freeze(&self) {
        self.frozen_count.store(self.connections.lock().unwrap().len(), Ordering::Relaxed);
    }

    /// Waits until `count` connections have been opened.
    pub(super) async fn reaches(&self, count: usize) {
        within_deadline("another connection", async {
            while self.connections.lock().unwrap().len() < count {
                tokio::task::yield_now().await;
            }
        })
        .await;
    }

    /// Closes a connection. Connections are numbered from 0 in the order they opened.
    pub(super) fn cut(&self, number: usize) {
        self.connections.lock().unwrap()[number].abort();
    }
}

async fn pass(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    bytes_per_second: f64,
    is_frozen: &(impl Fn() -> bool + Sync),
) {
    let mut bytes = vec![0; PIECE_BYTES];
    let mut free_at = Instant::now();
    while let Ok(count @ 1..) = from.read(&mut bytes).await {
        if is_frozen() {
            std::future::pending::<()>().await;
        }
        let now = Instant::now();
        let earliest = now.checked_sub(LAG).unwrap_or(now);
        free_at = free_at.max(earliest) + Duration::from_secs_f64(count as f64 / bytes_per_second);
        if free_at > now {
            tokio::time::sleep_until(free_at.into()).await;
        }
        if to.write_all(&bytes[..count]).await.is_err() {
            return;
        }
    }
    let _was_open = to.shutdown().await.is_ok();
}

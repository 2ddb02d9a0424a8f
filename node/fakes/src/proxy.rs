//! A TCP proxy on loopback that counts, throttles, holds back, freezes and cuts connections.
#![expect(clippy::disallowed_methods, reason = "real connections run in real time")]

use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, sleep_until};

/// How far a connection may fall behind its rate and still catch up. Timers have a resolution of
/// only 1 ms.
const LAG: Duration = Duration::from_millis(5);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Controls a proxy, which runs until its runtime ends.
#[derive(Clone, Debug)]
pub struct Proxy {
    pub address: SocketAddr,
    bytes_per_second: Option<f64>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    connections: Vec<AbortHandle>,
    /// The numbers of the frozen connections.
    frozen: Range<usize>,
    sent: u64,
    received: u64,
    limit: Option<u64>,
}

impl Proxy {
    /// Starts a proxy to `[http://]HOST:PORT`. A rate applies to each connection and direction
    /// separately, as on a link with fair queueing.
    pub async fn start(target: &str, bytes_per_second: Option<f64>) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let proxy =
            Self { address: listener.local_addr()?, bytes_per_second, state: Arc::default() };
        tokio::spawn(
            proxy.clone().serve(listener, target.trim_start_matches("http://").to_owned()),
        );
        Ok(proxy)
    }

    /// Returns the bytes that have passed from the clients to the target.
    pub fn sent(&self) -> u64 {
        self.state.lock().sent
    }

    /// Returns the bytes that have passed in both directions, and resets the counts.
    pub fn take_traffic(&self) -> u64 {
        let mut state = self.state.lock();
        std::mem::take(&mut state.sent) + std::mem::take(&mut state.received)
    }

    /// Holds back the clients' bytes once [`Self::sent`] has reached `bytes`.
    pub fn set_limit(&self, bytes: u64) {
        self.state.lock().limit = Some(bytes);
    }

    pub fn is_at_limit(&self) -> bool {
        let state = self.state.lock();
        state.limit.is_some_and(|limit| state.sent >= limit)
    }

    /// Returns how many connections have been opened.
    pub fn connections(&self) -> usize {
        self.state.lock().connections.len()
    }

    /// Stops forwarding on the current connections, but keeps them open. New ones work.
    pub fn freeze(&self) {
        self.freeze_only(0..self.connections());
    }

    /// Like [`Self::freeze`], for the connections with these numbers.
    pub fn freeze_only(&self, numbers: Range<usize>) {
        self.state.lock().frozen = numbers;
    }

    /// Closes a connection. Connections are numbered from 0 in the order they opened.
    pub fn cut(&self, number: usize) {
        self.state.lock().connections[number].abort();
    }

    async fn serve(self, listener: TcpListener, target: String) {
        while let Ok((client, _)) = listener.accept().await {
            // If the target is down, the client sees its connection close.
            let Ok(server) = TcpStream::connect(&target).await else { continue };
            let connections = &mut self.state.lock().connections;
            let relay = self.clone().relay(connections.len(), client, server);
            connections.push(tokio::spawn(relay).abort_handle());
        }
    }

    async fn relay(self, number: usize, client: TcpStream, server: TcpStream) -> io::Result<()> {
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let (from_client, to_client) = client.into_split();
        let (from_server, to_server) = server.into_split();
        let requests = self.pass(number, from_client, to_server, true);
        let responses = self.pass(number, from_server, to_client, false);
        let (sent, received) = tokio::join!(requests, responses);
        sent.and(received)
    }

    /// Forwards one direction. Dropping `to` then closes that direction.
    async fn pass(
        &self,
        number: usize,
        mut from: OwnedReadHalf,
        mut to: OwnedWriteHalf,
        is_from_client: bool,
    ) -> io::Result<()> {
        // Small pieces keep a throttled connection smooth.
        let mut piece = vec![0; if self.bytes_per_second.is_some() { 4 << 10 } else { 64 << 10 }];
        let mut free_at = Instant::now();
        while let count @ 1.. = from.read(&mut piece).await? {
            if self.state.lock().frozen.contains(&number) {
                std::future::pending::<()>().await;
            }
            if let Some(rate) = self.bytes_per_second {
                let now = Instant::now();
                free_at = free_at.max(now - LAG) + Duration::from_secs_f64(count as f64 / rate);
                if free_at > now {
                    sleep_until(free_at).await;
                }
            }
            if is_from_client {
                while self.is_at_limit() {
                    sleep(POLL_INTERVAL).await;
                }
                self.state.lock().sent += count as u64;
            } else {
                self.state.lock().received += count as u64;
            }
            to.write_all(&piece[..count]).await?;
        }
        Ok(())
    }
}

//! A TCP proxy that holds back a client's bytes, so that a fault always finds its upload unfinished.

use std::cell::Cell;
use std::io;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::chaos::wait::pause;

const BUFFER_BYTES: usize = 64 << 10;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct Proxy {
    listener: TcpListener,
    target: String,
    /// The `HOST:PORT` for the client.
    pub(super) address: String,
    /// Bytes passed from the client to the target, over all connections.
    pub(super) sent: Cell<u64>,
    /// The proxy stops passing the client's bytes once `sent` has reached this.
    pub(super) limit: Cell<u64>,
}

impl Proxy {
    pub(super) async fn bind(target_url: &str) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        Ok(Self {
            address: listener.local_addr()?.to_string(),
            listener,
            target: target_url.trim_start_matches("http://").to_owned(),
            sent: Cell::new(0),
            limit: Cell::new(u64::MAX),
        })
    }

    pub(super) fn is_at_limit(&self) -> bool {
        self.sent.get() >= self.limit.get()
    }

    /// Serves connections until `client` ends, and returns its result.
    pub(super) async fn serve(
        &self,
        mut client: impl Future<Output = anyhow::Result<()>> + Unpin,
    ) -> anyhow::Result<()> {
        let mut connections = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased; // the client's result ends the proxy
                result = &mut client => return result,
                accepted = self.listener.accept() => connections.push(self.relay(accepted?.0)),
                // The client reports a broken connection itself.
                Some(_) = connections.next() => {}
            }
        }
    }

    async fn relay(&self, mut client: TcpStream) -> io::Result<()> {
        let mut peer = TcpStream::connect(&self.target).await?;
        client.set_nodelay(true)?;
        peer.set_nodelay(true)?;
        let (mut from_client, mut to_client) = client.split();
        let (mut from_peer, mut to_peer) = peer.split();
        let requests = async {
            let mut buffer = vec![0; BUFFER_BYTES];
            loop {
                let length = from_client.read(&mut buffer).await?;
                if length == 0 {
                    return io::Result::Ok(());
                }
                while self.is_at_limit() {
                    pause(POLL_INTERVAL).await;
                }
                self.sent.update(|sent| sent + length as u64);
                to_peer.write_all(&buffer[..length]).await?;
            }
        };
        tokio::select! {
            biased; // deliver a response even if the peer has stopped reading
            copied = tokio::io::copy(&mut from_peer, &mut to_client) => copied.map(drop),
            ended = requests => ended,
        }
    }
}

//! A scriptable libp2p peer that belongs to no cluster and speaks the overlay protocols.
//!
//! The daemon's network code cannot send invalid or unbounded messages, so this peer has its own
//! swarm and exchanges raw bytes. It does not validate what it receives.

mod codec;
mod friend;
mod record;
mod task;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::Bytes;
use libp2p::identity::Keypair;
use libp2p::{Multiaddr, PeerId};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;

use super::wait::{TIMEOUT, eventually, within};
use task::{Command, Task};

pub(super) use codec::RawResponse;
pub(super) use record::Record;

/// Capacity of the command channel. Senders wait when it is full.
const COMMANDS_MAX: usize = 64;

/// Produces the response to an overlay request.
pub(super) type Handler = Box<dyn FnMut(&[u8]) -> RawResponse + Send>;

/// What the peer has observed.
#[derive(Debug, Default)]
struct Seen {
    connected: BTreeSet<PeerId>,
    /// Peers subscribed to the gossip topic.
    listeners: BTreeSet<PeerId>,
    /// How often each peer's last connection closed.
    closed: BTreeMap<PeerId, usize>,
    /// Received gossip. It grows by about one message per second while the scenario runs.
    gossip: Vec<Bytes>,
}

/// A handle to the peer. Dropping it stops the peer.
#[derive(Debug)]
pub(super) struct Outsider {
    /// Its multiaddress, including the peer ID.
    pub(super) address: String,
    commands: mpsc::Sender<Command>,
    seen: Arc<Mutex<Seen>>,
    task: AbortHandle,
}

impl Drop for Outsider {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Returns a handler that never responds.
pub(super) fn silent() -> Handler {
    Box::new(|_| RawResponse::Nothing)
}

/// Splits an address that ends in `/p2p/ID` into the peer ID and the transport address.
fn named(address: &str) -> anyhow::Result<(PeerId, Multiaddr)> {
    let (bare, peer) = address.rsplit_once("/p2p/").context("an address without a peer")?;
    Ok((peer.parse()?, bare.parse()?))
}

impl Outsider {
    /// Starts a peer on loopback. `record` captures every byte that it receives.
    pub(super) async fn start(handler: Handler, record: Option<Record>) -> anyhow::Result<Self> {
        let key = Keypair::generate_ed25519();
        let seen = Arc::<Mutex<Seen>>::default();
        let (commands, receiver) = mpsc::channel(COMMANDS_MAX);
        let (listening, is_listening) = oneshot::channel();
        let task = Task::new(&key, handler, record, Arc::clone(&seen))?;
        #[expect(clippy::disallowed_methods, reason = "the peer runs concurrently with the test")]
        let task = tokio::spawn(task.run(receiver, listening)).abort_handle();
        let bare = within(TIMEOUT, "listening", is_listening).await??;
        let address = format!("{bare}/p2p/{}", key.public().to_peer_id());
        Ok(Self { address, commands, seen, task })
    }

    async fn command<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<T>) -> Command,
    ) -> anyhow::Result<T> {
        let (done, is_done) = oneshot::channel();
        self.commands.send(command(done)).await.ok().context("the external peer has stopped")?;
        within(TIMEOUT, "a command", is_done).await?.context("the external peer has stopped")
    }

    /// Connects to a peer and waits until it subscribes to gossip.
    pub(super) async fn connect(&self, address: &str) -> anyhow::Result<()> {
        let (peer, bare) = named(address)?;
        self.command(|done| Command::Dial { peer, address: bare, done }).await?;
        eventually(async || {
            ensure!(
                self.seen.lock().listeners.contains(&peer),
                "{peer} is not subscribed to gossip"
            );
            Ok(())
        })
        .await
    }

    /// Starts dialling a peer, without waiting for the result.
    pub(super) async fn dial(&self, address: &str) -> anyhow::Result<()> {
        let (peer, bare) = named(address)?;
        self.command(|done| Command::Dial { peer, address: bare, done }).await
    }

    /// Sends a request to a connected peer. Returns the response, if any, and the latency.
    pub(super) async fn call(
        &self,
        address: &str,
        request: Bytes,
    ) -> anyhow::Result<(Option<Bytes>, Duration)> {
        let (peer, _) = named(address)?;
        self.command(|reply| Command::Request { peer, request, reply }).await
    }

    /// Publishes gossip messages, and returns how many were sent.
    pub(super) async fn publish(&self, messages: Vec<Bytes>) -> anyhow::Result<usize> {
        self.command(|done| Command::Publish { messages, done }).await
    }

    /// Looks a key up in Kademlia, and returns the number of providers.
    pub(super) async fn providers(&self, key: &[u8]) -> anyhow::Result<usize> {
        self.command(|done| Command::Providers { key: key.to_vec(), done }).await
    }

    /// Returns the gossip received so far.
    pub(super) fn heard(&self) -> Vec<Bytes> {
        self.seen.lock().gossip.clone()
    }

    pub(super) fn is_connected(&self, address: &str) -> anyhow::Result<bool> {
        let (peer, _) = named(address)?;
        Ok(self.seen.lock().connected.contains(&peer))
    }

    /// Returns how often a peer has disconnected.
    pub(super) fn times_closed(&self, address: &str) -> anyhow::Result<usize> {
        let (peer, _) = named(address)?;
        Ok(self.seen.lock().closed.get(&peer).copied().unwrap_or(0))
    }
}

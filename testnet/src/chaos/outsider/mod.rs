//! A peer of nobody's cluster, that a test has say whatever it likes: on real connections, by the overlay's real protocols.
//!
//! The daemon's own network code is honest and keeps its bounds, so that it cannot tell a lie or answer without end. What is
//! asked and answered here are bytes. Home of libp2p's behaviours in this package; owns one swarm for each outsider. Never:
//! judges what it is told.

mod answer;
mod record;
mod task;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::Bytes;
use libp2p::identity::Keypair;
use libp2p::{Multiaddr, PeerId};
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;

use super::wait::{PATIENCE, until, within};
use task::{Order, Task};

pub(super) use answer::Given;
pub(super) use record::Record;

/// Orders that wait: whoever gives more waits with them.
const ORDERS_MAX: usize = 64;

/// What an outsider answers to a question of the overlay.
pub(super) type Conduct = Box<dyn FnMut(&[u8]) -> Given + Send>;

/// What an outsider saw of others.
#[derive(Debug, Default)]
struct Seen {
    connected: BTreeSet<PeerId>,
    /// Who takes gossip of it.
    listeners: BTreeSet<PeerId>,
    /// How often each closed its last connection.
    closed: BTreeMap<PeerId, usize>,
    /// Gossip that came: one a second or so, for as long as a scenario runs.
    gossip: Vec<Bytes>,
}

/// See the module. It ends when it is dropped.
#[derive(Debug)]
pub(super) struct Outsider {
    /// Where it is reached, with its id.
    pub(super) address: String,
    orders: mpsc::Sender<Order>,
    seen: Arc<Mutex<Seen>>,
    task: AbortHandle,
}

impl Drop for Outsider {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Returns what answers nothing.
pub(super) fn silent() -> Conduct {
    Box::new(|_| Given::Nothing)
}

fn lock(seen: &Mutex<Seen>) -> MutexGuard<'_, Seen> {
    // A panic elsewhere leaves sets and lists as they are.
    seen.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the peer and the address of a text that ends in `/p2p/…`.
fn named(address: &str) -> anyhow::Result<(PeerId, Multiaddr)> {
    let (bare, peer) = address.rsplit_once("/p2p/").context("an address without a peer")?;
    Ok((peer.parse()?, bare.parse()?))
}

impl Outsider {
    /// Starts one on loopback. `record`: takes every byte that comes to it.
    pub(super) async fn start(conduct: Conduct, record: Option<Record>) -> anyhow::Result<Self> {
        let key = Keypair::generate_ed25519();
        let seen = Arc::<Mutex<Seen>>::default();
        let (orders, orders_out) = mpsc::channel(ORDERS_MAX);
        let (listening, is_listening) = oneshot::channel();
        let task = Task::new(&key, conduct, record, Arc::clone(&seen))?;
        #[expect(clippy::disallowed_methods, reason = "a peer of its own beside the test")]
        let task = tokio::spawn(task.run(orders_out, listening)).abort_handle();
        let bare = within(PATIENCE, "listening", is_listening).await??;
        let address = format!("{bare}/p2p/{}", key.public().to_peer_id());
        Ok(Self { address, orders, seen, task })
    }

    async fn order<T>(&self, order: impl FnOnce(oneshot::Sender<T>) -> Order) -> anyhow::Result<T> {
        let (done, is_done) = oneshot::channel();
        self.orders.send(order(done)).await.ok().context("the external peer has stopped")?;
        within(PATIENCE, "an order", is_done).await?.context("the external peer has stopped")
    }

    /// Connects to the peer at an address, and waits until it takes gossip.
    pub(super) async fn meet(&self, address: &str) -> anyhow::Result<()> {
        let (peer, bare) = named(address)?;
        self.order(|done| Order::Dial { peer, address: bare, done }).await?;
        until(PATIENCE, async || {
            ensure!(
                lock(&self.seen).listeners.contains(&peer),
                "{peer} is not subscribed to gossip"
            );
            Ok(())
        })
        .await
        .map(drop)
    }

    /// Begins to connect to the peer at an address, whatever comes of it.
    pub(super) async fn dial(&self, address: &str) -> anyhow::Result<()> {
        let (peer, bare) = named(address)?;
        self.order(|done| Order::Dial { peer, address: bare, done }).await
    }

    /// Asks a peer that it is connected with. Returns the answer, if there was one, and how long that took.
    pub(super) async fn ask(
        &self,
        address: &str,
        question: Bytes,
    ) -> anyhow::Result<(Option<Bytes>, Duration)> {
        let (peer, _) = named(address)?;
        self.order(|reply| Order::Ask { peer, question, reply }).await
    }

    /// Tells everybody who takes gossip. Returns how many of the messages went on their way.
    pub(super) async fn tell(&self, messages: Vec<Bytes>) -> anyhow::Result<usize> {
        self.order(|done| Order::Tell { messages, done }).await
    }

    /// Asks Kademlia who provides a key. Returns how many there are said to be.
    pub(super) async fn providers(&self, key: &[u8]) -> anyhow::Result<usize> {
        self.order(|done| Order::Providers { key: key.to_vec(), done }).await
    }

    /// Returns the gossip that came so far.
    pub(super) fn heard(&self) -> Vec<Bytes> {
        lock(&self.seen).gossip.clone()
    }

    /// Says whether a peer is connected.
    pub(super) fn is_connected(&self, address: &str) -> anyhow::Result<bool> {
        let (peer, _) = named(address)?;
        Ok(lock(&self.seen).connected.contains(&peer))
    }

    /// Returns how often a peer was connected and is not any more.
    pub(super) fn times_closed(&self, address: &str) -> anyhow::Result<usize> {
        let (peer, _) = named(address)?;
        Ok(lock(&self.seen).closed.get(&peer).copied().unwrap_or(0))
    }
}

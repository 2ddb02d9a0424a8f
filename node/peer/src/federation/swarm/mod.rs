//! Lets the mirrors of a public folder serve each other while they fetch it.
//!
//! [`Swarm`] decides from whom each block comes. A `task` for each swarm finds the other mirrors and asks
//! them what they have, and `server` answers their requests. Only a follow that publishes to everyone joins a
//! swarm, so a download or a private follow announces and serves nothing.

mod server;
mod task;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt as _};
use node_runtime::env::Env;
use parking_lot::Mutex;
use protocol_base::{Cid, ClusterId, Fault, Kind, PeerId};
use protocol_federation::catalog::ProviderKey;
use protocol_federation::catalog::parts::{BlockPath, Delivery};
use protocol_federation::follow::{Attempt, Supplier, Swarm};
use protocol_metadata::metadata::follows::Follow;
use tokio::sync::{Notify, mpsc};

use self::server::Introductions;
pub(super) use self::server::{describe_blocks, introduce, is_offered};
use super::friends::peer_of;
use super::{Catalogs, FederationContext};

/// More than the requests that the swarm has running for one block.
const GRANTS_MAX: usize = 4;

/// This peer's swarms, and the mirrors of its own folders. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Swarms {
    joined: Arc<Mutex<BTreeMap<ProviderKey, Arc<Joined>>>>,
    introductions: Introductions,
}

#[derive(Debug)]
struct Joined {
    key: ProviderKey,
    origin: ClusterId,
    swarm: Mutex<Swarm<mpsc::Sender<Supplier>>>,
    /// Wakes the task.
    changed: Notify,
}

impl Joined {
    fn change<T>(&self, change: impl FnOnce(&mut Swarm<mpsc::Sender<Supplier>>) -> T) -> T {
        self.changed.notify_one();
        change(&mut self.swarm.lock())
    }

    /// Adds other clusters' peers to the swarm.
    fn meet<E: Env>(
        &self,
        context: &FederationContext<E>,
        addresses: impl IntoIterator<Item = String>,
    ) {
        let view = context.peers.view();
        for address in addresses {
            if let Some(peer) = peer_of(&address).filter(|it| !view.peers().contains_key(it)) {
                self.change(|swarm| swarm.meet(peer, address));
            }
        }
    }
}

/// Keeps this peer in a folder's swarm.
#[derive(Clone, Debug)]
pub(crate) struct Membership(Arc<Joined>);

impl Membership {
    pub(crate) fn new<E: Env>(
        context: &FederationContext<E>,
        catalogs: &Catalogs,
        follow: &Follow,
    ) -> Self {
        let key = ProviderKey::of_folder(follow.origin, &follow.from);
        let mut all = catalogs.swarms.joined.lock();
        let joined = all.entry(key).or_insert_with(|| {
            let swarm = Mutex::new(Swarm::new(context.peers.view().own()));
            let joined =
                Arc::new(Joined { key, origin: follow.origin, swarm, changed: Notify::new() });
            let task = task::run(context.clone(), catalogs.clone(), Arc::clone(&joined));
            context.env.spawn("swarm", task);
            joined
        });
        Self(Arc::clone(joined))
    }

    pub(crate) fn open(self, root: Cid) -> SwarmFile {
        self.0.change(|swarm| swarm.open(root));
        SwarmFile { joined: self.0, root }
    }
}

/// A file whose fetched blocks are served to other mirrors until this is dropped.
#[derive(Debug)]
pub(crate) struct SwarmFile {
    joined: Arc<Joined>,
    root: Cid,
}

impl Drop for SwarmFile {
    fn drop(&mut self) {
        self.joined.change(|swarm| swarm.close(self.root));
    }
}

/// Counts a block against the swarm's limits until it is stored.
#[derive(Debug)]
pub(super) struct WantedBlock<'a> {
    joined: &'a Joined,
    id: u64,
}

impl Drop for WantedBlock<'_> {
    fn drop(&mut self) {
        self.joined.change(|swarm| swarm.forget(self.id));
    }
}

impl SwarmFile {
    pub(super) fn offer(&self, cid: Cid) {
        self.joined.change(|swarm| swarm.offer(self.root, cid));
    }

    /// Returns the verified block at the end of `path`, from another mirror or from `from_origin`.
    pub(super) async fn fetch<E: Env, F: Future<Output = Result<Bytes, Fault>>>(
        &self,
        context: &FederationContext<E>,
        catalogs: &Catalogs,
        path: Vec<Cid>,
        from_origin: impl Fn() -> F,
    ) -> Result<(Bytes, WantedBlock<'_>), Fault> {
        let (env, joined) = (&context.env, &*self.joined);
        let block = &BlockPath::new(self.root, path);
        let (waiter, mut grants) = mpsc::channel(GRANTS_MAX);
        let id = joined.change(|swarm| swarm.want(self.root, block.cid(), waiter, env.now()));
        let wanted = WantedBlock { joined, id };
        let from_origin = &from_origin;
        let request = |supplier| async move {
            let result = match supplier {
                Supplier::Origin => {
                    from_origin().await.map_err(|fault| (Attempt::Failed, Some(fault)))
                }
                Supplier::Mirror(peer) => {
                    self.ask_mirror(context, catalogs, peer, block).await.map_err(|end| (end, None))
                }
            };
            (supplier, result)
        };
        let mut requests = FuturesUnordered::new();
        loop {
            let (supplier, result) = tokio::select! {
                biased; // a block that has arrived needs no further request
                Some(ended) = requests.next() => ended,
                Some(supplier) = grants.recv() => {
                    requests.push(request(supplier));
                    continue;
                }
            };
            let end = result.as_ref().map_or_else(|(end, _)| *end, |_| Attempt::Verified);
            let has_hope = joined.change(|swarm| swarm.on_attempt(id, supplier, end, env.now()));
            match result {
                Ok(bytes) => return Ok((bytes, wanted)),
                // Only the origin can end an import, for example by withdrawing the file.
                Err((_, Some(fault)))
                    if !has_hope || !matches!(fault.kind, Kind::Unavailable | Kind::Busy) =>
                {
                    return Err(fault);
                }
                Err(_) => {}
            }
        }
    }

    async fn ask_mirror<E: Env>(
        &self,
        context: &FederationContext<E>,
        catalogs: &Catalogs,
        peer: PeerId,
        block: &BlockPath,
    ) -> Result<Bytes, Attempt> {
        let from = [(peer, self.joined.swarm.lock().addresses(peer))].into();
        match catalogs.block_client.attempt(&context.env, block.clone(), from).await {
            Some(Delivery::Block(_, bytes))
                if context.env.matches(block.cid(), bytes.clone()).await =>
            {
                context.metrics.mirrored_bytes.inc_by(bytes.len() as u64);
                Ok(bytes)
            }
            Some(Delivery::Block(..) | Delivery::Invalid(_)) => {
                context.objects.metrics.corrupt_blocks.inc();
                Err(Attempt::Corrupt)
            }
            Some(Delivery::NotFound(_) | Delivery::Failed(_)) | None => Err(Attempt::Failed),
        }
    }
}

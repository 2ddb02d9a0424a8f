//! Fetches and verifies blocks of remote clusters. All downloads on a peer share one [`Scheduler`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{AbortHandle, abortable};
use futures::stream::{FuturesUnordered, StreamExt as _};
use node_runtime::env::Env;
use parking_lot::Mutex;
use protocol_base::limits::{BLOCK_PATH_LENGTH_MAX, CONTENT_SOURCES_MAX};
use protocol_base::{Cid, Codec, Fault, Instant, Kind};
use protocol_federation::catalog::parts::{Addresses, BlockPath, Delivery, Outgoing, Scheduler};
use protocol_federation::catalog::{OverlayResponse, SourceOutcome};
use tokio::sync::{OnceCell, mpsc, oneshot};
use tracing::debug;

use super::block_cache::{BlockKey, PublicBlocks};
use super::client::send_request;
use super::sources::SharedSources;
use super::{Catalogs, FederationContext};

/// Rounds in which every source fails before a block does.
const ROUNDS_MAX: u32 = 16;

/// Failed rounds on the listing clusters before other providers are looked up. A timeout may be
/// transient, and every extra provider learns which CID is wanted.
const ROUNDS_BEFORE_LOOKUP: u32 = 2;

/// How long a download goes on once every source has failed and none is alive. It looks for other
/// providers after [`LOOKUP_AFTER`] at the latest.
const OUTAGE_MAX: Duration = Duration::from_secs(4);
const LOOKUP_AFTER: Duration = Duration::from_secs(1);

/// When to ask again for content that nobody serves. It is so long that a client does not wait.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// Blocks on their way to the scheduler.
const QUEUE_MAX: usize = 256;

/// How often the scheduler looks for slow sources.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

type Wanted = (BlockPath, Addresses, oneshot::Sender<Delivery>);

/// Clones share the scheduler, whose task starts with the first block.
#[derive(Clone, Debug, Default)]
pub(super) struct BlockClient {
    scheduler: Arc<OnceLock<mpsc::Sender<Wanted>>>,
    cache: PublicBlocks,
    /// Lets concurrent readers of a block share one transfer.
    pending: Arc<Mutex<BTreeMap<BlockKey, Weak<OnceCell<Bytes>>>>>,
}

impl BlockClient {
    fn pending(&self, key: BlockKey) -> Arc<OnceCell<Bytes>> {
        let mut pending = self.pending.lock();
        pending.retain(|_, cell| cell.strong_count() > 0);
        let cell = pending.get(&key).and_then(Weak::upgrade).unwrap_or_default();
        pending.insert(key, Arc::downgrade(&cell));
        cell
    }

    /// Returns `None` if this peer is shutting down.
    pub(super) async fn attempt<E: Env>(
        &self,
        env: &E,
        block: BlockPath,
        from: Addresses,
    ) -> Option<Delivery> {
        let scheduler = self.scheduler.get_or_init(|| {
            let (sender, wanted) = mpsc::channel(QUEUE_MAX);
            env.spawn("fetch.schedule", schedule(env.clone(), wanted));
            sender
        });
        let (waiter, delivery) = oneshot::channel();
        scheduler.send((block, from, waiter)).await.ok()?;
        delivery.await.ok()
    }
}

impl Catalogs {
    /// Returns a cached leaf of remote content. Nodes take the usual path, which reads ahead.
    pub(crate) fn cached_block(&self, root: Cid, cid: Cid) -> Option<Bytes> {
        self.block_client.cache.get((root, cid)).filter(|_| cid.codec() == Codec::Raw)
    }
}

/// A remote DAG and the peers that serve it.
#[derive(Clone)]
pub(super) struct RemoteDag<E: Env> {
    pub(super) context: FederationContext<E>,
    pub(super) catalogs: Catalogs,
    pub(super) sources: SharedSources,
    pub(super) root: Cid,
}

impl<E: Env> RemoteDag<E> {
    /// Returns the verified block at the end of `path`.
    pub(super) async fn get(&self, path: Vec<Cid>) -> Result<Bytes, Fault> {
        self.get_sized(path, None).await
    }

    /// Like [`Self::get`], with a [`BlockPath::length_hint`].
    pub(super) async fn get_sized(
        &self,
        path: Vec<Cid>,
        length_hint: Option<u32>,
    ) -> Result<Bytes, Fault> {
        if path.len() > BLOCK_PATH_LENGTH_MAX {
            let detail = format!("{} is more than {BLOCK_PATH_LENGTH_MAX} blocks deep", self.root);
            return Err(Fault::new(Kind::Invalid, detail));
        }
        let mut block = BlockPath::new(self.root, path);
        block.length_hint = length_hint;
        // A root is never cached, so that a withdrawal stops the next download.
        if block.cid() == self.root {
            return Box::pin(self.transfer(block)).await;
        }
        let client = &self.catalogs.block_client;
        let key = (self.root, block.cid());
        if let Some(bytes) = client.cache.get(key) {
            return Ok(bytes);
        }
        let pending = client.pending(key);
        let bytes = pending.get_or_try_init(|| Box::pin(self.transfer(block))).await?;
        client.cache.put(key, bytes.clone(), self.context.objects.public_cache_bytes());
        Ok(bytes.clone())
    }

    async fn transfer(&self, block: BlockPath) -> Result<Bytes, Fault> {
        let Self { context, catalogs, sources, root } = self;
        let env = &context.env;
        let cid = block.cid();
        let mut lacking = BTreeSet::new();
        let (mut failed_rounds, mut looked_up) = (0, false);
        // When every source of a download failed.
        let mut failed_at: Option<Instant> = None;
        // Once a source lacks the block, it is probably withdrawn, so offline ones get one round.
        let mut is_withdrawn = false;
        for attempt in 0..ROUNDS_MAX as usize + 2 * CONTENT_SOURCES_MAX {
            let mut from = sources.addresses(attempt > 0);
            from.retain(|peer, _| !lacking.contains(peer));
            let give_up_at = failed_at.map(|at| at.after(OUTAGE_MAX));
            let is_exhausted = from.is_empty() || is_withdrawn;
            if !looked_up && (is_exhausted || failed_rounds >= ROUNDS_BEFORE_LOOKUP) {
                looked_up = true;
                let lookup = sources.find_more_providers(context, catalogs, *root);
                match self.until(give_up_at, lookup).await {
                    Some(Ok(())) => (is_withdrawn, failed_at) = (false, None),
                    Some(Err(err)) => debug!(%root, %err, "no other provider found"),
                    None => break,
                }
                continue;
            }
            if is_exhausted || failed_rounds >= ROUNDS_MAX {
                break;
            }
            let deadline =
                if looked_up { give_up_at } else { failed_at.map(|at| at.after(LOOKUP_AFTER)) };
            let request = catalogs.block_client.attempt(env, block.clone(), from.clone());
            let delivery = match self.until(deadline, request).await {
                Some(delivery) => delivery,
                None if looked_up => break,
                None => {
                    failed_rounds = ROUNDS_BEFORE_LOOKUP;
                    continue;
                }
            };
            let stopping = || Fault::new(Kind::Unavailable, "this peer is shutting down");
            let (peer, outcome) = match delivery.ok_or_else(stopping)? {
                Delivery::Block(peer, bytes) => {
                    if env.matches(cid, bytes.clone()).await {
                        sources.note(from.get(&peer), SourceOutcome::Right(Duration::ZERO), 1);
                        return Ok(bytes);
                    }
                    context.objects.metrics.corrupt_blocks.inc();
                    debug!(%peer, %cid, "remote peer sent a block that does not match its CID");
                    (peer, SourceOutcome::Wrong)
                }
                Delivery::Invalid(peer) => (peer, SourceOutcome::Wrong),
                Delivery::NotFound(peer) => {
                    lacking.insert(peer);
                    (peer, SourceOutcome::Missing)
                }
                Delivery::Failed(busy) => {
                    failed_rounds += 1;
                    // A busy peer may still have the block.
                    is_withdrawn = !lacking.is_empty() && busy.is_none();
                    let outcome = busy.map_or(SourceOutcome::Not, SourceOutcome::Busy);
                    let pause = sources.note(from.values(), outcome, failed_rounds);
                    let is_outage = sources.is_awaited && busy.is_none();
                    failed_at = is_outage.then(|| failed_at.unwrap_or_else(|| env.now()));
                    self.until(give_up_at, env.sleep_until(env.now().after(pause))).await;
                    continue;
                }
            };
            sources.note(from.get(&peer), outcome, 1);
        }
        Err(if lacking.is_empty() {
            let detail = "no peer of the publishing cluster responded, and no other cluster has it; retry later";
            Fault { retry_after: Some(RETRY_AFTER), ..Fault::new(Kind::Unavailable, detail) }
        } else {
            Fault::new(Kind::NotFound, "it was withdrawn or was never public")
        })
    }

    /// Runs `task`, and abandons it if no source is alive at `deadline`.
    async fn until<T>(
        &self,
        deadline: Option<Instant>,
        task: impl Future<Output = T>,
    ) -> Option<T> {
        let (env, mut task) = (&self.context.env, std::pin::pin!(task));
        let Some(deadline) = deadline else { return Some(task.await) };
        tokio::select! {
            biased; // a task that fails at once must not hide the deadline
            () = env.sleep_until(deadline) => {}
            done = &mut task => return Some(done),
        }
        if self.sources.is_alive(env.net()) { Some(task.await) } else { None }
    }
}

/// Sends the scheduler's requests until the peer stops.
async fn schedule<E: Env>(env: E, mut wanted: mpsc::Receiver<Wanted>) {
    let mut scheduler = Scheduler::<oneshot::Sender<Delivery>>::default();
    let mut requests = FuturesUnordered::new();
    let mut aborts = BTreeMap::<u64, AbortHandle>::new();
    let mut received = Vec::new();
    loop {
        let now = env.now();
        for (block, from, waiter) in received.drain(..) {
            scheduler.want(block, from, waiter, now);
        }
        let cancelled = scheduler.prune(|waiter| !waiter.is_closed(), now);
        cancelled.iter().filter_map(|id| aborts.remove(id)).for_each(|handle| handle.abort());
        for outgoing in scheduler.poll(now) {
            let id = outgoing.id;
            let (request, handle) = abortable(send(&env, outgoing));
            aborts.insert(id, handle);
            requests.push(request);
        }
        tokio::select! {
            biased; // queue new blocks first, so that the next request carries them
            count = wanted.recv_many(&mut received, QUEUE_MAX) => {
                if count == 0 {
                    return;
                }
            }
            Some(ended) = requests.next(), if !requests.is_empty() => {
                let Ok((id, response)) = ended else { continue };
                aborts.remove(&id);
                for (waiter, delivery) in scheduler.on_response(id, response, env.now()) {
                    // The download may have been cancelled.
                    drop(waiter.send(delivery));
                }
            }
            () = env.sleep_until(now.after(POLL_INTERVAL)), if !aborts.is_empty() => {}
        }
    }
}

async fn send<E: Env>(env: &E, outgoing: Outgoing) -> (u64, Option<OverlayResponse>) {
    let response = send_request(env, outgoing.addresses, &outgoing.request).await;
    (outgoing.id, response.map(|(_, response)| response))
}

//! An in-memory index from the inner blocks of public content to their roots.
//!
//! It serves clients that request a block without having fetched its parent from this peer. One
//! task builds it on demand: after a miss, it lists the public roots and walks the new ones. It
//! never reads private content.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_peer::objects::block_of;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::dag::child_blocks;
use protocol_base::limits::{GATEWAY_INDEX_BLOCKS_MAX, GATEWAY_INDEX_ROOTS_MAX, LIST_ROWS_MAX};
use protocol_base::{Cid, Codec, Fault, Instant};
use protocol_metadata::metadata::{Source, query};
use tokio::sync::{mpsc, oneshot};
use tracing::debug;

const QUEUE_MAX: usize = 256;

/// How long a request waits for the index. Indexing continues afterwards.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// How long until a root that was not indexed completely is walked again.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// The index task pauses this many times as long as listing the roots took, which bounds what a stream of
/// misses can cost.
const REST_FACTOR: u32 = 3;

type RootLookup = (Cid, oneshot::Sender<Result<Option<Cid>, Fault>>);

/// A handle to the task, which ends when the handle is dropped.
pub(super) struct PublicIndex {
    env: RealEnv,
    lookups: mpsc::Sender<RootLookup>,
}

impl PublicIndex {
    pub(super) fn start(node: &Node<RealEnv>) -> Self {
        let (lookups, queue) = mpsc::channel(QUEUE_MAX);
        let task =
            IndexTask { node: node.clone(), blocks: BTreeSet::new(), roots: BTreeMap::new() };
        node.env().spawn("gateway.index", task.run(queue));
        Self { env: node.env().clone(), lookups }
    }

    /// Returns a root above `cid` that is public in the local metadata.
    pub(super) async fn root_of(&self, cid: Cid) -> Result<Option<Cid>, Fault> {
        let detail = "the gateway is indexing published content; try again shortly";
        let busy = || Fault::busy(detail, Duration::from_secs(1));
        let (reply, response) = oneshot::channel();
        self.lookups.try_send((cid, reply)).map_err(|_| busy())?;
        self.env.within(LOOKUP_TIMEOUT, response).await.and_then(Result::ok).ok_or_else(busy)?
    }
}

struct IndexTask {
    node: Node<RealEnv>,
    /// Pairs of a block and a root above it.
    blocks: BTreeSet<(Cid, Cid)>,
    /// The roots that were walked. An incomplete one has the time of its next attempt.
    roots: BTreeMap<Cid, Option<Instant>>,
}

impl IndexTask {
    async fn run(mut self, mut queue: mpsc::Receiver<RootLookup>) {
        let env = self.node.env().clone();
        let mut batch = Vec::new();
        while queue.recv_many(&mut batch, QUEUE_MAX).await > 0 {
            let mut misses = Vec::new();
            for (cid, reply) in std::mem::take(&mut batch) {
                match self.find(cid).await {
                    Ok(None) => misses.push((cid, reply)),
                    found => drop(reply.send(found)),
                }
            }
            if misses.is_empty() {
                continue;
            }
            let started = env.now();
            let public = self.public_roots().await;
            let rest = env.now().since(started) * REST_FACTOR;
            if let Ok(public) = &public {
                self.refresh(public).await;
            }
            for (cid, reply) in misses {
                let found = match &public {
                    Ok(_) => self.find(cid).await,
                    Err(fault) => Err(fault.clone()),
                };
                drop(reply.send(found));
            }
            env.sleep_until(env.now().after(rest)).await;
        }
    }

    async fn find(&self, cid: Cid) -> Result<Option<Cid>, Fault> {
        let lowest = Cid::from_digest(Codec::Raw, [0; 32]);
        let pairs = self.blocks.range((cid, lowest)..).take_while(|(block, _)| *block == cid);
        // If all of these roots were unpublished, the miss causes a refresh that removes them.
        let roots: Vec<Cid> = pairs.map(|(_, root)| *root).take(16).collect();
        let read = move |state: &dyn Source| {
            for root in &roots {
                if query::is_public(state, root)? {
                    return Ok(Some(*root));
                }
            }
            Ok(None)
        };
        self.node.meta().read(Freshness::Local, read).await
    }

    /// Lists the public roots that can have links.
    async fn public_roots(&self) -> Result<BTreeSet<Cid>, Fault> {
        let mut roots = BTreeSet::new();
        // Roots are sorted by their binary CID, in which raw precedes dag-pb.
        let mut after = Cid::from_digest(Codec::Raw, [u8::MAX; 32]);
        while roots.len() < GATEWAY_INDEX_ROOTS_MAX {
            let read =
                move |state: &dyn Source| query::public_roots(state, Some(&after), LIST_ROWS_MAX);
            let (page, has_more) = self.node.meta().read(Freshness::Local, read).await?;
            roots.extend(page.iter().copied());
            let Some(last) = page.last().filter(|_| has_more) else { break };
            after = *last;
        }
        Ok(roots)
    }

    async fn refresh(&mut self, public: &BTreeSet<Cid>) {
        if self.roots.keys().any(|root| !public.contains(root)) {
            self.roots.retain(|root, _| public.contains(root));
            self.blocks.retain(|(_, root)| public.contains(root));
        }
        for &root in public {
            if self.blocks.len() >= GATEWAY_INDEX_BLOCKS_MAX {
                return;
            }
            let now = self.node.env().now();
            if self.roots.get(&root).is_none_or(|retry| retry.is_some_and(|at| at <= now)) {
                let is_complete = self.walk(root).await;
                let retry = self.node.env().now().after(RETRY_DELAY);
                self.roots.insert(root, (!is_complete).then_some(retry));
            }
        }
    }

    /// Indexes the blocks below a root. Returns whether it reached all of them.
    async fn walk(&mut self, root: Cid) -> bool {
        let mut pending = vec![root];
        let mut seen = BTreeSet::new();
        while let Some(cid) = pending.pop() {
            let block = match block_of(self.node.objects(), root, cid).await {
                Ok(block) => block,
                Err(err) => {
                    debug!(%root, %cid, %err, "cannot index published content");
                    return false;
                }
            };
            for (child, may_have_links) in child_blocks(cid, &block).unwrap_or_default() {
                if self.blocks.len() >= GATEWAY_INDEX_BLOCKS_MAX {
                    return false;
                }
                self.blocks.insert((child, root));
                if may_have_links && seen.insert(child) {
                    pending.push(child);
                }
            }
        }
        true
    }
}

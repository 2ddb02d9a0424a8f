//! A client workload with failover that counts completed requests per peer.
//!
//! A request counts only after a complete response with verified content. Clients wait for slow
//! peers and do not measure latency.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, ensure};
use node_fakes::lock::lock;
use protocol_base::Prng;
use tokio::task::JoinSet;

use crate::bench::dataset::StoredObject;
use crate::chaos::wait::pause;
use crate::content::Content;
use crate::http::{Http, HttpError};

/// The parameters of a workload.
#[derive(Clone, Copy, Debug)]
pub(super) struct Workload {
    pub(super) clients: u64,
    /// If set, each client always tries its own peer first. Otherwise it rotates through the peers.
    pub(super) is_sticky: bool,
    /// Mean think time. It varies by ±50%, or the clients would move from peer to peer in lockstep.
    pub(super) think: Duration,
    /// One in this many requests writes a new object. Zero disables writes.
    pub(super) write_each: u32,
    pub(super) write_bytes: u64,
}

/// A peer and its count of completed requests.
#[derive(Debug)]
pub(super) struct Endpoint {
    pub(super) name: String,
    pub(super) url: String,
    answered: AtomicU64,
}

impl Endpoint {
    pub(super) fn answered(&self) -> u64 {
        self.answered.load(Ordering::Relaxed)
    }
}

#[derive(Debug)]
struct Shared {
    http: Http,
    workload: Workload,
    kept: Vec<StoredObject>,
    endpoints: Mutex<Vec<Arc<Endpoint>>>,
    written: AtomicU64,
    failovers: AtomicU64,
    failed: AtomicU64,
    wrong: AtomicU64,
    is_stopped: AtomicBool,
}

/// The running clients. Dropping this stops them.
#[derive(Debug)]
pub(super) struct Load {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

/// Counts of the requests that did not succeed on their first peer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Retries {
    /// Failovers to another peer.
    pub(super) failovers: u64,
    /// Requests that failed on every peer.
    pub(super) failed: u64,
}

impl Load {
    /// Starts clients that read the objects in `kept`. `peers` yields names and URLs.
    pub(super) fn start(
        http: &Http,
        peers: impl IntoIterator<Item = (String, String)>,
        kept: Vec<StoredObject>,
        workload: Workload,
    ) -> Self {
        let shared = Arc::new(Shared {
            http: http.clone(),
            workload,
            kept,
            endpoints: Mutex::default(),
            written: AtomicU64::new(0),
            failovers: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            wrong: AtomicU64::new(0),
            is_stopped: AtomicBool::new(false),
        });
        let mut load = Self { shared, tasks: JoinSet::new() };
        for (name, url) in peers {
            load.include(name, url);
        }
        for number in 0..workload.clients {
            load.tasks.spawn(Arc::clone(&load.shared).run(number));
        }
        load
    }

    /// Adds a peer to those that clients use.
    pub(super) fn include(&self, name: String, url: String) {
        let endpoint = Endpoint { name, url, answered: AtomicU64::new(0) };
        lock(&self.shared.endpoints).push(Arc::new(endpoint));
    }

    pub(super) fn endpoints(&self) -> Vec<Arc<Endpoint>> {
        lock(&self.shared.endpoints).clone()
    }

    /// Stops the clients after their current requests. Fails if any panicked or received wrong
    /// bytes.
    pub(super) async fn end(mut self) -> anyhow::Result<Retries> {
        self.shared.is_stopped.store(true, Ordering::Relaxed);
        while let Some(ended) = self.tasks.join_next().await {
            ended.context("a client panicked")?;
        }
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let wrong = count(&self.shared.wrong);
        ensure!(wrong == 0, "{wrong} responses contained wrong bytes");
        let (failovers, failed) = (count(&self.shared.failovers), count(&self.shared.failed));
        Ok(Retries { failovers, failed })
    }
}

impl Shared {
    async fn run(self: Arc<Self>, number: u64) {
        let mut prng = Prng::new(number);
        // Spread the clients over the peers.
        let mut turn = usize::try_from(number).unwrap_or(0);
        while !self.is_stopped.load(Ordering::Relaxed) {
            self.request(turn, &mut prng).await;
            turn = turn.wrapping_add(usize::from(!self.workload.is_sticky));
            // Between 500 and 1,500 thousandths of the mean.
            let share = u32::try_from(500 + prng.below(1_001)).unwrap_or(1_000);
            pause(self.workload.think * share / 1_000).await;
        }
    }

    /// Tries the peer at `turn`, then the others in random order until one succeeds.
    async fn request(&self, turn: usize, prng: &mut Prng) {
        let new = (self.workload.write_each > 0 && prng.chance(1, self.workload.write_each.into()))
            .then(|| self.written.fetch_add(1, Ordering::Relaxed));
        let kept = prng.index(self.kept.len()).and_then(|at| self.kept.get(at));
        let mut left = lock(&self.endpoints).clone();
        let mut next = turn.checked_rem(left.len());
        while let Some(at) = next {
            let endpoint = left.swap_remove(at);
            let outcome = match (new, kept) {
                (Some(number), _) => self.write(&endpoint.url, number).await,
                (None, Some((cid, content))) => self.http.check(&endpoint.url, cid, *content).await,
                (None, None) => return,
            };
            match outcome {
                Ok(()) => {
                    endpoint.answered.fetch_add(1, Ordering::Relaxed);
                    return;
                }
                Err(HttpError::Wrong { .. }) => {
                    self.wrong.fetch_add(1, Ordering::Relaxed);
                    return;
                }
                Err(HttpError::Problem(_) | HttpError::Broken(_)) => {}
            }
            next = prng.index(left.len());
            if next.is_some() {
                self.failovers.fetch_add(1, Ordering::Relaxed);
            }
        }
        self.failed.fetch_add(1, Ordering::Relaxed);
    }

    async fn write(&self, url: &str, number: u64) -> Result<(), HttpError> {
        let seed = u32::try_from(number).unwrap_or(u32::MAX);
        let content = Content { seed, size: self.workload.write_bytes };
        self.http.put(url, &format!("plot/{number}"), content).await
    }
}

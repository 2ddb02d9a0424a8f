//! A background workload that writes and reads objects and remembers every acknowledged write.
//!
//! It only counts failures. Each scenario decides which of them are acceptable.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use protocol_base::Prng;
use reqwest::Method;
use tokio::sync::RwLock;
use tokio::task::JoinSet;

use super::outcome::{Outcome, call};
use super::requests::object;
use super::wait::{eventually, pause};
use crate::content::Content;
use crate::http::Http;

const BUCKET: &str = "steady";

/// Delay between a client's requests. It keeps the data small enough to verify at the end.
const THINK: Duration = Duration::from_millis(20);

/// Covers both blocks stored in the index and blocks stored in segments.
const SIZES: [u64; 3] = [11, 5_003, 80_001];

/// Concurrent requests during the final verification.
const CHECKS_MAX: usize = 16;

/// An acknowledged object.
#[derive(Clone, Debug)]
struct StoredObject {
    name: String,
    content: Content,
}

/// The workload's shared state and results.
#[derive(Debug)]
pub(super) struct Workload {
    http: Http,
    /// Peer URLs. Each request holds the read lock, so removing a peer waits for requests to it.
    peers: RwLock<Vec<String>>,
    kept: Mutex<Vec<StoredObject>>,
    wrong: Mutex<Vec<String>>,
    unanswered: Mutex<Vec<String>>,
    reads: AtomicU64,
    refused_writes: AtomicU64,
    next: AtomicU64,
    is_stopped: AtomicBool,
}

/// The running clients. Dropping this stops them.
#[derive(Debug)]
pub(super) struct Clients {
    pub(super) workload: Arc<Workload>,
    tasks: JoinSet<()>,
}

impl Clients {
    /// Starts `count` clients that use the given peer URLs.
    pub(super) fn start(http: &Http, peers: Vec<String>, count: u64) -> Self {
        let workload = Arc::new(Workload {
            http: http.clone(),
            peers: RwLock::new(peers),
            kept: Mutex::default(),
            wrong: Mutex::default(),
            unanswered: Mutex::default(),
            reads: AtomicU64::new(0),
            refused_writes: AtomicU64::new(0),
            next: AtomicU64::new(0),
            is_stopped: AtomicBool::new(false),
        });
        let mut tasks = JoinSet::new();
        for number in 0..count {
            tasks.spawn(Arc::clone(&workload).run(number));
        }
        Self { workload, tasks }
    }

    /// Stops the clients after their current requests, and returns the results.
    pub(super) async fn end(mut self) -> anyhow::Result<Arc<Workload>> {
        self.workload.is_stopped.store(true, Ordering::Relaxed);
        while let Some(ended) = self.tasks.join_next().await {
            ended.context("a client panicked")?;
        }
        Ok(self.workload)
    }
}

impl Workload {
    async fn run(self: Arc<Self>, number: u64) {
        let mut prng = Prng::new(number);
        while !self.is_stopped.load(Ordering::Relaxed) {
            let peers = self.peers.read().await;
            let url = prng.index(peers.len()).and_then(|at| peers.get(at));
            if let Some(url) = url {
                match prng.chance(1, 2) {
                    true => drop(self.write(url).await),
                    false => self.read(url, &mut prng).await,
                }
            }
            drop(peers);
            pause(THINK).await;
        }
    }

    /// Writes a new object through the peer at `url`. Fails unless the write is acknowledged.
    pub(super) async fn write(&self, url: &str) -> anyhow::Result<()> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let at = usize::try_from(number % 3).unwrap_or(0);
        let size = SIZES.get(at).copied().unwrap_or(1);
        let content = Content { seed: u32::try_from(number).unwrap_or(u32::MAX), size };
        let name = format!("{BUCKET}/{number}");
        let request = object(&self.http, Method::PUT, url, &name).body(content.slice(0, size));
        match call(request).await.done() {
            Ok(_) => {
                self.kept.lock().push(StoredObject { name, content });
                Ok(())
            }
            Err(error) => {
                self.refused_writes.fetch_add(1, Ordering::Relaxed);
                Err(error)
            }
        }
    }

    async fn read(&self, url: &str, prng: &mut Prng) {
        let kept = {
            let kept = self.kept.lock();
            prng.index(kept.len()).and_then(|at| kept.get(at).cloned())
        };
        let Some(kept) = kept else { return };
        self.reads.fetch_add(1, Ordering::Relaxed);
        let request = object(&self.http, Method::GET, url, &kept.name);
        let describe = |what: &str| format!("{} through {url}: {what}", kept.name);
        match call(request).await {
            Outcome::Answered(response) if response.status != 200 => {
                self.wrong.lock().push(describe(&response.problem()));
            }
            Outcome::Answered(response)
                if response.body != kept.content.slice(0, kept.content.size) =>
            {
                self.wrong.lock().push(describe("wrong bytes"));
            }
            Outcome::Answered(_) => {}
            Outcome::NotSent => self.unanswered.lock().push(describe("connection refused")),
            Outcome::Unknown(why) => self.unanswered.lock().push(describe(&why)),
        }
    }

    /// Waits until `count` further writes have been acknowledged.
    pub(super) async fn wait_for_writes(&self, count: usize) -> anyhow::Result<()> {
        let wanted = self.kept.lock().len() + count;
        let is_reached = async || {
            let acknowledged = self.kept.lock().len();
            ensure!(acknowledged >= wanted, "writes have stopped: {}", self.summary());
            Ok(())
        };
        eventually(is_reached).await
    }

    /// Adds a peer to those that clients use.
    pub(super) async fn include(&self, url: String) {
        self.peers.write().await.push(url);
    }

    /// Stops using a peer, and waits for requests in flight.
    pub(super) async fn exclude(&self, url: &str) {
        self.peers.write().await.retain(|peer| peer != url);
    }

    /// Fails if any read contradicted an acknowledged write.
    pub(super) fn ensure_none_wrong(&self) -> anyhow::Result<()> {
        let wrong = self.wrong.lock();
        ensure!(wrong.is_empty(), "{} wrong reads; the first: {}", wrong.len(), wrong.join("; "));
        Ok(())
    }

    pub(super) fn ensure_no_write_failed(&self) -> anyhow::Result<()> {
        let failed = self.refused_writes.load(Ordering::Relaxed);
        ensure!(failed == 0, "{failed} writes failed");
        Ok(())
    }

    /// Fails if any read got no response.
    pub(super) fn ensure_all_answered(&self) -> anyhow::Result<()> {
        let list = self.unanswered.lock();
        ensure!(list.is_empty(), "{} reads failed: {}", list.len(), list.join("; "));
        Ok(())
    }

    /// Verifies every acknowledged object through each of these peers.
    pub(super) async fn check_all(&self, urls: &[String]) -> anyhow::Result<()> {
        let kept = self.kept.lock().clone();
        ensure!(!kept.is_empty(), "nothing was acknowledged");
        let pairs = urls.iter().flat_map(|url| kept.iter().map(move |kept| (url, kept)));
        let checks = stream::iter(pairs).map(|(url, kept)| async move {
            let request = object(&self.http, Method::GET, url, &kept.name);
            let describe = || format!("{} through {url}", kept.name);
            let response = call(request).await.done().with_context(describe)?;
            let is_same = response.body == kept.content.slice(0, kept.content.size);
            ensure!(is_same, "{}: wrong bytes", describe());
            Ok(())
        });
        checks.buffer_unordered(CHECKS_MAX).try_collect::<()>().await
    }

    pub(super) fn summary(&self) -> String {
        let count = |list: &Mutex<Vec<String>>| list.lock().len();
        format!(
            "{} writes acknowledged, {} not; {} reads, {} without a response, {} wrong",
            self.kept.lock().len(),
            self.refused_writes.load(Ordering::Relaxed),
            self.reads.load(Ordering::Relaxed),
            count(&self.unanswered),
            count(&self.wrong),
        )
    }
}

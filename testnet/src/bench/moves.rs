//! Measures how much data a join and a drain move, and checks that client requests are unaffected.
//!
//! A sixth peer joins five. Another is then drained and immediately killed, while clients read and
//! write. Moved bytes are all bytes that the peers stored, minus the replicas of client writes.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use node_fakes::lock::lock;
use protocol_api::Peer;
use reqwest::Method;
use serde::Serialize;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

use super::dataset::{self, REPLICAS, StoredObject};
use super::readers::{Latencies, Readers, print_messages};
use super::report::Table;
use super::scratch::Scratch;
use crate::chaos::wait::{eventually_within, pause};
use crate::content::Content;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;

/// Default data size, before replication.
pub(super) const SIZE_DEFAULT: u64 = 1 << 30;

/// Each object is one block.
const BLOCK_BYTES: u64 = 256 << 10;
/// Peers before the join.
const PEERS: usize = 5;
const DRAINED: &str = "a1";

/// Delay before differences are repaired and surplus replicas are deleted.
const SETTLE: &str = "2s";
/// The same for every peer, so that all get equal shares.
const CAPACITY: &str = "200GB";
/// Number of readers, and the delay between each one's reads.
const READERS: (u64, Duration) = (4, Duration::from_millis(50));
const WRITER_PAUSE: Duration = Duration::from_millis(100);
/// Duration of the baseline read measurement.
const BEFORE: Duration = Duration::from_secs(10);
/// How long one drain request blocks before it is repeated.
const DRAIN_WAIT: Duration = Duration::from_secs(20);
const TIMEOUT: Duration = Duration::from_secs(1_200);

/// Target ratio of bytes moved to the minimum possible.
const MOVED_TARGET: f64 = 1.10;
/// Target ratio of the fullest peer's blocks to an equal share.
const FULLEST_TARGET: f64 = 1.10;

#[derive(Clone, Debug, Serialize)]
pub(super) struct Moves {
    size_bytes: u64,
    blocks: u32,
    block_bytes: u64,
    join: Move,
    drain: Move,
    /// Objects written during the run.
    written: u64,
    writes_failed: u64,
    reads_failed: u64,
    reads_before: Latencies,
    /// Objects that could not be read after the drained peer was killed.
    unreadable: usize,
}

/// The results of the join or the drain.
#[derive(Clone, Debug, Serialize)]
struct Move {
    bytes_moved: u64,
    /// The new peer's share for a join, or the peer's stored bytes for a drain.
    bytes_least: u64,
    ratio: f64,
    fullest_over_share: f64,
    /// Time until no replica was missing or surplus, or until the drain returned.
    took_s: f64,
    reads: Latencies,
}

pub(super) async fn run(scratch: &Scratch, size: u64) -> anyhow::Result<Moves> {
    let blocks = u32::try_from(size.div_ceil(BLOCK_BYTES))?;
    let options = UpOptions::peers(PEERS).replicas(REPLICAS).flags(&[
        "--away",
        SETTLE,
        "--capacity",
        CAPACITY,
    ]);
    scratch.with_network(&options, async |net| measure(net, blocks, &options.flags).await).await
}

async fn measure(net: &mut Testnet, blocks: u32, flags: &[String]) -> anyhow::Result<Moves> {
    let http = Http::new()?;
    let urls = dataset::urls(net);
    let mut kept = dataset::fill(&http, &urls, (1, blocks), BLOCK_BYTES).await?;
    dataset::settled(&http, &urls, u64::from(blocks), TIMEOUT).await.context("stored")?;

    let clients = Clients::start(&http, &urls, &kept, blocks + 1);
    let begun = Instant::now();
    pause(BEFORE).await;
    let joins = Instant::now();
    let join = join(net, &http, &clients, flags).await.context("a join")?;
    let joined = Instant::now();
    let drain = drain(net, &http, &clients).await.context("a drain")?;
    let drained = Instant::now();

    // After a drain, it must be safe to lose the peer.
    let lost = net.state().node(DRAINED)?.http.clone();
    clients.exclude(&lost).await;
    net.wipe(DRAINED)?;
    let (reads, written, writes_failed) = clients.end().await?;
    kept.extend(written.iter().cloned());
    let unreadable = dataset::unreadable(&http, &dataset::urls(net), &kept).await;
    let (reads_failed, failures) = reads.failed();
    print_messages(failures.iter().chain(unreadable.first()));
    Ok(Moves {
        size_bytes: u64::from(blocks) * BLOCK_BYTES,
        blocks,
        block_bytes: BLOCK_BYTES,
        join: Move { reads: reads.between(joins, joined), ..join },
        drain: Move { reads: reads.between(joined, drained), ..drain },
        written: written.len() as u64,
        writes_failed,
        reads_failed,
        reads_before: reads.between(begun, joins),
        unreadable: unreadable.len(),
    })
}

/// Adds a peer, and waits until it holds its share and no surplus replicas remain.
async fn join(
    net: &mut Testnet,
    http: &Http,
    clients: &Clients,
    flags: &[String],
) -> anyhow::Result<Move> {
    let (before, written) = (made(http, net).await?, clients.written());
    let begun = Instant::now();
    let name = net.add(None, flags).await?;
    clients.include(net.state().node(&name)?.http.clone()).await;
    let urls = dataset::urls(net);
    // Replicas of new writes are always in flight, so wait for an approximate count first. Then
    // pause the writer and wait for the exact one.
    eventually_within(TIMEOUT, async || {
        let (held, objects) = (dataset::copies(http, &urls).await?, clients.objects());
        let newcomer = dataset::copies(http, urls.get(PEERS..).unwrap_or_default()).await?;
        let wanted = objects * u64::from(REPLICAS);
        ensure!(
            newcomer * 10 > wanted / urls.len() as u64 * 8,
            "the new peer holds {newcomer} of {wanted}"
        );
        ensure!(held <= wanted + wanted / 100, "{held} copies instead of {wanted}");
        Ok(())
    })
    .await?;
    let resting = clients.rest().await;
    dataset::settled(http, &urls, clients.objects(), TIMEOUT).await?;
    let took_s = begun.elapsed().as_secs_f64();
    let held = dataset::each(http, &urls, "shoal_store_blocks").await?;
    let moved = made(http, net).await? - before;
    let own = (clients.written() - written) * u64::from(REPLICAS) * BLOCK_BYTES;
    drop(resting);
    let least = held.iter().sum::<u64>() * BLOCK_BYTES / held.len() as u64;
    Ok(Move::of(moved.saturating_sub(own), least, &held, took_s))
}

/// Drains a peer, and waits until the cluster reports it as drained.
async fn drain(net: &Testnet, http: &Http, clients: &Clients) -> anyhow::Result<Move> {
    let urls = dataset::urls(net);
    let own = net.state().node(DRAINED)?;
    let others: Vec<String> = urls.iter().filter(|url| **url != own.http).cloned().collect();
    let asked = others.first().context("no other peer is running")?;
    let wait_ms = DRAIN_WAIT.as_millis();
    let path = format!("{asked}/api/v1/cluster/peers/{}/drain?wait_ms={wait_ms}", own.peer_id);
    let (before, written) = (made(http, net).await?, clients.written());
    let least = http.metric(&own.http, "shoal_store_blocks").await? * BLOCK_BYTES;
    let begun = Instant::now();
    eventually_within(TIMEOUT, async || {
        let response = http.request(Method::POST, &path).send().await?.error_for_status()?;
        let seen: Peer = serde_json::from_str(&response.text().await?)?;
        ensure!(seen.drained, "the peer is not drained yet");
        Ok(())
    })
    .await?;
    let took_s = begun.elapsed().as_secs_f64();
    let moved = made(http, net).await? - before;
    let own = (clients.written() - written) * u64::from(REPLICAS) * BLOCK_BYTES;
    // Count replicas, because reads would succeed even with some missing. One replica of the last
    // write may still be in flight.
    let wanted = clients.objects() * u64::from(REPLICAS) - 1;
    let held = dataset::each(http, &others, "shoal_store_blocks").await?;
    ensure!(held.iter().sum::<u64>() >= wanted, "drained, and others hold {held:?} of {wanted}");
    Ok(Move::of(moved.saturating_sub(own), least, &held, took_s))
}

/// Returns the block bytes that the running peers have ever stored.
async fn made(http: &Http, net: &Testnet) -> anyhow::Result<u64> {
    dataset::sum(http, &dataset::urls(net), "shoal_store_block_bytes_total").await
}

impl Move {
    fn of(bytes_moved: u64, bytes_least: u64, held: &[u64], took_s: f64) -> Self {
        let share = held.iter().sum::<u64>() as f64 / held.len() as f64;
        let fullest = held.iter().max().copied().unwrap_or(0) as f64;
        Self {
            bytes_moved,
            bytes_least,
            ratio: bytes_moved as f64 / bytes_least as f64,
            fullest_over_share: fullest / share,
            took_s,
            reads: Latencies::default(),
        }
    }
}

/// The readers and one writer.
struct Clients {
    readers: Readers,
    writer: Arc<Writer>,
    task: JoinHandle<()>,
    stored: u64,
}

/// Writes objects one at a time, and remembers the acknowledged ones.
struct Writer {
    http: Http,
    /// Locked during each write, so holding this lock pauses the writer.
    urls: Mutex<Vec<String>>,
    written: std::sync::Mutex<Vec<StoredObject>>,
    failed: AtomicU64,
    is_stopped: AtomicBool,
}

impl Clients {
    fn start(http: &Http, urls: &[String], kept: &[StoredObject], seed: u32) -> Self {
        let writer = Arc::new(Writer {
            http: http.clone(),
            urls: Mutex::new(urls.to_vec()),
            written: std::sync::Mutex::default(),
            failed: AtomicU64::new(0),
            is_stopped: AtomicBool::new(false),
        });
        Self {
            readers: Readers::start(http, urls.to_vec(), kept.to_vec(), READERS),
            task: tokio::spawn(Arc::clone(&writer).run(seed)),
            writer,
            stored: kept.len() as u64,
        }
    }

    fn written(&self) -> u64 {
        lock(&self.writer.written).len() as u64
    }

    /// Returns the number of initial and written objects.
    fn objects(&self) -> u64 {
        self.stored + self.written()
    }

    async fn include(&self, url: String) {
        self.writer.urls.lock().await.push(url.clone());
        self.readers.include(url).await;
    }

    async fn exclude(&self, url: &str) {
        self.writer.urls.lock().await.retain(|other| other != url);
        self.readers.exclude(url).await;
    }

    /// Waits for the current write, and pauses the writer until the guard is dropped.
    async fn rest(&self) -> tokio::sync::MutexGuard<'_, Vec<String>> {
        self.writer.urls.lock().await
    }

    async fn end(self) -> anyhow::Result<(super::readers::Reads, Vec<StoredObject>, u64)> {
        self.writer.is_stopped.store(true, Ordering::Relaxed);
        self.task.await.context("the writer panicked")?;
        let reads = self.readers.end().await?;
        let written = std::mem::take(&mut *lock(&self.writer.written));
        Ok((reads, written, self.writer.failed.load(Ordering::Relaxed)))
    }
}

impl Writer {
    async fn run(self: Arc<Self>, mut seed: u32) {
        while !self.is_stopped.load(Ordering::Relaxed) {
            let urls = self.urls.lock().await;
            let content = Content { seed, size: BLOCK_BYTES };
            let at = seed as usize % urls.len().max(1);
            if let Some(url) = urls.get(at) {
                match self.http.upload(url, content).await {
                    Ok(stored) => lock(&self.written).push((stored.cid, content)),
                    Err(error) => {
                        self.failed.fetch_add(1, Ordering::Relaxed);
                        print_messages([format!("a write through {url}: {error}")].iter());
                    }
                }
            }
            drop(urls);
            seed += 1;
            pause(WRITER_PAUSE).await;
        }
    }
}

impl Moves {
    /// Returns whether no data was lost, no request failed and both moves met their targets.
    /// Ignores timing.
    pub(super) fn holds(&self) -> bool {
        let is_fair =
            |one: &Move| one.ratio <= MOVED_TARGET && one.fullest_over_share <= FULLEST_TARGET;
        let is_whole = self.unreadable == 0 && self.reads_failed == 0 && self.writes_failed == 0;
        is_whole && is_fair(&self.join) && is_fair(&self.drain)
    }

    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!(
            "moves: {} blocks of {} KiB with {REPLICAS} replicas; a sixth peer joins, then {DRAINED} is drained and killed",
            self.blocks,
            self.block_bytes >> 10,
        );
        let headings = [
            "",
            "moved MiB",
            "minimum MiB",
            "ratio",
            "target",
            "fullest / share",
            "target",
            "time s",
            "reads: p50 ms",
            "p99 ms",
        ];
        let mut table = Table::new(title, &headings);
        for (what, one) in [("join", &self.join), ("drain", &self.drain)] {
            table.row([
                what.to_owned(),
                (one.bytes_moved >> 20).to_string(),
                (one.bytes_least >> 20).to_string(),
                format!("{:.3}", one.ratio),
                format!("{MOVED_TARGET:.2}"),
                format!("{:.3}", one.fullest_over_share),
                format!("{FULLEST_TARGET:.2}"),
                format!("{:.1}", one.took_s),
                format!("{:.1}", one.reads.p50_ms),
                format!("{:.1}", one.reads.p99_ms),
            ]);
        }
        let before = self.reads_before;
        table.remark(format!(
            "reads before: p50 {:.1} ms, p99 {:.1} ms",
            before.p50_ms, before.p99_ms
        ));
        table.remark(format!(
            "failed requests: {} of {} reads, {} of {} writes (target: 0); unreadable after the kill: {} of {}",
            self.reads_failed,
            before.reads + self.join.reads.reads + self.drain.reads.reads,
            self.writes_failed,
            self.written + self.writes_failed,
            self.unreadable,
            u64::from(self.blocks) + self.written,
        ));
        vec![table]
    }
}

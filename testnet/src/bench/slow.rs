//! Measures read latency and extra requests when one replica is slow.
//!
//! Five peers have links of equal bandwidth and no block cache. Clients read through a peer that
//! must fetch the blocks, some of them from the slow peer. That peer has either a tenth of the
//! bandwidth or a one-second delay, first as a follower and then as the leader. Each case is
//! compared with a healthy period just before it.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use serde::Serialize;

use super::dataset::{self, REPLICAS, StoredObject};
use super::readers::{Latencies, Readers, print_messages};
use super::report::Table;
use super::scratch::Scratch;
use crate::chaos::wait::{eventually_within, pause};
use crate::harness::{Testnet, UpOptions, cables};
use crate::http::Http;

/// Default data size before replication, split equally between small and large objects.
pub(super) const SIZE_DEFAULT: u64 = 256 << 20;

/// A small object is one block.
const SHORT_BYTES: u64 = 256 << 10;
/// A large object has a leaf per MiB, plus the root.
const LONG_BYTES: u64 = 8 << 20;
const LONG_BLOCKS: u64 = (LONG_BYTES >> 20) + 1;

const PEERS: usize = 5;
/// The peer that clients read through.
const GATEWAY: &str = "a0";
const SLOW: &str = "a4";

/// Each peer's outgoing bandwidth, in bytes per second.
const BANDWIDTH: u64 = 40_000_000;
const DELAY: Duration = Duration::from_secs(1);
/// Number of readers, and the delay between each one's reads.
const READERS: (u64, Duration) = (2, Duration::from_millis(20));
/// Duration of each measurement.
const MEASURE_TIME: Duration = Duration::from_secs(15);
/// Longer than an election and the announcement of its result.
const ELECTION: Duration = Duration::from_secs(3);
/// Time limit for replication, and for electing the required leader.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Target for redundant block reads, as a fraction of the blocks that clients requested.
const EXTRA_TARGET: f64 = 0.05;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Fault {
    TenTimesSlower,
    OneSecondLate,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Slow {
    /// Small objects that the slow peer holds and the gateway does not.
    short_objects: usize,
    long_objects: usize,
    bytes_per_s_each: u64,
    spells: Vec<Case>,
}

/// The results for one fault and object size.
#[derive(Clone, Debug, Serialize)]
struct Case {
    fault: Fault,
    /// Whether the slow peer was the leader when the fault began.
    leads: bool,
    object_bytes: u64,
    healthy: Latencies,
    slow: Latencies,
    p99_ratio: f64,
    p99_wanted: f64,
    /// Redundant block reads, as a fraction of the blocks that clients requested.
    extra_healthy: f64,
    extra_slow: f64,
    /// Peer requests per block, including those that found nothing.
    questions_healthy: f64,
    questions_slow: f64,
    failed: u64,
}

/// Runs the benchmark. Requires virtual links.
pub(super) async fn run(scratch: &Scratch, size: u64) -> anyhow::Result<Slow> {
    ensure!(cables::has_entered(), "slowing a peer requires a network namespace");
    let flags = ["--cache", "0"].map(str::to_owned).to_vec();
    let lined = Some(u8::try_from(PEERS - 1)?);
    let options =
        UpOptions { flags, cables: true, lined, ..UpOptions::peers(PEERS).replicas(REPLICAS) };
    scratch.with_network(&options, async |net| measure(net, size).await).await
}

async fn measure(net: &Testnet, size: u64) -> anyhow::Result<Slow> {
    let http = Http::new()?;
    let urls = dataset::urls(net);
    let count = |bytes: u64| u32::try_from((size / 2).div_ceil(bytes));
    let (short, long) = (count(SHORT_BYTES)?, count(LONG_BYTES)?);
    let short = dataset::fill(&http, &urls, (1, short), SHORT_BYTES).await?;
    let long = dataset::fill(&http, &urls, (1_000_001, long), LONG_BYTES).await?;
    let blocks = short.len() as u64 + long.len() as u64 * LONG_BLOCKS;
    let is_stored =
        async || dataset::ensure_replicated(&http, &urls, u64::from(REPLICAS) * blocks).await;
    eventually_within(TIMEOUT, is_stored).await.context("stored")?;

    let asked = net.state().node(GATEWAY)?.clone();
    let slow = net.state().node(SLOW)?.clone();
    let short = held_by_one(&http, &short, (&slow.http, &asked.http)).await?;
    ensure!(!short.is_empty(), "no small object is held by {SLOW} and not by {GATEWAY}");

    for node in &net.state().clusters.first().context("no cluster")?.nodes {
        net.limit(&node.name, Some(BANDWIDTH))?;
    }
    let mut spells = Vec::new();
    for fault in [Fault::TenTimesSlower, Fault::OneSecondLate] {
        let (short, long) = ((&short, SHORT_BYTES, 1), (&long, LONG_BYTES, LONG_BLOCKS));
        for ((kept, bytes, blocks), leads) in [(short, false), (long, false), (short, true)] {
            elect(net, leads).await?;
            let healthy = measure_for(&http, (&asked.http, &urls), kept, blocks).await?;
            fault.begin(net)?;
            let slow = measure_for(&http, (&asked.http, &urls), kept, blocks).await?;
            fault.end(net)?;
            spells.push(Case {
                fault,
                leads,
                object_bytes: bytes,
                healthy: healthy.latencies,
                slow: slow.latencies,
                p99_ratio: slow.latencies.p99_ms / healthy.latencies.p99_ms,
                p99_wanted: fault.wanted(),
                extra_healthy: healthy.extra,
                extra_slow: slow.extra,
                questions_healthy: healthy.questions,
                questions_slow: slow.questions,
                failed: healthy.failed + slow.failed,
            });
        }
    }
    Ok(Slow {
        short_objects: short.len(),
        long_objects: long.len(),
        bytes_per_s_each: BANDWIDTH,
        spells,
    })
}

/// Forces elections by pausing the leader, until the slow peer's role matches `leads`.
async fn elect(net: &Testnet, leads: bool) -> anyhow::Result<()> {
    let nodes = &net.state().clusters.first().context("no cluster")?.nodes;
    eventually_within(TIMEOUT, async || {
        let id = net.cluster_at(net.state().node(GATEWAY)?).await?.leader;
        let leader = nodes.iter().find(|node| Some(&node.peer_id) == id.as_ref());
        let leader = &leader.context("the cluster has no leader")?.name;
        if (leader == SLOW) == leads {
            return Ok(());
        }
        net.pause(leader)?;
        pause(ELECTION).await;
        net.resume(leader)?;
        pause(ELECTION).await;
        bail!("the leader was {leader}")
    })
    .await
}

/// Returns the single-block objects that `holder` stores and `other` does not.
///
/// This relies on a peer reading its own replica if it has one, so no other reads may run
/// meanwhile.
async fn held_by_one(
    http: &Http,
    kept: &[StoredObject],
    (holder, other): (&str, &str),
) -> anyhow::Result<Vec<StoredObject>> {
    let mut found = Vec::new();
    let metric = "shoal_store_read_bytes_total";
    for (cid, content) in kept {
        let mut reads_own = [false; 2];
        for (url, reads_own) in [holder, other].iter().zip(&mut reads_own) {
            let before = http.metric(url, metric).await?;
            http.check(url, cid, *content).await?;
            *reads_own = http.metric(url, metric).await? > before;
        }
        if reads_own == [true, false] {
            found.push((cid.clone(), *content));
        }
    }
    Ok(found)
}

/// The results of one measurement.
struct Measurement {
    latencies: Latencies,
    extra: f64,
    questions: f64,
    failed: u64,
}

/// Measures reads through `url`. `urls` lists all peers, and `blocks` is the block count per
/// object.
async fn measure_for(
    http: &Http,
    (url, urls): (&str, &[String]),
    kept: &[StoredObject],
    blocks: u64,
) -> anyhow::Result<Measurement> {
    let questions = "shoal_download_block_requests_total";
    let read_bytes = async || dataset::sum(http, urls, "shoal_store_read_bytes_total").await;
    let before = (http.metric(url, questions).await?, read_bytes().await?);
    let begun = Instant::now();
    let readers = Readers::start(http, vec![url.to_owned()], kept.to_vec(), READERS);
    pause(MEASURE_TIME).await;
    let reads = readers.end().await?;
    let asked = http.metric(url, questions).await? - before.0;
    let read_bytes = read_bytes().await? - before.1;
    let latencies = reads.between(begun, Instant::now());
    let objects = latencies.reads as f64;
    let object_bytes = kept.first().map_or(0, |(_, content)| content.size);
    // Ignore the root of a large object, which is only a few hundred bytes.
    let extra = read_bytes as f64 / (objects * object_bytes as f64) - 1.0;
    let (failed, failures) = reads.failed();
    print_messages(failures);
    Ok(Measurement {
        latencies,
        extra,
        questions: asked as f64 / (objects * blocks as f64),
        failed,
    })
}

impl Fault {
    fn begin(self, net: &Testnet) -> anyhow::Result<()> {
        match self {
            Self::TenTimesSlower => net.limit(SLOW, Some(BANDWIDTH / 10)),
            Self::OneSecondLate => net.delay(SLOW, DELAY),
        }
    }

    fn end(self, net: &Testnet) -> anyhow::Result<()> {
        match self {
            Self::TenTimesSlower => net.limit(SLOW, Some(BANDWIDTH)),
            Self::OneSecondLate => net.delay(SLOW, Duration::ZERO),
        }
    }

    /// Returns the target ratio of p99 latency to that of a healthy cluster.
    const fn wanted(self) -> f64 {
        match self {
            Self::TenTimesSlower => 1.5,
            Self::OneSecondLate => 3.0,
        }
    }

    const fn label(self) -> &'static str {
        match self {
            Self::TenTimesSlower => "ten times slower",
            Self::OneSecondLate => "one second delay",
        }
    }
}

impl Slow {
    /// Returns whether no read failed and redundant reads met their target. Ignores timing.
    pub(super) fn holds(&self) -> bool {
        self.spells.iter().all(|spell| spell.failed == 0 && spell.extra_slow <= EXTRA_TARGET)
    }

    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!(
            "slow: reads through {GATEWAY} with a slow {SLOW}; {PEERS} peers that send {} MB/s each, {REPLICAS} replicas",
            self.bytes_per_s_each / 1_000_000
        );
        let headings = [
            "slow peer, object size",
            "healthy: p50 ms",
            "p99 ms",
            "reads",
            "slow: p50 ms",
            "p95 ms",
            "p99 ms",
            "max ms",
            "reads",
            "p99 ratio",
            "target",
            "extra reads",
            "healthy",
            "target",
            "requests per block",
            "healthy",
            "failed",
        ];
        let mut table = Table::new(title, &headings);
        for spell in &self.spells {
            let (healthy, slow) = (spell.healthy, spell.slow);
            let role = if spell.leads { "leader " } else { "" };
            table.row([
                format!("{role}{}, {} KiB", spell.fault.label(), spell.object_bytes >> 10),
                format!("{:.1}", healthy.p50_ms),
                format!("{:.1}", healthy.p99_ms),
                healthy.reads.to_string(),
                format!("{:.1}", slow.p50_ms),
                format!("{:.1}", slow.p95_ms),
                format!("{:.1}", slow.p99_ms),
                format!("{:.0}", slow.max_ms),
                slow.reads.to_string(),
                format!("{:.2}", spell.p99_ratio),
                format!("{:.2}", spell.p99_wanted),
                format!("{:.1} %", 100.0 * spell.extra_slow),
                format!("{:.1} %", 100.0 * spell.extra_healthy),
                format!("{:.0} %", 100.0 * EXTRA_TARGET),
                format!("{:.2}", spell.questions_slow),
                format!("{:.2}", spell.questions_healthy),
                spell.failed.to_string(),
            ]);
        }
        table.remark(format!(
            "{} small objects stored on {SLOW} but not on {GATEWAY}; {} large objects with blocks on any peer",
            self.short_objects, self.long_objects
        ));
        vec![table]
    }
}

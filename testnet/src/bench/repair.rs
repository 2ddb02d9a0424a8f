//! Measures the time to restore replicas after permanent peer loss, and read latency during repair.
//!
//! There are four cases, each on a new five-peer network: one peer lost without readers, one lost
//! with readers, a second lost during repair, and two lost at once. Copy speed is compared with
//! loopback TCP, and read latency with that before the loss. Every object is verified at the end.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde::Serialize;

use super::dataset::{self, REPLICAS};
use super::raw;
use super::readers::{Latencies, Readers, print_messages};
use super::report::Table;
use super::scratch::Scratch;
use crate::chaos::wait::{eventually_within, pause};
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;
use crate::process;

/// Default data size, before replication.
pub(super) const SIZE_DEFAULT: u64 = 2 << 30;

/// Each object is one block.
const BLOCK_BYTES: u64 = 1 << 20;
/// Bytes over which the baseline rates are measured.
const RAW_BYTES: u64 = 1 << 30;
const PEERS: usize = 5;

/// The offline timeout. Repair starts after the same delay again.
const OFFLINE_TIMEOUT: Duration = Duration::from_secs(2);
/// Number of readers, and the delay between each one's reads.
const READERS: (u64, Duration) = (4, Duration::from_millis(50));
/// Delay before measuring reads. Right after the upload, tail latency is two to three times higher.
const SETTLE: Duration = Duration::from_secs(15);
/// Duration of the baseline read measurement.
const BEFORE: Duration = Duration::from_secs(15);
/// Interval between progress checks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long peers may take to report full replication after reaching it.
const REPORT_TIMEOUT: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(1_800);

/// Target ratio of copy time to the time that loopback TCP needs for the same bytes.
const COPYING_TARGET: f64 = 2.0;
/// Target ratio of p99 read latency during repair to that before.
const P99_TARGET: f64 = 2.0;

/// Which peers are lost, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum LossCase {
    /// One peer, with no readers.
    Alone,
    One,
    /// A second peer, when the repair of the first is half done.
    SecondMidway,
    TwoAtOnce,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Repair {
    size_bytes: u64,
    blocks: u32,
    block_bytes: u64,
    loopback_mb_per_s: f64,
    disk_mb_per_s: f64,
    /// The offline timeout.
    away_s: u64,
    losses: Vec<Loss>,
}

/// The results of one case. Times are measured from the last loss.
#[derive(Clone, Debug, Serialize)]
struct Loss {
    lost: LossCase,
    /// Replicas missing after the last loss.
    copies_lacking: u64,
    /// Time until the first new replica.
    first_copy_s: f64,
    /// Time until full replication.
    complete_s: f64,
    /// Time until all peers reported that repair was finished, or `None` after [`REPORT_TIMEOUT`].
    said_s: Option<f64>,
    /// The target for `complete_s`: `first_copy_s` plus [`COPYING_TARGET`] times the loopback time.
    /// `None` if repair was already running at the last loss.
    wanted_s: Option<f64>,
    /// Measured from the first new replica to the last.
    copied_mb_per_s: f64,
    /// Mean number of cores that the peers used over the same interval.
    cores_busy: f64,
    before: Latencies,
    /// Reads from the first loss to the last new replica.
    meanwhile: Latencies,
    /// Reads from the first new replica to the last.
    while_copying: Latencies,
    p99_ratio: f64,
    reads_failed: u64,
    /// The peak number of blocks with one replica left, and the replicas copied until each of them
    /// had a second one under way.
    single_blocks: u64,
    copies_until_none_single: u64,
    unreadable: usize,
}

pub(super) async fn run(scratch: &Scratch, size: u64) -> anyhow::Result<Repair> {
    let blocks = u32::try_from(size.div_ceil(BLOCK_BYTES))?;
    let raw = raw::measure(scratch.path(), RAW_BYTES).await?;
    let mut losses = Vec::new();
    for lost in [LossCase::Alone, LossCase::One, LossCase::SecondMidway, LossCase::TwoAtOnce] {
        let flags = ["--away".to_owned(), format!("{}s", OFFLINE_TIMEOUT.as_secs())].to_vec();
        let options = UpOptions { flags, ..UpOptions::peers(PEERS).replicas(REPLICAS) };
        let measured = scratch
            .with_network(&options, async |net| lose(net, lost, blocks, raw.loopback).await)
            .await;
        losses.push(measured.with_context(|| format!("lost: {}", lost.label()))?);
    }
    Ok(Repair {
        size_bytes: u64::from(blocks) * BLOCK_BYTES,
        blocks,
        block_bytes: BLOCK_BYTES,
        loopback_mb_per_s: raw.loopback / 1e6,
        disk_mb_per_s: raw.disk / 1e6,
        away_s: OFFLINE_TIMEOUT.as_secs(),
        losses,
    })
}

impl LossCase {
    const fn label(self) -> &'static str {
        match self {
            Self::Alone => "one, no readers",
            Self::One => "one",
            Self::SecondMidway => "a second one midway",
            Self::TwoAtOnce => "two at once",
        }
    }

    /// Returns the nodes to lose, in order.
    const fn names(self) -> &'static [&'static str] {
        match self {
            Self::Alone | Self::One => &["a4"],
            Self::SecondMidway | Self::TwoAtOnce => &["a4", "a3"],
        }
    }
}

/// Milestones of a repair.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    /// When the first new replica appeared, and the peers' CPU seconds at that time.
    first: Option<(Instant, f64)>,
    /// When replication was complete, and the peers' CPU seconds at that time.
    complete: Option<(Instant, f64)>,
    /// When all peers reported it as complete.
    reported: Option<Instant>,
    single_blocks: u64,
    copies_until_none_single: u64,
}

async fn lose(net: &Testnet, lost: LossCase, blocks: u32, loopback: f64) -> anyhow::Result<Loss> {
    let http = Http::new()?;
    let all = dataset::urls(net);
    let wanted = u64::from(REPLICAS) * u64::from(blocks);
    let kept = dataset::fill(&http, &all, (1, blocks), BLOCK_BYTES).await?;
    eventually_within(TIMEOUT, async || dataset::ensure_replicated(&http, &all, wanted).await)
        .await?;
    print_progress(format!("{wanted} replicas stored; losing peers: {}", lost.label()));
    let nodes = net.nodes().filter(|node| !lost.names().contains(&node.name.as_str()));
    let (left, pids): (Vec<String>, Vec<u32>) =
        nodes.map(|node| (node.http.clone(), node.pid)).unzip();

    let (count, between) = READERS;
    let count = if lost == LossCase::Alone { 0 } else { count };
    let readers = Readers::start(&http, left.clone(), kept.clone(), (count, between));
    pause(SETTLE).await;
    let before = Instant::now();
    while before.elapsed() < BEFORE {
        // Poll as often as during repair, because polling delays reads.
        dataset::status(&http, &left).await?;
        dataset::copies(&http, &left).await?;
        pause(POLL_INTERVAL).await;
    }
    let begun = Instant::now();
    let (last, held) = lose_all(&http, net, lost, (&all, &left, wanted)).await?;
    let progress = watch(&http, (&left, &pids), held, wanted).await?;
    let reads = readers.end().await?;
    let unreadable = dataset::unreadable(&http, &left, &kept).await;

    let (complete, cpu_until) = progress.complete.context("repair did not finish")?;
    let (first, cpu_from) = progress.first.unwrap_or((complete, cpu_until));
    let copied_s = complete.duration_since(first).as_secs_f64();
    let since = |at: Instant| at.duration_since(last).as_secs_f64();
    print_progress(format!("fully replicated after {:.1} s", since(complete)));
    let copies_lacking = wanted - held;
    let bytes = (copies_lacking * BLOCK_BYTES) as f64;
    let before = reads.between(before, begun);
    let while_copying = reads.between(first, complete);
    let (reads_failed, failures) = reads.failed();
    print_messages(failures.iter().chain(unreadable.first()));
    Ok(Loss {
        lost,
        copies_lacking,
        first_copy_s: since(first),
        complete_s: since(complete),
        said_s: progress.reported.map(since),
        wanted_s: (lost != LossCase::SecondMidway)
            .then(|| since(first) + COPYING_TARGET * bytes / loopback),
        copied_mb_per_s: bytes / 1e6 / copied_s,
        cores_busy: (cpu_until - cpu_from) / copied_s,
        before,
        meanwhile: reads.between(begun, complete),
        while_copying,
        p99_ratio: while_copying.p99_ms / before.p99_ms,
        reads_failed,
        single_blocks: progress.single_blocks,
        copies_until_none_single: progress.copies_until_none_single,
        unreadable: unreadable.len(),
    })
}

/// Kills and wipes the case's peers. Returns the time of the last loss and the survivors' replica
/// count.
async fn lose_all(
    http: &Http,
    net: &Testnet,
    lost: LossCase,
    (all, survivors, wanted): (&[String], &[String], u64),
) -> anyhow::Result<(Instant, u64)> {
    let (first, others) = lost.names().split_first().context("no peer was lost")?;
    let address = net.state().node(first)?.http.clone();
    let left: Vec<String> = all.iter().filter(|url| **url != address).cloned().collect();
    if lost == LossCase::TwoAtOnce {
        net.kill_all(lost.names())?;
    } else {
        net.kill(first)?;
    }
    let mut last = Instant::now();
    net.wipe(first)?;
    if lost == LossCase::SecondMidway {
        let held = dataset::copies(http, &left).await?;
        let half = held + (wanted - held) / 2;
        let is_half = async || {
            let now = dataset::copies(http, &left).await?;
            ensure!(now >= half, "{now} replicas; waiting for the halfway mark of {half}");
            Ok(())
        };
        eventually_within(TIMEOUT, is_half).await?;
        others.iter().try_for_each(|name| net.kill(name))?;
        last = Instant::now();
    }
    let held = dataset::copies(http, survivors).await?;
    others.iter().try_for_each(|name| net.wipe(name))?;
    Ok((last, held))
}

/// Polls until repair has finished. `held` is the replica count after the last loss.
async fn watch(
    http: &Http,
    (left, pids): (&[String], &[u32]),
    held: u64,
    wanted: u64,
) -> anyhow::Result<Progress> {
    let (begin, mut progress) = (Instant::now(), Progress::default());
    let mut is_single = false;
    loop {
        let status = dataset::status(http, left).await?;
        let now = dataset::copies(http, left).await?;
        let at = (Instant::now(), pids.iter().filter_map(|pid| process::cpu_s(*pid)).sum());
        if now > held {
            progress.first.get_or_insert(at);
        }
        if now >= wanted {
            progress.complete.get_or_insert(at);
        }
        let single = status.blocks_by_missing_copies.get(1).copied().unwrap_or(0);
        if is_single {
            progress.copies_until_none_single = now.saturating_sub(held);
        }
        is_single = single > 0;
        progress.single_blocks = progress.single_blocks.max(single);
        if now >= wanted && status.blocks_missing_copies == 0 && !status.is_more {
            progress.reported = Some(at.0);
        }
        let is_reported =
            progress.complete.is_some_and(|(complete, _)| at.0 > complete + REPORT_TIMEOUT);
        if progress.reported.is_some() || is_reported {
            return Ok(progress);
        }
        ensure!(begin.elapsed() < TIMEOUT, "{now} copies instead of {wanted}: {status:?}");
        pause(POLL_INTERVAL).await;
    }
}

/// Prints progress to standard error, because a run takes minutes.
fn print_progress(what: String) {
    print_messages([what].iter());
}

fn or_dash(seconds: Option<f64>) -> String {
    seconds.map_or("-".to_owned(), |seconds| format!("{seconds:.1}"))
}

impl Repair {
    /// Returns whether no data was lost, no read failed, and blocks with one replica were repaired
    /// first.
    pub(super) fn holds(&self) -> bool {
        self.losses.iter().all(|loss| {
            // These blocks need a quarter of all copies, so a random order would take four times as
            // many.
            let is_ordered = loss.copies_until_none_single < 2 * loss.single_blocks;
            loss.unreadable == 0
                && loss.reads_failed == 0
                && (is_ordered || loss.lost != LossCase::TwoAtOnce)
        })
    }

    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!(
            "repair: {} blocks of {} KiB with {REPLICAS} replicas on {PEERS} peers; loopback {:.0} MB/s, disk {:.0} MB/s",
            self.blocks,
            self.block_bytes >> 10,
            self.loopback_mb_per_s,
            self.disk_mb_per_s
        );
        let headings = [
            "lost",
            "lost replicas",
            "first after s",
            "all after s",
            "target s",
            "reported after s",
            "MB/s",
            "cores busy",
            "unreadable",
        ];
        let mut times = Table::new(title, &headings);
        let mut order = Table::new(
            "repair priority",
            &[
                "lost",
                "blocks with one replica left",
                "copies made until all of them had two replicas",
            ],
        );
        let headings = [
            "lost",
            "p50 ms",
            "p99 ms",
            "reads",
            "repair: p50 ms",
            "p99 ms",
            "reads",
            "p99 ratio",
            "target",
            "failed",
        ];
        let title = "read latency before and during repair";
        let mut reads = Table::new(title, &headings);
        for loss in &self.losses {
            times.row([
                loss.lost.label().to_owned(),
                loss.copies_lacking.to_string(),
                format!("{:.1}", loss.first_copy_s),
                format!("{:.1}", loss.complete_s),
                or_dash(loss.wanted_s),
                or_dash(loss.said_s),
                format!("{:.0}", loss.copied_mb_per_s),
                format!("{:.1}", loss.cores_busy),
                loss.unreadable.to_string(),
            ]);
            if loss.lost == LossCase::Alone {
                continue;
            }
            let (before, copying) = (loss.before, loss.while_copying);
            reads.row([
                loss.lost.label().to_owned(),
                format!("{:.1}", before.p50_ms),
                format!("{:.1}", before.p99_ms),
                before.reads.to_string(),
                format!("{:.1}", copying.p50_ms),
                format!("{:.1}", copying.p99_ms),
                copying.reads.to_string(),
                format!("{:.2}", loss.p99_ratio),
                format!("{P99_TARGET:.2}"),
                loss.reads_failed.to_string(),
            ]);
            if loss.single_blocks > 0 {
                order.row([
                    loss.lost.label().to_owned(),
                    loss.single_blocks.to_string(),
                    loss.copies_until_none_single.to_string(),
                ]);
            }
        }
        times.remark(format!(
            "target: {COPYING_TARGET:.0} times the loopback transfer time, from the first copy; an offline peer is replaced after {} s, and repair starts after the same delay again",
            self.away_s
        ));
        vec![times, reads, order]
    }
}

//! Measures repair throughput without clients, for small and for large blocks.
//!
//! Each run destroys one of five peers and times the copying, from the first new replica to the
//! last.

use std::time::Duration;

use anyhow::{Context, ensure};
use serde::Serialize;

use super::dataset::{self, REPLICAS};
use super::raw;
use super::report::Table;
use super::scratch::Scratch;
use crate::chaos::wait::{Stopwatch, eventually_within, pause};
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;
use crate::process;

pub(super) const SMALL_BLOCKS_DEFAULT: u32 = 30_000;

const SMALL_BYTES: u64 = 4 << 10;
const LARGE_BYTES: u64 = 1 << 20;
/// Most bytes written to measure the disk.
const RAW_BYTES_MAX: u64 = 1 << 30;
const PEERS: usize = 5;
const LOST_PEER: &str = "a4";
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(1_800);

#[derive(Clone, Debug, Serialize)]
pub(super) struct RepairRate {
    disk_mb_per_s: f64,
    runs: Vec<RepairRun>,
}

#[derive(Clone, Debug, Serialize)]
struct RepairRun {
    block_bytes: u64,
    blocks: u32,
    replicas_copied: u64,
    seconds: f64,
    blocks_per_s: f64,
    mb_per_s: f64,
    /// Summed over the surviving peers.
    cpu_us_per_block: f64,
    cores_busy: f64,
}

/// The surviving peers at one moment.
#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Duration,
    replicas: u64,
    cpu_s: f64,
}

/// Measures `small_blocks` blocks of 4 KiB, then `size` bytes in blocks of 1 MiB.
pub(super) async fn run(
    scratch: &Scratch,
    small_blocks: u32,
    size: u64,
) -> anyhow::Result<RepairRate> {
    let large_blocks = u32::try_from(size.div_ceil(LARGE_BYTES))?;
    let raw = raw::measure(scratch.path(), size.min(RAW_BYTES_MAX)).await?;
    let mut runs = Vec::new();
    for (blocks, block_bytes) in [(small_blocks, SMALL_BYTES), (large_blocks, LARGE_BYTES)] {
        let options = UpOptions::peers(PEERS).replicas(REPLICAS).flags(&["--away", "2s"]);
        let measured = scratch
            .with_network(&options, async |net| measure(net, blocks, block_bytes).await)
            .await;
        runs.push(measured.with_context(|| format!("blocks of {block_bytes} bytes"))?);
    }
    Ok(RepairRate { disk_mb_per_s: raw.disk / 1e6, runs })
}

async fn measure(net: &Testnet, blocks: u32, block_bytes: u64) -> anyhow::Result<RepairRun> {
    let http = Http::new()?;
    let all = dataset::urls(net);
    let wanted = u64::from(REPLICAS) * u64::from(blocks);
    let objects = dataset::fill(&http, &all, (1, blocks), block_bytes).await?;
    eventually_within(TIMEOUT, async || dataset::ensure_replicated(&http, &all, wanted).await)
        .await?;
    let survivors = net.nodes().filter(|node| node.name != LOST_PEER);
    let (urls, pids): (Vec<String>, Vec<u32>) =
        survivors.map(|node| (node.http.clone(), node.pid)).unzip();
    net.kill(LOST_PEER)?;
    net.wipe(LOST_PEER)?;

    let watch = Stopwatch::start();
    // The last sample before any replica was copied.
    let mut first = sample(&http, &urls, &pids, &watch).await?;
    ensure!(first.replicas < wanted, "the destroyed peer held no replica; store more blocks");
    let last = loop {
        pause(POLL_INTERVAL).await;
        let now = sample(&http, &urls, &pids, &watch).await?;
        if now.replicas >= wanted {
            break now;
        }
        if now.replicas == first.replicas {
            first = now;
        }
        ensure!(now.at < TIMEOUT, "repair stalled at {} of {wanted} replicas", now.replicas);
    };
    let unreadable = dataset::unreadable(&http, &urls, &objects).await;
    ensure!(
        unreadable.is_empty(),
        "{} objects are unreadable, such as {:?}",
        unreadable.len(),
        unreadable.first()
    );

    let replicas_copied = last.replicas - first.replicas;
    let seconds = last.at.saturating_sub(first.at).as_secs_f64();
    let cpu_s = last.cpu_s - first.cpu_s;
    Ok(RepairRun {
        block_bytes,
        blocks,
        replicas_copied,
        seconds,
        blocks_per_s: replicas_copied as f64 / seconds,
        mb_per_s: (replicas_copied * block_bytes) as f64 / 1e6 / seconds,
        cpu_us_per_block: cpu_s * 1e6 / replicas_copied as f64,
        cores_busy: cpu_s / seconds,
    })
}

async fn sample(
    http: &Http,
    urls: &[String],
    pids: &[u32],
    watch: &Stopwatch,
) -> anyhow::Result<Sample> {
    let replicas = dataset::copies(http, urls).await?;
    let cpu_s = pids.iter().filter_map(|pid| process::cpu_s(*pid)).sum();
    Ok(Sample { at: watch.elapsed(), replicas, cpu_s })
}

impl RepairRate {
    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!(
            "repair rate: one of {PEERS} peers lost, {REPLICAS} replicas, no clients; disk {:.0} MB/s",
            self.disk_mb_per_s
        );
        let headings = [
            "block KiB",
            "replicas copied",
            "seconds",
            "blocks/s",
            "MB/s",
            "% of disk",
            "CPU µs/block",
            "cores busy",
        ];
        let mut table = Table::new(title, &headings);
        for run in &self.runs {
            table.row([
                (run.block_bytes >> 10).to_string(),
                run.replicas_copied.to_string(),
                format!("{:.1}", run.seconds),
                format!("{:.0}", run.blocks_per_s),
                format!("{:.0}", run.mb_per_s),
                format!("{:.0}", 100.0 * run.mb_per_s / self.disk_mb_per_s),
                format!("{:.0}", run.cpu_us_per_block),
                format!("{:.1}", run.cores_busy),
            ]);
        }
        vec![table]
    }
}

//! Compares a 2+1 bucket with a replicated one: writes, first reads, and background work with and
//! without clients.

mod background;
mod reads;
mod writes;

use anyhow::ensure;
use clap::ValueEnum;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use reqwest::Method;
use serde::Serialize;
use serde_json::{Value, json};

use self::background::Activity;
use self::reads::ReadRow;
use self::writes::WriteRow;
use super::dataset;
use super::report::Table;
use super::sampler::with_peak;
use super::scratch::Scratch;
use crate::chaos::wait;
use crate::content::Content;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;

pub(super) const SIZE_DEFAULT: u64 = 1 << 30;

pub(super) const CLASS: &str = "2+1";
const BUCKETS: [&str; 2] = ["replicated", "coded"];
const MIB: u64 = 1 << 20;
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(1_800);

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum ErasurePart {
    /// Speed of large PUTs, and the bytes that they write to disks.
    Writes,
    /// First reads, with all peers online and with one offline.
    Reads,
    /// Repair, conversion and rebuilding.
    Background,
}

/// The results. A part that did not run has no rows.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Erasure {
    writes: Vec<WriteRow>,
    reads: Vec<ReadRow>,
    idle: Vec<Activity>,
    busy: Vec<Activity>,
    /// The most memory without mapped files that any daemon used.
    peak_mib: u64,
}

/// Repairs and converts `size` bytes, and writes and reads a quarter of that in each round.
pub(super) async fn run(
    scratch: &Scratch,
    parts: &[ErasurePart],
    size: u64,
    rounds: u32,
) -> anyhow::Result<Erasure> {
    let mut clusters = Clusters { scratch, peak_bytes: 0 };
    let mut erasure = Erasure::default();
    if parts.contains(&ErasurePart::Writes) {
        erasure.writes = clusters
            .with(3, &[], async |net| Box::pin(writes::measure(net, size / 4, rounds)).await)
            .await?;
    }
    if parts.contains(&ErasurePart::Reads) {
        erasure.reads = clusters
            .with(3, &["--cache", "0"], async |net| reads::measure(net, size / 4, rounds).await)
            .await?;
    }
    if parts.contains(&ErasurePart::Background) {
        erasure.idle = background::measure(&mut clusters, size, false).await?;
        // Background work yields to clients, so the same data would take very long.
        erasure.busy = background::measure(&mut clusters, size / 2, true).await?;
    }
    erasure.peak_mib = clusters.peak_bytes / MIB;
    Ok(erasure)
}

/// Starts one cluster after another, and keeps their peak memory.
struct Clusters<'a> {
    scratch: &'a Scratch,
    peak_bytes: u64,
}

impl Clusters<'_> {
    async fn with<T>(
        &mut self,
        peers: usize,
        flags: &[&str],
        work: impl AsyncFnOnce(&mut Testnet) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let (dir, flags) = (self.scratch.path().join("net"), flags.iter().map(ToString::to_string));
        let options = UpOptions { flags: flags.collect(), ..UpOptions::peers(peers) };
        let mut net = Testnet::up(&dir, &options).await?;
        let measured = with_peak(&dir, work(&mut net)).await;
        net.down()?;
        let (measured, peak_bytes) = measured?;
        self.peak_bytes = self.peak_bytes.max(peak_bytes);
        Ok(measured)
    }
}

/// Stores each content as `BUCKET/SEED`, through these peers in turn.
async fn fill(
    http: &Http,
    urls: &[String],
    bucket: &str,
    contents: &[Content],
) -> anyhow::Result<()> {
    let put = async |(content, url): (&Content, &String)| {
        http.put(url, &format!("{bucket}/{}", content.seed), *content).await
    };
    let puts = stream::iter(contents.iter().zip(urls.iter().cycle())).map(put);
    Ok(puts.buffer_unordered(4).try_collect().await?)
}

/// Creates the replicated and the coded bucket, by storing one byte in each.
async fn create_buckets(http: &Http, urls: &[String]) -> anyhow::Result<()> {
    dataset::wait_for_voters(http, urls).await?;
    for bucket in BUCKETS {
        fill(http, urls, bucket, &[Content { seed: 0, size: 1 }]).await?;
    }
    wait::until(wait::TIMEOUT, async || set_class(http, &urls[0], BUCKETS[1], CLASS).await).await?;
    Ok(())
}

pub(super) async fn set_class(
    http: &Http,
    url: &str,
    bucket: &str,
    class: &str,
) -> anyhow::Result<()> {
    let request = http.request(Method::PATCH, &format!("{url}/api/v1/buckets/{bucket}"));
    request.json(&json!({ "class": class })).send().await?.error_for_status()?;
    Ok(())
}

pub(super) async fn ensure_converted(http: &Http, url: &str, bucket: &str) -> anyhow::Result<()> {
    let shown: Value =
        serde_json::from_str(&http.get(&format!("{url}/api/v1/buckets/{bucket}")).await?)?;
    ensure!(shown["class"] != "replicated" && shown["conversion"].is_null(), "{shown}");
    Ok(())
}

impl Erasure {
    pub(super) fn tables(&self) -> Vec<Table> {
        let mut tables = Vec::new();
        if !self.writes.is_empty() {
            tables.push(writes::table(&self.writes));
        }
        if !self.reads.is_empty() {
            tables.push(reads::table(&self.reads));
        }
        if !self.idle.is_empty() {
            tables.push(background::table("without clients", &self.idle));
            tables.push(background::table("with clients", &self.busy));
        }
        if let Some(last) = tables.last_mut() {
            last.remark(format!(
                "peak memory of a daemon, without mapped files: {} MiB",
                self.peak_mib
            ));
        }
        tables
    }
}

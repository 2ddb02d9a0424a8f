//! Measures a gateway's uplink traffic per upload.
//!
//! The same amount is uploaded twice through one of five peers: as one large file, and as small
//! files. Traffic comes from the gateway's metrics. Speed is not checked, because on one machine the
//! CPUs limit it.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use futures::stream::{self, StreamExt, TryStreamExt};
use serde::Serialize;

use super::report::Table;
use super::scratch::Scratch;
use crate::content::Content;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;

pub(super) const SIZE_DEFAULT: u64 = 1 << 30;

const REPLICAS: u8 = 3;
/// The size of an S3 client's parts.
const SHORT_BYTES: u64 = 8 << 20;
/// Concurrent uploads of small files.
const CONCURRENCY: usize = 2;
/// Limit on the bytes that the gateway sends per uploaded byte.
const SENT_MAX: f64 = 1.3;
/// Time limit for the replicas that finish after the acknowledgement.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Polling interval.
const PAUSE: Duration = Duration::from_millis(200);

#[derive(Clone, Debug, Serialize)]
pub(super) struct Spread {
    size_bytes: u64,
    /// One large file.
    long: Sent,
    /// Many small files.
    short: Sent,
    holds: bool,
}

/// The cost of one of the two uploads.
#[derive(Clone, Copy, Debug, Serialize)]
struct Sent {
    /// Bytes that the gateway sent to peers, per byte uploaded.
    ratio: f64,
    mb_per_s: f64,
    /// Jobs that other peers stole.
    stolen_jobs: u64,
}

pub(super) async fn run(scratch: &Scratch, size: u64) -> anyhow::Result<Spread> {
    let options = UpOptions::peers(5).replicas(REPLICAS);
    let measured = scratch.with_network(&options, async |net| measure(net, size).await).await;
    let (long, short) = measured?;
    Ok(Spread { size_bytes: size, long, short, holds: long.ratio.max(short.ratio) <= SENT_MAX })
}

async fn measure(net: &Testnet, size: u64) -> anyhow::Result<(Sent, Sent)> {
    let nodes = &net.state().clusters.first().context("no cluster")?.nodes;
    let urls: Vec<String> = nodes.iter().map(|node| node.http.clone()).collect();
    let long = sent_for(&urls, 101, size, size).await.context("one file")?;
    let short = sent_for(&urls, 1_001, size, SHORT_BYTES.min(size)).await.context("small files")?;
    Ok((long, short))
}

/// Uploads `size` bytes in files of `piece` bytes each through the first peer.
async fn sent_for(urls: &[String], seed: u32, size: u64, piece: u64) -> anyhow::Result<Sent> {
    let (http, gateway) = (Http::new()?, &urls[0]);
    let (before, begin) = (counters(&http, urls).await?, Instant::now());
    let pieces = u32::try_from(size.div_ceil(piece))?;
    let cids = (0..pieces).map(async |number| {
        let content = Content { seed: seed + number, size: piece };
        anyhow::Ok(http.upload(gateway, content).await?.cid)
    });
    let cids: Vec<String> = stream::iter(cids).buffer_unordered(CONCURRENCY).try_collect().await?;
    let took = begin.elapsed();
    ensure!(cids.len() == pieces as usize, "{} of {pieces} files were stored", cids.len());
    let after = settled(&http, urls).await?;
    let bytes = piece * u64::from(pieces);
    Ok(Sent {
        ratio: (after.sent - before.sent) as f64 / bytes as f64,
        mb_per_s: bytes as f64 / 1e6 / took.as_secs_f64(),
        stolen_jobs: after.stolen - before.stolen,
    })
}

/// A sample of the peers' counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Counters {
    /// Bytes of blocks and block requests that the gateway has sent.
    sent: u64,
    /// Stolen jobs, summed over all peers.
    stolen: u64,
}

async fn counters(http: &Http, urls: &[String]) -> anyhow::Result<Counters> {
    let sent = http.metric(&urls[0], "shoal_net_bytes_sent_total{class=\"bulk\"}").await?;
    let mut stolen = 0;
    for url in urls {
        stolen += http.metric(url, "shoal_work_stolen_total").await?;
    }
    Ok(Counters { sent, stolen })
}

/// Returns the counters once they stop changing, which means that replication has finished.
async fn settled(http: &Http, urls: &[String]) -> anyhow::Result<Counters> {
    let (begin, mut before) = (Instant::now(), counters(http, urls).await?);
    loop {
        tokio::time::sleep(PAUSE).await;
        let now = counters(http, urls).await?;
        if now == before {
            return Ok(now);
        }
        ensure!(begin.elapsed() < TIMEOUT, "replication is still in progress");
        before = now;
    }
}

impl Spread {
    /// Returns whether the gateway's traffic met its target.
    pub(super) const fn holds(&self) -> bool {
        self.holds
    }

    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!(
            "spread: {} MiB through one of five peers, {REPLICAS} replicas (at most {SENT_MAX} sent: {})",
            self.size_bytes >> 20,
            if self.holds { "met" } else { "MISSED" }
        );
        let mut table = Table::new(title, &["", "sent / size", "MB/s", "stolen jobs"]);
        let short = format!("files of {} MiB", SHORT_BYTES >> 20);
        for (what, sent) in [("one file".to_owned(), self.long), (short, self.short)] {
            table.row([
                what,
                format!("{:.2}", sent.ratio),
                format!("{:.0}", sent.mb_per_s),
                sent.stolen_jobs.to_string(),
            ]);
        }
        vec![table]
    }
}

//! First reads from a replicated and a coded bucket of one cluster, in alternating rounds.

use std::time::Duration;

use anyhow::ensure;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use reqwest::Method;
use serde::Serialize;

use super::{BUCKETS, CLASS, MIB, TIMEOUT, create_buckets, ensure_converted, fill};
use crate::bench::dataset;
use crate::bench::report::{Table, median, progress};
use crate::chaos::wait::{Stopwatch, eventually_within, pause};
use crate::content::Content;
use crate::harness::Testnet;
use crate::http::Http;

/// Object sizes and numbers of clients.
const LOADS: [(u64, usize); 3] = [(MIB, 1), (MIB, 16), (32 * MIB, 1)];

#[derive(Clone, Debug, Serialize)]
pub(super) struct ReadRow {
    object_bytes: u64,
    clients: usize,
    peers_down: usize,
    replicated_mb_per_s: f64,
    coded_mb_per_s: f64,
    /// The median of the rounds' ratios.
    ratio: f64,
}

/// One row's objects: for each round, those of each bucket.
type Rounds = Vec<[Vec<Content>; 2]>;

pub(super) async fn measure(
    net: &Testnet,
    round_bytes: u64,
    rounds: u32,
) -> anyhow::Result<Vec<ReadRow>> {
    let (http, urls, mut seeds) = (Http::new()?, dataset::urls(net), 1..);
    let mut plan: Vec<(usize, (u64, usize), Rounds)> = Vec::new();
    for (peers_down, load) in [0, 1].into_iter().flat_map(|down| LOADS.map(|load| (down, load))) {
        let count = usize::try_from(round_bytes.div_ceil(load.0))?;
        let mut objects =
            || seeds.by_ref().take(count).map(|seed| Content { seed, size: load.0 }).collect();
        plan.push((peers_down, load, (0..rounds).map(|_| [objects(), objects()]).collect()));
    }
    progress("erasure: storing the objects to read");
    create_buckets(&http, &urls).await?;
    for round in plan.iter().flat_map(|(.., rounds)| rounds) {
        for (bucket, objects) in BUCKETS.iter().zip(round) {
            fill(&http, &urls, bucket, objects).await?;
        }
    }
    eventually_within(TIMEOUT, async || ensure_converted(&http, &urls[0], BUCKETS[1]).await)
        .await?;
    wait_until_quiet(&http, &urls).await?;

    let mut rows = Vec::new();
    for (peers_down, (object_bytes, clients), rounds) in plan {
        if urls.len() - dataset::urls(net).len() < peers_down {
            net.kill("a2")?;
            // Leaves time for an election.
            pause(Duration::from_secs(5)).await;
        }
        let (urls, mut rates) = (dataset::urls(net), Vec::new());
        for (number, round) in rounds.iter().enumerate() {
            let mut rate = [0.0; 2];
            for at in [number % 2, 1 - number % 2] {
                rate[at] = read(&http, &urls, BUCKETS[at], &round[at], clients).await?;
            }
            rates.push(rate);
        }
        rows.push(ReadRow {
            object_bytes,
            clients,
            peers_down,
            replicated_mb_per_s: median(rates.iter().map(|rate| rate[0])),
            coded_mb_per_s: median(rates.iter().map(|rate| rate[1])),
            ratio: median(rates.iter().map(|rate| rate[1] / rate[0])),
        });
    }
    Ok(rows)
}

/// Waits until collection and compaction have not changed the used space for ten seconds.
async fn wait_until_quiet(http: &Http, urls: &[String]) -> anyhow::Result<()> {
    let used = async || dataset::each(http, urls, "shoal_store_used_bytes").await;
    let is_quiet = async || {
        let before = used().await?;
        pause(Duration::from_secs(10)).await;
        ensure!(used().await? == before, "the used space is still changing");
        Ok(())
    };
    eventually_within(TIMEOUT, is_quiet).await
}

/// Reads each object once, and returns the MB/s. Comparing the bytes would take the daemons' CPU.
async fn read(
    http: &Http,
    urls: &[String],
    bucket: &str,
    objects: &[Content],
    clients: usize,
) -> anyhow::Result<f64> {
    let get = async |(content, url): (&Content, &String)| {
        let url = format!("{url}/api/v1/objects/{bucket}/{}", content.seed);
        let mut response = http.request(Method::GET, &url).send().await?.error_for_status()?;
        let mut bytes = 0;
        while let Some(piece) = response.chunk().await? {
            bytes += piece.len() as u64;
        }
        ensure!(bytes == content.size, "{url} has {bytes} bytes");
        Ok(())
    };
    let watch = Stopwatch::start();
    let gets = stream::iter(objects.iter().zip(urls.iter().cycle())).map(get);
    gets.buffer_unordered(clients).try_collect::<()>().await?;
    let bytes: u64 = objects.iter().map(|content| content.size).sum();
    Ok(bytes as f64 / 1e6 / watch.elapsed().as_secs_f64())
}

pub(super) fn table(rows: &[ReadRow]) -> Table {
    let headings =
        ["object MiB", "clients", "peers down", "replicated MB/s", "coded MB/s", "ratio"];
    let mut table =
        Table::new(format!("first reads: 3 peers, 3 replicas or class {CLASS}"), &headings);
    for row in rows {
        table.row([
            (row.object_bytes / MIB).to_string(),
            row.clients.to_string(),
            row.peers_down.to_string(),
            format!("{:.0}", row.replicated_mb_per_s),
            format!("{:.0}", row.coded_mb_per_s),
            format!("{:.2}", row.ratio),
        ]);
    }
    table
}

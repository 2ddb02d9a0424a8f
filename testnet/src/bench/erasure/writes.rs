//! Large S3 PUTs to a replicated and a coded bucket of one cluster: their speed, and the bytes written to disks.

use std::time::Duration;

use anyhow::{Context, ensure};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde::Serialize;

use super::{BUCKETS, CLASS, MIB, TIMEOUT, create_buckets, ensure_converted};
use crate::bench::dataset;
use crate::bench::report::{Table, median, progress};
use crate::bench::s3::{self, Object, Payloads, Request, Target};
use crate::chaos::wait::{Stopwatch, eventually_within, pause};
use crate::harness::Testnet;
use crate::http::Http;
use crate::process;

const OBJECT_BYTES: usize = 64 << 20;
const CLIENTS: [usize; 2] = [1, 4];

/// How long the disks must be quiet before their bytes are counted, so that collection and compaction are included.
const QUIET_BEFORE_COUNTING: Duration = Duration::from_secs(10);
const QUIET_BETWEEN_TURNS: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Serialize)]
pub(super) struct WriteRow {
    measure: String,
    replicated: f64,
    coded: f64,
    /// For speeds, the median of the rounds' ratios.
    ratio: f64,
}

impl WriteRow {
    /// Each round has one value per bucket.
    fn new(measure: String, rounds: &[[f64; 2]]) -> Self {
        Self {
            measure,
            replicated: median(rounds.iter().map(|round| round[0])),
            coded: median(rounds.iter().map(|round| round[1])),
            ratio: median(rounds.iter().map(|round| round[1] / round[0])),
        }
    }
}

/// Writes at least `turn_bytes` to each bucket in each round. The buckets take turns to go first.
pub(super) async fn measure(
    net: &mut Testnet,
    turn_bytes: u64,
    rounds: u32,
) -> anyhow::Result<Vec<WriteRow>> {
    let (credentials, endpoints) = s3::enable(net).await?;
    let target = Target { credentials, endpoints, payloads: Payloads::new() };
    let urls = dataset::urls(net);
    let mut writer = Writer { net, target, http: Http::new()?, urls, next_id: 0 };
    create_buckets(&writer.http, &writer.urls).await?;
    writer.settle(QUIET_BETWEEN_TURNS).await?;
    let objects = usize::try_from(turn_bytes)?.div_ceil(OBJECT_BYTES).max(1);

    let mut written = [0.0; 2];
    for (bucket, per_byte) in BUCKETS.into_iter().zip(&mut written) {
        let before = writer.disk_bytes()?;
        writer.put(bucket, objects, 1).await?;
        writer.settle(QUIET_BEFORE_COUNTING).await?;
        let bytes = writer.disk_bytes()? - before;
        ensure!(bytes > 0, "the file system reports no disk writes; choose another with --dir");
        *per_byte = bytes as f64 / (objects * OBJECT_BYTES) as f64;
        progress(&format!("erasure: {bucket}, {per_byte:.2} bytes written to disks per byte"));
    }
    let mut rows = vec![WriteRow::new("bytes written to disks per byte".to_owned(), &[written])];

    for clients in CLIENTS {
        let name = format!("MB/s, {clients} at a time");
        let mut rates = Vec::new();
        for round in 0..usize::try_from(rounds)? {
            let mut rate = [0.0; 2];
            for at in [round % 2, 1 - round % 2] {
                rate[at] = writer.put(BUCKETS[at], objects.max(clients), clients).await?;
                writer.settle(QUIET_BETWEEN_TURNS).await?;
            }
            progress(&format!(
                "erasure: replicated {:.0} and coded {:.0} {name}",
                rate[0], rate[1]
            ));
            rates.push(rate);
        }
        rows.push(WriteRow::new(name, &rates));
    }
    Ok(rows)
}

struct Writer<'a> {
    net: &'a Testnet,
    target: Target,
    http: Http,
    urls: Vec<String>,
    next_id: usize,
}

impl Writer<'_> {
    /// Writes new objects through the peers in turn, and returns the MB/s.
    async fn put(
        &mut self,
        bucket: &'static str,
        objects: usize,
        clients: usize,
    ) -> anyhow::Result<f64> {
        let ids = self.next_id..self.next_id + objects;
        self.next_id = ids.end;
        let client = self.target.client()?.in_bucket(bucket);
        let puts = ids.zip(self.target.endpoints.iter().cycle()).map(|(id, endpoint)| {
            client.perform(endpoint, Request::Put(Object { size: OBJECT_BYTES, id }))
        });
        let watch = Stopwatch::start();
        stream::iter(puts).buffer_unordered(clients).try_collect::<()>().await?;
        Ok((objects * OBJECT_BYTES) as f64 / 1e6 / watch.elapsed().as_secs_f64())
    }

    /// Returns the bytes that all daemons have sent to the storage layer, including indexes and Raft logs.
    fn disk_bytes(&self) -> anyhow::Result<u64> {
        let nodes = self.net.state().clusters.iter().flat_map(|cluster| &cluster.nodes);
        let bytes: Option<u64> =
            nodes.map(|node| process::io_bytes(node.pid, "write_bytes:")).sum();
        bytes.context("cannot read a daemon's I/O counters")
    }

    /// Waits until no conversion is pending, and the daemons then write less than a MiB during `quiet`.
    async fn settle(&self, quiet: Duration) -> anyhow::Result<()> {
        let is_settled = async || {
            ensure_converted(&self.http, &self.urls[0], BUCKETS[1]).await?;
            let before = self.disk_bytes()?;
            pause(quiet).await;
            ensure!(self.disk_bytes()? - before < MIB, "the daemons are still writing");
            Ok(())
        };
        eventually_within(TIMEOUT, is_settled).await
    }
}

pub(super) fn table(rows: &[WriteRow]) -> Table {
    let title = format!("PUTs of {} MiB: 3 peers, 3 replicas or class {CLASS}", OBJECT_BYTES >> 20);
    let mut table = Table::new(title, &["", "replicated", "coded", "ratio"]);
    for row in rows {
        let figures = [row.replicated, row.coded, row.ratio].map(|figure| format!("{figure:.2}"));
        table.row([row.measure.clone()].into_iter().chain(figures));
    }
    table
}

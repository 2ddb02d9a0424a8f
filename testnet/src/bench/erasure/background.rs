//! Times replica repair, conversion and rebuilding, and their effect on clients.
//!
//! A rate counts the size of the blocks that were handled, so one rebuilt fragment counts as much
//! as one copied replica, and a converted block counts once.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::time::{Duration, Instant};

use anyhow::ensure;
use serde::Serialize;

use super::{Clusters, MIB, TIMEOUT, ensure_converted, fill, set_class};
use crate::bench::dataset::{self, REPLICAS};
use crate::bench::readers::Readers;
use crate::bench::report::{Table, progress};
use crate::chaos::wait::{eventually_within, pause};
use crate::content::Content;
use crate::harness::Testnet;
use crate::http::Http;

/// Each class and its holders. A loss leaves 2+1 without redundancy, so its rebuilding is urgent and
/// yields less to clients.
const CLASSES: [(&str, u64); 2] = [("2+1", 3), ("2+2", 4)];

const PEERS: usize = 5;
const FLAGS: [&str; 4] = ["--away", "2s", "--cache", "0"];
const LOST_PEER: &str = "a4";
const BUCKET: &str = "data";
const OBJECT_BYTES: u64 = 8 * MIB;
const OBJECT_LEAVES: u64 = OBJECT_BYTES / MIB;

/// What the clients read: pins, which stay replicated.
const READ_OBJECTS: u32 = 64;
const READ_BYTES: u64 = 256 << 10;
const READERS: (u64, Duration) = (4, Duration::from_millis(5));
/// How long latency is measured before an activity.
const BASELINE: Duration = Duration::from_secs(15);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, Serialize)]
pub(super) struct Activity {
    name: String,
    mb_per_s: f64,
    seconds: f64,
    /// The clients' p99 before and during it.
    p99_ms: Option<(f64, f64)>,
}

/// Returns replica repair, conversion and rebuilding, each of `size` bytes of objects.
pub(super) async fn measure(
    clusters: &mut Clusters<'_>,
    size: u64,
    has_clients: bool,
) -> anyhow::Result<Vec<Activity>> {
    progress("erasure: replica repair");
    let repair = clusters.with(PEERS, &FLAGS, async |net| {
        Bench::prepare(net, size, has_clients).await?.lose_peer("replica repair").await
    });
    let mut activities = vec![repair.await?];
    for (class, holders) in CLASSES {
        progress(&format!("erasure: conversion and rebuilding of {class}"));
        let coded = clusters.with(PEERS, &FLAGS, async |net| {
            let mut bench = Bench::prepare(net, size, has_clients).await?;
            let conversion = bench.convert(class, holders).await?;
            Ok([conversion, bench.lose_peer(&format!("rebuilding {class}")).await?])
        });
        activities.extend(coded.await?);
    }
    Ok(activities)
}

struct Bench<'a> {
    net: &'a Testnet,
    http: Http,
    /// All peers but the one that will be lost.
    urls: Vec<String>,
    /// The objects of the clients, if there are any.
    pins: Vec<dataset::StoredObject>,
    objects: u64,
    /// The holders of each leaf.
    holders: u64,
}

impl<'a> Bench<'a> {
    async fn prepare(net: &'a Testnet, size: u64, has_clients: bool) -> anyhow::Result<Self> {
        let (http, mut urls) = (Http::new()?, dataset::urls(net));
        let objects = u32::try_from(size.div_ceil(OBJECT_BYTES))?;
        let contents: Vec<Content> =
            (0..objects).map(|seed| Content { seed, size: OBJECT_BYTES }).collect();
        // The bucket gets its class later, because uploads to a coded bucket leave nothing to convert.
        fill(&http, &urls, BUCKET, &contents).await?;
        let pins = if has_clients { READ_OBJECTS } else { 0 };
        let pins = dataset::fill(&http, &urls, (objects, pins), READ_BYTES).await?;
        urls.retain(|url| net.state().node(LOST_PEER).is_ok_and(|lost| lost.http != *url));
        let bench =
            Self { net, http, urls, pins, objects: objects.into(), holders: REPLICAS.into() };
        bench.settle().await?;
        Ok(bench)
    }

    /// Returns the number of replicas and fragments.
    fn blocks(&self) -> u64 {
        self.holders * self.objects * OBJECT_LEAVES
            + u64::from(REPLICAS) * (self.objects + self.pins.len() as u64)
    }

    /// Waits until every block is in one form only, and the used space has stopped changing.
    async fn settle(&self) -> anyhow::Result<()> {
        let all = dataset::urls(self.net);
        let used = async || dataset::each(&self.http, &all, "shoal_store_used_bytes").await;
        let is_settled = async || {
            let before = used().await?;
            pause(Duration::from_secs(5)).await;
            let held = dataset::copies(&self.http, &all).await?;
            ensure!(held == self.blocks() && used().await? == before, "{held} blocks are stored");
            Ok(())
        };
        eventually_within(TIMEOUT, is_settled).await
    }

    async fn convert(&mut self, class: &str, holders: u64) -> anyhow::Result<Activity> {
        let work = async {
            let before = dataset::copies(&self.http, &self.urls).await?;
            set_class(&self.http, &self.urls[0], BUCKET, class).await?;
            let started = self.first_change(before).await?;
            while ensure_converted(&self.http, &self.urls[0], BUCKET).await.is_err() {
                ensure!(started.elapsed() < TIMEOUT, "the conversion stalled");
                pause(POLL_INTERVAL).await;
            }
            Ok((started, self.objects * OBJECT_BYTES))
        };
        let activity = self.time(&format!("conversion to {class}"), work).await?;
        self.holders = holders;
        self.settle().await?;
        Ok(activity)
    }

    async fn lose_peer(&self, name: &str) -> anyhow::Result<Activity> {
        let work = async {
            self.net.kill(LOST_PEER)?;
            let before = dataset::copies(&self.http, &self.urls).await?;
            let started = self.first_change(before).await?;
            while dataset::copies(&self.http, &self.urls).await? < self.blocks() {
                ensure!(started.elapsed() < TIMEOUT, "the repair stalled");
                pause(POLL_INTERVAL).await;
            }
            // The lost blocks have the mean size of all blocks.
            let pinned = u64::from(REPLICAS) * self.pins.len() as u64 * READ_BYTES;
            let bytes = self.holders * self.objects * OBJECT_BYTES + pinned;
            Ok((started, (self.blocks() - before) * bytes / self.blocks()))
        };
        self.time(name, work).await
    }

    /// Waits until the peers store more blocks. Returns the time of the last sample before that.
    async fn first_change(&self, before: u64) -> anyhow::Result<Instant> {
        let since = Instant::now();
        let mut last = since;
        loop {
            pause(POLL_INTERVAL).await;
            let held = dataset::copies(&self.http, &self.urls).await?;
            if held != before {
                return Ok(last);
            }
            last = Instant::now();
            ensure!(since.elapsed() < TIMEOUT, "no block was written");
        }
    }

    /// Runs `work`, which returns when it began to write and the bytes that it handled.
    async fn time(
        &self,
        name: &str,
        work: impl Future<Output = anyhow::Result<(Instant, u64)>>,
    ) -> anyhow::Result<Activity> {
        let start_readers =
            || Readers::start(&self.http, self.urls.clone(), self.pins.clone(), READERS);
        let (readers, from) = ((!self.pins.is_empty()).then(start_readers), Instant::now());
        while readers.is_some() && from.elapsed() < BASELINE {
            // Poll as often as during the work, because polling delays reads.
            dataset::copies(&self.http, &self.urls).await?;
            pause(POLL_INTERVAL).await;
        }
        let until = Instant::now();
        let (started, bytes) = work.await?;
        let ended = Instant::now();
        let mut p99_ms = None;
        if let Some(readers) = readers {
            let reads = readers.end().await?;
            ensure!(reads.failed().0 == 0, "reads failed: {:?}", reads.failed());
            p99_ms =
                Some((reads.between(from, until).p99_ms, reads.between(started, ended).p99_ms));
        }
        let seconds = (ended - started).as_secs_f64();
        Ok(Activity {
            name: name.to_owned(),
            mb_per_s: bytes as f64 / 1e6 / seconds,
            seconds,
            p99_ms,
        })
    }
}

/// Compares each activity with the first.
pub(super) fn table(condition: &str, activities: &[Activity]) -> Table {
    let title = format!("background work {condition}: {PEERS} peers, {REPLICAS} replicas");
    let headings = ["", "seconds", "MB/s", "ratio", "p99 ms before", "during", "ratio"];
    let has_clients = activities.iter().any(|activity| activity.p99_ms.is_some());
    let mut table = Table::new(title, &headings[..if has_clients { 7 } else { 4 }]);
    for activity in activities {
        let rate = [
            activity.name.clone(),
            format!("{:.1}", activity.seconds),
            format!("{:.0}", activity.mb_per_s),
            format!("{:.2}", activity.mb_per_s / activities[0].mb_per_s),
        ];
        let latency = activity.p99_ms.into_iter().flat_map(|(before, during)| {
            [format!("{before:.1}"), format!("{during:.1}"), format!("{:.2}", during / before)]
        });
        table.row(rate.into_iter().chain(latency));
    }
    table
}

//! Uploads the documents, turns indexing on afterwards, and measures what the backfill costs.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use futures::stream::{self, TryStreamExt};
use protocol_base::Prng;
use reqwest::Method;

use super::figures::{ContentFigures, mib};
use super::foreground::ForegroundLatencies;
use super::workload::{self, BUCKET};
use super::{Part, Testbed, freshness};
use crate::bench::dataset;
use crate::bench::growth::allocated;
use crate::bench::quiet::until_quiet;
use crate::bench::report::progress;
use crate::chaos::contents::api;
use crate::chaos::wait::{Stopwatch, pause, until};
use crate::http::Http;

pub(in crate::bench) const UPLOAD_CONCURRENCY: usize = 64;
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(500);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);

/// Counting takes a peer longer with each object, and should not delay the timed requests.
const POLL_INTERVAL_PER_OBJECT: Duration = Duration::from_micros(30);

/// How long the peers may make no progress.
pub(in crate::bench) const STALL_TIMEOUT: Duration = Duration::from_secs(300);

/// Stores the documents, and waits until every peer has indexed their names.
pub(super) async fn upload(testbed: &Testbed<'_>) -> anyhow::Result<()> {
    let documents = testbed.args.documents;
    let store = async |number: u32| {
        if number.is_multiple_of(10_000) {
            progress(&format!("uploading: {number} of {documents}"));
        }
        let name =
            format!("{BUCKET}/{}?tag=year={}", workload::key(number), workload::year(number));
        let body = workload::body(number % testbed.args.distinct_texts());
        api::put(&testbed.http, testbed.url(0), &name, body.into_bytes()).await
    };
    let numbers = stream::iter((0..documents).map(anyhow::Ok));
    numbers.try_for_each_concurrent(UPLOAD_CONCURRENCY, store).await?;
    for url in &testbed.urls {
        until(STALL_TIMEOUT, async || {
            let found = api::search(&testbed.http, url, &format!("bucket:{BUCKET}"), &[]).await?;
            ensure!(found.total == documents, "{url} finds {} of {documents} names", found.total);
            Ok(())
        })
        .await?;
    }
    wait_until_quiet(testbed).await
}

pub(super) async fn measure(
    testbed: &Testbed<'_>,
    figures: &mut ContentFigures,
) -> anyhow::Result<()> {
    let Testbed { args, http, urls, .. } = testbed;
    let mut prng = Prng::new(1);
    let is_done = Cell::new(false);
    let mut idle = None;
    if args.wants(Part::Foreground) {
        let latencies = ForegroundLatencies::measure(testbed, &mut prng, &is_done).await?;
        latencies.record("idle", figures);
        idle = Some(latencies);
    }

    let sent_before = sent_bytes(testbed).await?;
    let extractions_before = dataset::sum(http, urls, api::EXTRACTIONS).await?;
    let watch = Stopwatch::start();
    api::index_bucket(http, Method::PATCH, testbed.url(0), BUCKET).await?;
    let backfill = async {
        let skipped = wait_until_indexed(http, urls, BUCKET, args.documents).await?;
        ensure!(skipped == 0, "{skipped} documents were skipped");
        is_done.set(true);
        anyhow::Ok(watch.elapsed())
    };
    let clients = async {
        if let Some(idle) = &idle {
            let latencies = ForegroundLatencies::measure(testbed, &mut prng, &is_done).await?;
            latencies.record("backfill", figures);
            latencies.compare(idle, figures);
            let status = api::indexing(http, testbed.url(0), BUCKET).await?;
            figures.record("documents indexed meanwhile", status.indexed.into());
        }
        if args.wants(Part::Freshness) && !is_done.get() {
            freshness::measure(testbed, "backfill", figures).await?;
        }
        anyhow::Ok(())
    };
    let (took, ()) = tokio::try_join!(backfill, Box::pin(clients))?;
    figures.record("backfill: time, s", took.as_secs_f64());
    let extractions = dataset::sum(http, urls, api::EXTRACTIONS).await? - extractions_before;
    figures.record("backfill: extractions", extractions as f64);
    let sent = sent_bytes(testbed).await? - sent_before;
    figures.record("backfill: all traffic between peers, MiB", mib(sent));
    record_sizes(testbed, figures).await
}

/// Takes over the documents of an earlier run, and finishes its backfill if that was interrupted.
pub(super) async fn resume(
    testbed: &Testbed<'_>,
    figures: &mut ContentFigures,
) -> anyhow::Result<()> {
    let Testbed { args, http, urls, .. } = testbed;
    wait_until_indexed(http, urls, BUCKET, args.documents).await?;
    record_sizes(testbed, figures).await
}

async fn record_sizes(testbed: &Testbed<'_>, figures: &mut ContentFigures) -> anyhow::Result<()> {
    let Testbed { http, urls, .. } = testbed;
    wait_until_quiet(testbed).await?;
    let index = testbed.nodes().map(|node| allocated(&node.data_dir.join("contents"))).max();
    let index = index.filter(|bytes| *bytes > 0).context("cannot find the content index")?;
    figures.record("content index, MiB", mib(index));
    let caches = dataset::each(http, urls, "shoal_text_cache_bytes").await?;
    figures.record("text cache, MiB", mib(caches.into_iter().max().unwrap_or(0)));
    Ok(())
}

/// Waits until every peer has finished a bucket's `objects`. Returns how many were skipped.
pub(in crate::bench) async fn wait_until_indexed(
    http: &Http,
    urls: &[String],
    bucket: &str,
    objects: u32,
) -> anyhow::Result<u32> {
    let mut previous: Vec<api::Indexing> = Vec::new();
    let mut changed = Stopwatch::start();
    let mut reported = Stopwatch::start();
    loop {
        pause(POLL_INTERVAL_MIN.max(POLL_INTERVAL_PER_OBJECT * objects)).await;
        let requests = urls.iter().map(|url| api::indexing(http, url, bucket));
        let peers = try_join_all(requests).await?;
        if peers.iter().all(|peer| peer.is_complete(objects)) {
            return Ok(peers[0].skipped);
        }
        if reported.elapsed() > PROGRESS_INTERVAL {
            let indexed: Vec<u32> = peers.iter().map(|peer| peer.indexed).collect();
            progress(&format!("indexing: {indexed:?} of {objects}"));
            reported = Stopwatch::start();
        }
        if peers != previous {
            changed = Stopwatch::start();
        }
        ensure!(changed.elapsed() < STALL_TIMEOUT, "indexing has stalled: {peers:?}");
        previous = peers;
    }
}

pub(super) async fn wait_until_quiet(testbed: &Testbed<'_>) -> anyhow::Result<()> {
    until_quiet(testbed.net, STALL_TIMEOUT).await
}

/// Returns the bytes that all peers have sent to each other, in every traffic class.
async fn sent_bytes(testbed: &Testbed<'_>) -> anyhow::Result<u64> {
    let mut sent = 0;
    for url in &testbed.urls {
        let metrics = testbed.http.get(&format!("{url}/metrics")).await?;
        for line in metrics.lines().filter(|line| line.starts_with("shoal_net_bytes_sent_total")) {
            sent += line.rsplit(' ').next().unwrap_or_default().parse::<u64>()?;
        }
    }
    Ok(sent)
}

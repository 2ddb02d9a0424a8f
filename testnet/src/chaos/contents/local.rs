//! Five peers share the extraction of documents that one of them receives, while two are killed.
//!
//! Every document must become searchable on every peer, including one that joins afterwards.

use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use futures::stream::{self, TryStreamExt};
use protocol_samples::corpus;
use protocol_samples::documents::DocumentFormat;
use reqwest::Method;

use super::api;
use crate::chaos::context::{Ctx, TestCluster};
use crate::chaos::wait::{Stopwatch, eventually, eventually_within, pause};
use crate::harness::UpOptions;
use crate::http::Http;

const BUCKET: &str = "archive";
const DOCUMENTS: u32 = 5_000;

/// The documents of a batch share a word, so that one full page of hits checks them all.
const BATCH_DOCUMENTS: u32 = 100;

const UPLOAD_CONCURRENCY: usize = 32;

/// The last two of the five peers. The first one receives the uploads.
const KILLED_PEERS: [&str; 2] = ["a3", "a4"];

/// Extractions before the peers are killed, and again before they restart.
const STAGE_EXTRACTIONS: u64 = 500;

/// Jobs that the killed peers ran or coordinated may be repeated.
const EXTRACTIONS_MAX: u64 = DOCUMENTS as u64 * 5 / 4;

const EXTRACTION_TIMEOUT: Duration = Duration::from_secs(600);

/// Faster polling would take CPU time from the peers.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(in crate::chaos) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let http = &ctx.http;
    let mut cluster = ctx.start_cluster(&UpOptions::default()).await?;
    let urls = cluster.urls();
    api::index_bucket(http, Method::PUT, &urls[0], BUCKET).await?;
    let watch = Stopwatch::start();
    let faults = Box::pin(kill_and_restart(http, &mut cluster));
    let ((), forgotten) = tokio::try_join!(upload(http, &urls[0]), faults)?;
    try_join_all(urls.iter().map(|url| wait_until_indexed(http, url))).await?;
    let seconds = watch.elapsed().as_secs();
    try_join_all(urls.iter().map(|url| ensure_all_found(http, url))).await?;

    let mut counters = extractions(http, &urls).await?;
    let shares: Vec<u64> =
        counters.iter().zip(&forgotten).map(|(now, earlier)| now + earlier).collect();
    ctx.note(format!("{DOCUMENTS} documents indexed in {seconds} s; extractions: {shares:?}"));
    ensure!(!shares.contains(&0), "a peer extracted nothing");
    ensure!(shares.iter().sum::<u64>() <= EXTRACTIONS_MAX, "too many extractions were repeated");

    let newcomer = cluster.net().add(None, &[]).await?;
    let url = cluster.url(&newcomer)?;
    wait_until_indexed(http, &url).await.context("the new peer")?;
    ensure_all_found(http, &url).await.context("the new peer")?;
    counters.push(0);
    let after = extractions(http, &cluster.urls()).await?;
    ensure!(after == counters, "the join raised the extractions from {counters:?} to {after:?}");
    Ok(())
}

fn format_of(number: u32) -> DocumentFormat {
    DocumentFormat::ALL[number as usize % DocumentFormat::ALL.len()]
}

fn key(number: u32) -> String {
    format!("{number:04}.{}", format_of(number).extension())
}

fn batch_word(number: u32) -> String {
    format!("batch{}", corpus::word(number / BATCH_DOCUMENTS))
}

fn unique_word(number: u32) -> String {
    format!("only{}", corpus::word(number))
}

async fn upload(http: &Http, url: &str) -> anyhow::Result<()> {
    let store = async |number: u32| {
        let filler = corpus::text(number, 80);
        let text = format!("{filler}\n{} {}", batch_word(number), unique_word(number));
        let file = format_of(number).file(&text);
        let name = format!("{BUCKET}/{}", key(number));
        // An upload may fail while its replicas or the leader are killed.
        eventually(async || api::put(http, url, &name, file.clone()).await).await
    };
    let numbers = stream::iter((0..DOCUMENTS).map(anyhow::Ok));
    numbers.try_for_each_concurrent(UPLOAD_CONCURRENCY, store).await
}

/// Returns, for each peer, the extractions that a restart removed from its counter.
async fn kill_and_restart(http: &Http, cluster: &mut TestCluster) -> anyhow::Result<Vec<u64>> {
    let urls = cluster.urls();
    let survivors = urls.len() - KILLED_PEERS.len();
    wait_for_extractions(http, &urls, STAGE_EXTRACTIONS).await?;
    let mut counters = extractions(http, &urls).await?;
    cluster.net().kill_all(&KILLED_PEERS)?;
    let wanted = counters[..survivors].iter().sum::<u64>() + STAGE_EXTRACTIONS;
    wait_for_extractions(http, &urls[..survivors], wanted)
        .await
        .context("with two peers killed")?;
    cluster.net().restart_all(&KILLED_PEERS).await?;
    counters[..survivors].fill(0);
    Ok(counters)
}

async fn extractions(http: &Http, urls: &[String]) -> anyhow::Result<Vec<u64>> {
    try_join_all(urls.iter().map(|url| http.metric(url, api::EXTRACTIONS))).await
}

async fn wait_for_extractions(http: &Http, urls: &[String], wanted: u64) -> anyhow::Result<()> {
    eventually_within(EXTRACTION_TIMEOUT, async || {
        pause(POLL_INTERVAL).await;
        let counters = extractions(http, urls).await?;
        ensure!(counters.iter().sum::<u64>() >= wanted, "{counters:?} of {wanted} extractions");
        Ok(())
    })
    .await
}

async fn wait_until_indexed(http: &Http, url: &str) -> anyhow::Result<()> {
    eventually_within(EXTRACTION_TIMEOUT, async || {
        pause(POLL_INTERVAL).await;
        let status = api::indexing(http, url, BUCKET).await?;
        ensure!(status.is_complete(DOCUMENTS), "{url} reports {status:?}");
        Ok(())
    })
    .await
}

/// Checks that a peer finds every document, with a snippet of that document's own text.
async fn ensure_all_found(http: &Http, url: &str) -> anyhow::Result<()> {
    let limit = BATCH_DOCUMENTS.to_string();
    for first in (0..DOCUMENTS).step_by(BATCH_DOCUMENTS as usize) {
        let query = batch_word(first);
        let found = api::search(http, url, &query, &[("limit", limit.as_str())]).await?;
        for number in first..first + BATCH_DOCUMENTS {
            let key = key(number);
            let hit = found.hits.iter().find(|hit| hit.key == key);
            let hit = hit.with_context(|| format!("{url} does not find {key}"))?;
            let word = unique_word(number);
            let has_word = hit.snippet.as_ref().is_some_and(|snippet| snippet.text.contains(&word));
            ensure!(has_word, "the snippet from {url} lacks {word}: {hit:?}");
        }
        ensure!(found.total == BATCH_DOCUMENTS, "{url} has {} hits for {query}", found.total);
    }
    Ok(())
}

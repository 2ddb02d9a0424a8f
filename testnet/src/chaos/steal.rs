//! The gateway sends a large upload about once, and replicas steal the jobs that forward it to each
//! other.
//!
//! Also checks that the queue drains when a thief or the gateway is killed.

use std::pin::pin;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use futures::StreamExt as _;
use protocol_api::Stored;

use super::context::{Ctx, TestCluster};
use super::dataset::{HELD_BLOCKS, read_everywhere, wait_for_sum};
use super::outcome::queue;
use super::wait::{TIMEOUT, eventually_within, pause, until};
use crate::content::Content;
use crate::harness::UpOptions;
use crate::http::HttpError;

const SIZE: u64 = 160 << 20;
/// Leaves of 1 MiB, plus the root.
const BLOCKS: u64 = (SIZE >> 20) + 1;
const REPLICAS: u64 = 3;

/// Limit on the gateway's traffic, relative to the object size. It sends each block once, except
/// that the first 8 MiB go to every replica.
const SENT_MAX_PERCENT: u64 = 120;

/// Delay before each piece of the first upload. All peers share one disk here, and the gateway
/// sends directly to replicas that fall behind.
const PACE: Duration = Duration::from_millis(15);

/// Attempts to catch an upload in the state that a fault needs.
const UPLOADS_MAX: u32 = 20;

/// Longer than the lease on a dead thief's jobs.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::default()).await?;
    sent_once(ctx, &cluster).await.context("an upload without faults")?;
    thief_killed(ctx, &mut cluster).await.context("a thief is killed")?;
    gateway_killed(ctx, &mut cluster).await.context("the gateway is killed")
}

async fn sent_once(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<()> {
    let url = cluster.url("a0")?;
    let before = sent(ctx, &url).await?;
    let content = Content { seed: 71, size: SIZE };
    let pieces = content.stream().then(|piece| async move {
        pause(PACE).await;
        piece
    });
    let body = reqwest::Body::wrap_stream(pieces);
    let cid = ctx.http.upload_as(&url, SIZE, body).await?.cid;
    let wanted = REPLICAS * BLOCKS;
    wait_for_sum(&ctx.http, &cluster.urls(), HELD_BLOCKS, wanted..=wanted, TIMEOUT).await?;
    let percent = (sent(ctx, &url).await? - before) * 100 / SIZE;
    ensure!(
        (40..=SENT_MAX_PERCENT).contains(&percent),
        "the gateway sent {percent} % of the object"
    );
    ctx.http.check(&cluster.url("a3")?, &cid, content).await?;

    // Both sides report the stolen jobs. Filter by peer, because thieves also steal repair jobs
    // from each other.
    let gateway = &cluster.node("a0")?.peer_id;
    let given = queue(&ctx.http, &url).await?.given;
    let took: u64 = given.iter().map(|moved| moved.jobs).sum();
    ensure!(took >= BLOCKS / 2, "{took} jobs were stolen for {BLOCKS} blocks");
    for name in ["a1", "a2", "a3", "a4"] {
        let thief = cluster.node(name)?;
        let got = queue(&ctx.http, &thief.http).await?.got;
        let [given, got] = [(&given, &thief.peer_id), (&got, gateway)].map(|(moved, with)| {
            moved.iter().filter(|moved| moved.peer == *with).map(|moved| moved.jobs).sum::<u64>()
        });
        ensure!(given == got, "{given} jobs were given to {name}, which took {got}");
    }
    ctx.note(format!(
        "the gateway sent {percent} % of an object that has {REPLICAS} replicas; {took} jobs were stolen from it"
    ));
    Ok(())
}

/// Repeats uploads until `is_due` succeeds during one, then calls `act` and returns that upload's
/// result. An upload may create no jobs if all replicas are slow.
async fn act_during_upload(
    ctx: &Ctx,
    url: &str,
    first_seed: u32,
    is_due: impl AsyncFn() -> anyhow::Result<()>,
    act: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<(Content, Result<Stored, HttpError>)> {
    let mut ended_before = anyhow!("nothing was uploaded");
    for seed in first_seed..first_seed + UPLOADS_MAX {
        let content = Content { seed, size: SIZE };
        let mut upload = pin!(ctx.http.upload(url, content));
        let due = until(TIMEOUT, async || is_due().await);
        tokio::select! {
            biased; // prefer the fault if the upload finishes at the same time
            due = due => {
                due?;
                act()?;
                return Ok((content, upload.await));
            }
            uploaded = &mut upload => {
                uploaded?;
                ended_before = match is_due().await {
                    Ok(()) => anyhow!("an upload ended too soon"),
                    Err(error) => error,
                };
            }
        }
    }
    Err(ended_before.context(format!("{UPLOADS_MAX} uploads ended before")))
}

async fn thief_killed(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<()> {
    let (url, victim) = (cluster.url("a0")?, "a2");
    let of_victim = cluster.url(victim)?;
    let stolen = ctx.http.metric(&of_victim, "shoal_work_stolen_total").await?;
    let is_due = async || {
        let now = ctx.http.metric(&of_victim, "shoal_work_stolen_total").await?;
        ensure!(now > stolen, "{victim} has stolen no job yet");
        Ok(())
    };
    let kill = || cluster.net().kill(victim);
    let (content, uploaded) = act_during_upload(ctx, &url, 100, is_due, kill).await?;
    let cid = uploaded?.cid;
    read_everywhere(ctx, cluster, &[(cid, content)]).await?;
    empty(ctx, &url).await?;
    cluster.net().restart(victim).await?;
    Ok(())
}

async fn gateway_killed(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<()> {
    let url = cluster.url("a0")?;
    let begun = ctx.http.metric(&url, "shoal_work_enqueued_total").await?;
    let is_due = async || {
        let now = ctx.http.metric(&url, "shoal_work_enqueued_total").await?;
        ensure!(now > begun + 4, "no job of the upload yet");
        Ok(())
    };
    let kill = || cluster.net().kill("a0");
    let (_, uploaded) = act_during_upload(ctx, &url, 200, is_due, kill).await?;
    ensure!(uploaded.is_err(), "an upload was acknowledged by a peer that was killed during it");
    cluster.net().restart("a0").await?;
    let url = cluster.url("a0")?;
    empty(ctx, &url).await?;
    let content = Content { seed: 74, size: SIZE };
    let cid = ctx.http.upload(&url, content).await.context("after it came back")?.cid;
    ctx.http.check(&cluster.url("a4")?, &cid, content).await?;
    Ok(())
}

/// Waits until a peer's queue is empty and has no permanently failed job.
async fn empty(ctx: &Ctx, url: &str) -> anyhow::Result<()> {
    eventually_within(QUEUE_TIMEOUT, async || {
        let queue = queue(&ctx.http, url).await?;
        ensure!(queue.dead == 0, "failed permanently: {:?}", queue.dead_letters);
        ensure!(queue.by_kind.values().all(|count| *count == 0), "{queue:?}");
        Ok(())
    })
    .await
}

/// Returns the bytes of bulk traffic (blocks and block requests) that a peer has sent.
async fn sent(ctx: &Ctx, url: &str) -> anyhow::Result<u64> {
    ctx.http.metric(url, "shoal_net_bytes_sent_total{class=\"bulk\"}").await
}

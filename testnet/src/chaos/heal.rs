//! Permanently lost replicas are restored automatically, and a brief outage moves no data.

use std::time::Duration;

use anyhow::{Context, ensure};
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_api::RepairStatus;

use super::context::{Ctx, TestCluster};
use super::scale::scaled;
use super::views::running_names;
use super::wait::{TIMEOUT, until};
use crate::content::Content;
use crate::harness::UpOptions;

/// The offline timeout, which is also the delay before a difference is repaired. With a shorter
/// one, healthy peers appear dead when other scenarios load the CPUs.
const OFFLINE_TIMEOUT: &str = "6s";

/// Repair waits for twice [`OFFLINE_TIMEOUT`] and then copies tens of megabytes. Rounds that are interrupted
/// by a peer appearing dead are retried up to a minute later.
pub(super) const REPAIR_TIMEOUT: Duration = Duration::from_secs(300);

/// Objects in a quick run and in a full run.
const OBJECTS: (u32, u32) = (240, 1600);

/// Covers blocks in the index, blocks in segments, and multi-block objects.
const SIZES: [u64; 8] = [700, 5_000, 20_000, 70_000, 200_000, 900, 40_000, 1_300_000];

const CHUNK_BYTES: u64 = 1 << 20;

const REPLICAS: u64 = 3;

const CONCURRENCY: usize = 8;

/// A root CID and its content.
type StoredObject = (String, Content);

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    permanent_loss(ctx).await.context("permanently lost peers")?;
    brief_outage(ctx).await.context("a brief outage")
}

/// Loses two of five peers in turn. The second returns with an empty disk.
async fn permanent_loss(ctx: &Ctx) -> anyhow::Result<()> {
    let flags = ["--away", OFFLINE_TIMEOUT].map(ToOwned::to_owned).to_vec();
    let mut cluster = ctx.start_cluster(&UpOptions { flags, ..UpOptions::default() }).await?;
    let objects = store(ctx, &cluster, scaled(OBJECTS.0, OBJECTS.1)).await?;
    let wanted = REPLICAS * objects.iter().map(|(_, content)| blocks_of(content.size)).sum::<u64>();
    healed(ctx, &mut cluster, wanted).await.context("stored")?;

    let lost = ctx.http.metric(&cluster.url("a4")?, "shoal_store_blocks").await?;
    cluster.net().kill("a4")?;
    let before = repaired(ctx, &mut cluster).await?;
    let took = healed(ctx, &mut cluster, wanted).await.context("without a4")?;
    let copied = repaired(ctx, &mut cluster).await? - before;
    ensure!(copied <= lost + lost / 10, "{copied} blocks were copied for {lost} that were lost");
    ctx.note(format!(
        "{lost} replicas lost with one of five peers; {copied} restored in {:.1} s ({OFFLINE_TIMEOUT} offline timeout, {OFFLINE_TIMEOUT} to settle)",
        took.as_secs_f64()
    ));

    cluster.net().kill("a3")?;
    for name in running_names(cluster.net()) {
        read(ctx, &cluster.url(&name)?, &objects)
            .await
            .with_context(|| format!("through {name}"))?;
    }
    healed(ctx, &mut cluster, wanted).await.context("without a4 and a3")?;
    ctx.note("all objects are readable through the three remaining peers after a second loss");

    cluster.net().wipe("a3")?;
    cluster.net().restart("a3").await?;
    let url = cluster.url("a3")?;
    let mut held = 0;
    let took = until(REPAIR_TIMEOUT, async || {
        ensure_healed(ctx, &mut cluster, wanted).await?;
        held = ctx.http.metric(&url, "shoal_store_blocks").await?;
        // With four peers, each should hold about three quarters of the blocks.
        ensure!(held >= wanted / REPLICAS / 2, "the peer holds {held} blocks");
        Ok(())
    });
    let took = took.await.context("a3, emptied")?;
    read(ctx, &url, &objects).await.context("through a3, emptied")?;
    ctx.note(format!("a wiped peer holds {held} blocks after {:.1} s", took.as_secs_f64()));
    Ok(())
}

/// A peer that restarts within the default offline timeout causes no copying.
async fn brief_outage(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::default()).await?;
    let objects = store(ctx, &cluster, OBJECTS.0 / 4).await?;
    let wanted = REPLICAS * objects.iter().map(|(_, content)| blocks_of(content.size)).sum::<u64>();
    let name = "a2";
    healed(ctx, &mut cluster, wanted).await.context("stored")?;
    let before = total(ctx, &mut cluster).await?;
    let rounds = round_counts(ctx, &cluster, name).await?;
    cluster.net().kill(name)?;
    // Writes made just after the cluster formed may already have needed repair.
    let copied_before = repaired(ctx, &mut cluster).await?;
    cluster.net().restart(name).await?;
    until(TIMEOUT, async || {
        // Wait until every other peer has run an anti-entropy round since the restart.
        let now = round_counts(ctx, &cluster, name).await?;
        let has_rest = now.iter().zip(&rounds).all(|(now, before)| now > before);
        ensure!(has_rest, "rounds: {now:?} after {rounds:?}");
        Ok(())
    })
    .await?;
    healed(ctx, &mut cluster, wanted).await.context("after it came back")?;
    let after = total(ctx, &mut cluster).await?;
    let copied = repaired(ctx, &mut cluster).await? - copied_before;
    // `before` can include a surplus replica from those early writes, which is dropped at any time.
    let is_unmoved = copied == 0 && (wanted..=before).contains(&after);
    ensure!(is_unmoved, "{copied} copied, {after} copies after {before}, {wanted} required");
    ctx.note("a brief outage caused no copying");
    Ok(())
}

async fn store(ctx: &Ctx, cluster: &TestCluster, count: u32) -> anyhow::Result<Vec<StoredObject>> {
    let urls = cluster.urls();
    let uploads = (0..count).zip(urls.iter().cycle()).zip(SIZES.iter().cycle());
    stream::iter(uploads)
        .map(async |((seed, url), size)| {
            let content = Content { seed, size: *size };
            let stored = ctx.http.upload(url, content).await;
            anyhow::Ok((stored.with_context(|| format!("object {seed}"))?.cid, content))
        })
        .buffer_unordered(CONCURRENCY)
        .try_collect()
        .await
}

/// Verifies all objects through one peer.
async fn read(ctx: &Ctx, url: &str, objects: &[StoredObject]) -> anyhow::Result<()> {
    stream::iter(objects)
        .map(async |(cid, content)| {
            ctx.http.check(url, cid, *content).await.with_context(|| format!("object {cid}"))
        })
        .buffer_unordered(CONCURRENCY)
        .try_collect()
        .await
}

/// Returns a file's block count: its chunks, plus a root if there are several.
fn blocks_of(size: u64) -> u64 {
    match size.div_ceil(CHUNK_BYTES) {
        0 | 1 => 1,
        chunks => chunks + 1,
    }
}

/// Waits until the running peers hold `wanted` replicas and report none missing.
async fn healed(ctx: &Ctx, cluster: &mut TestCluster, wanted: u64) -> anyhow::Result<Duration> {
    until(REPAIR_TIMEOUT, async || ensure_healed(ctx, cluster, wanted).await).await
}

async fn ensure_healed(ctx: &Ctx, cluster: &mut TestCluster, wanted: u64) -> anyhow::Result<()> {
    let held = total(ctx, cluster).await?;
    ensure!(held >= wanted, "{held} copies instead of {wanted}");
    for name in running_names(cluster.net()) {
        let status =
            ctx.http.get(&format!("{}/api/v1/repair?own=true", cluster.url(&name)?)).await?;
        let status: RepairStatus = serde_json::from_str(&status)?;
        let is_done = status.blocks_missing_copies == 0 && !status.is_more;
        ensure!(is_done, "{name} reports {status:?}");
    }
    Ok(())
}

/// Returns the total block count of the running peers.
async fn total(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<u64> {
    sum(ctx, cluster, "shoal_store_blocks").await
}

/// Returns the number of blocks that the running peers have copied for repair.
async fn repaired(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<u64> {
    sum(ctx, cluster, "shoal_repair_blocks_total").await
}

async fn sum(ctx: &Ctx, cluster: &mut TestCluster, metric: &str) -> anyhow::Result<u64> {
    let mut sum = 0;
    for name in running_names(cluster.net()) {
        sum += ctx.http.metric(&cluster.url(&name)?, metric).await?;
    }
    Ok(sum)
}

/// Returns the anti-entropy round count of every peer except `without`.
async fn round_counts(ctx: &Ctx, cluster: &TestCluster, without: &str) -> anyhow::Result<Vec<u64>> {
    let mut rounds = Vec::new();
    for name in cluster.names().iter().filter(|name| *name != without) {
        rounds.push(ctx.http.metric(&cluster.url(name)?, "shoal_repair_rounds_total").await?);
    }
    Ok(rounds)
}

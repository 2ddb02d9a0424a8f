//! Permanently lost replicas are restored automatically, and a brief outage moves no data.

use std::time::Duration;

use anyhow::{Context, ensure};
use protocol_api::RepairStatus;

use super::context::{Ctx, TestCluster};
use super::dataset::{self, read_everywhere};
use super::scale::scaled;
use super::views::running_names;
use super::wait::{eventually, until};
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

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    permanent_loss(ctx).await.context("permanently lost peers")?;
    brief_outage(ctx).await.context("a brief outage")
}

/// Loses two of five peers in turn. The second returns with an empty disk.
async fn permanent_loss(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster =
        ctx.start_cluster(&UpOptions::default().flags(&["--away", OFFLINE_TIMEOUT])).await?;
    let seeds = 0..scaled(OBJECTS.0, OBJECTS.1);
    let objects = dataset::store(&ctx.http, &cluster.urls(), seeds, &SIZES, CONCURRENCY).await?;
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
    read_everywhere(ctx, &cluster, &objects).await?;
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
    dataset::read(&ctx.http, &[&url], &objects).await.context("through a3, emptied")?;
    ctx.note(format!("a wiped peer holds {held} blocks after {:.1} s", took.as_secs_f64()));
    Ok(())
}

/// A peer that restarts within the default offline timeout causes no copying.
async fn brief_outage(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::default()).await?;
    let objects =
        dataset::store(&ctx.http, &cluster.urls(), 0..OBJECTS.0 / 4, &SIZES, CONCURRENCY).await?;
    let wanted = REPLICAS * objects.iter().map(|(_, content)| blocks_of(content.size)).sum::<u64>();
    let name = "a2";
    healed(ctx, &mut cluster, wanted).await.context("stored")?;
    let before = total(ctx, &mut cluster).await?;
    let rounds = round_counts(ctx, &cluster, name).await?;
    cluster.net().kill(name)?;
    // Writes made just after the cluster formed may already have needed repair.
    let copied_before = repaired(ctx, &mut cluster).await?;
    cluster.net().restart(name).await?;
    eventually(async || {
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
        let status: RepairStatus =
            ctx.http.resource(&cluster.url(&name)?, "repair?own=true").await?;
        let is_done = status.blocks_missing_copies == 0 && !status.is_more;
        ensure!(is_done, "{name} reports {status:?}");
    }
    Ok(())
}

/// Returns the total block count of the running peers.
async fn total(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<u64> {
    dataset::sum(&ctx.http, &cluster.running_urls(), "shoal_store_blocks").await
}

/// Returns the number of blocks that the running peers have copied for repair.
async fn repaired(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<u64> {
    dataset::sum(&ctx.http, &cluster.running_urls(), "shoal_repair_blocks_total").await
}

/// Returns the anti-entropy round count of every peer except `without`.
async fn round_counts(ctx: &Ctx, cluster: &TestCluster, without: &str) -> anyhow::Result<Vec<u64>> {
    let mut rounds = Vec::new();
    for name in cluster.names().iter().filter(|name| *name != without) {
        rounds.push(ctx.http.metric(&cluster.url(name)?, "shoal_repair_rounds_total").await?);
    }
    Ok(rounds)
}

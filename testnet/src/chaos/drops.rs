//! Surplus replicas are deleted after peers join, and no block is lost if a holder dies meanwhile.

use std::time::Duration;

use anyhow::{Context, ensure};

use super::context::{Ctx, TestCluster};
use super::dataset::{self, HELD_BLOCKS, read_everywhere};
use super::wait::until;
use crate::harness::UpOptions;

/// The offline timeout, which is also the minimum delay before a surplus replica is deleted.
const OFFLINE_TIMEOUT: &str = "3s";

/// Rebalancing waits for differences to persist, and backs off between attempts.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(240);

/// Each object is one block.
const OBJECTS: u32 = 400;

/// Covers both blocks stored in the index and blocks stored in segments.
const SIZES: [u64; 4] = [700, 20_000, 70_000, 200_000];

const REPLICAS: u64 = 3;

const CONCURRENCY: usize = 8;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let flags = ["--away", OFFLINE_TIMEOUT].map(ToOwned::to_owned).to_vec();
    let options = UpOptions { flags: flags.clone(), ..UpOptions::peers(3) };
    let mut cluster = ctx.start_cluster(&options).await?;
    let objects =
        dataset::store(&ctx.http, &cluster.urls(), 0..OBJECTS, &SIZES, CONCURRENCY).await?;
    let wanted = REPLICAS * objects.len() as u64;
    settled(ctx, &mut cluster, (wanted, objects.len() as u64)).await.context("stored")?;

    // Growing from three peers to five reassigns two fifths of each peer's blocks.
    for _ in 0..2 {
        cluster.net().add(None, &flags).await?;
    }
    let most = objects.len() as u64 - 1;
    let took = settled(ctx, &mut cluster, (wanted, most)).await.context("after two joined")?;
    let dropped =
        dataset::sum(&ctx.http, &cluster.running_urls(), "shoal_repair_dropped_blocks_total")
            .await?;
    read_everywhere(ctx, &cluster, &objects).await.context("after two joined")?;
    ctx.note(format!(
        "{dropped} surplus replicas deleted within {:.1} s after two peers joined three: {wanted} remain for {} blocks",
        took.as_secs_f64(),
        objects.len()
    ));

    // Add a sixth peer, and kill an old holder while blocks are moving.
    let (name, held_before) = ("a1", dataset::copies(&ctx.http, &cluster.running_urls()).await?);
    cluster.net().add(None, &flags).await?;
    until(REBALANCE_TIMEOUT, async || {
        let now = dataset::copies(&ctx.http, &cluster.running_urls()).await?;
        ensure!(now != held_before, "no blocks are moving");
        Ok(())
    })
    .await?;
    cluster.net().kill(name)?;
    read_everywhere(ctx, &cluster, &objects)
        .await
        .context("while blocks moved and a holder was killed")?;
    cluster.net().restart(name).await?;
    settled(ctx, &mut cluster, (wanted, most)).await.context("after it came back")?;
    read_everywhere(ctx, &cluster, &objects).await.context("after it came back")?;
    ctx.note(
        "a holder was killed while blocks moved: nothing was lost, and no surplus replica remains",
    );
    Ok(())
}

/// Waits until there are exactly `wanted` replicas and each peer holds between 1 and `most`.
async fn settled(
    ctx: &Ctx,
    cluster: &mut TestCluster,
    (wanted, most): (u64, u64),
) -> anyhow::Result<Duration> {
    until(REBALANCE_TIMEOUT, async || {
        let held = dataset::each(&ctx.http, &cluster.running_urls(), HELD_BLOCKS).await?;
        let total: u64 = held.iter().sum();
        ensure!(total == wanted, "{total} copies instead of {wanted}: {held:?}");
        ensure!(held.iter().all(|held| (1..=most).contains(held)), "unbalanced: {held:?}");
        Ok(())
    })
    .await
}

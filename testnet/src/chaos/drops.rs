//! Surplus replicas are deleted after peers join, and no block is lost if a holder dies meanwhile.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::stream::{self, StreamExt, TryStreamExt};

use super::context::{Ctx, TestCluster};
use super::views::running_names;
use super::wait::until;
use crate::content::Content;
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

/// A root CID and its content.
type StoredObject = (String, Content);

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let flags = ["--away", OFFLINE_TIMEOUT].map(ToOwned::to_owned).to_vec();
    let options = UpOptions { nodes: vec![3], flags: flags.clone(), ..UpOptions::default() };
    let mut cluster = ctx.start_cluster(&options).await?;
    let objects = store(ctx, &cluster).await?;
    let wanted = REPLICAS * objects.len() as u64;
    settled(ctx, &mut cluster, (wanted, objects.len() as u64)).await.context("stored")?;

    // Growing from three peers to five reassigns two fifths of each peer's blocks.
    for _ in 0..2 {
        cluster.net().add(None, &flags).await?;
    }
    let most = objects.len() as u64 - 1;
    let took = settled(ctx, &mut cluster, (wanted, most)).await.context("after two joined")?;
    let dropped = each(ctx, &mut cluster, "shoal_repair_dropped_blocks_total").await?;
    let dropped: u64 = dropped.values().sum();
    read(ctx, &mut cluster, &objects).await.context("after two joined")?;
    ctx.note(format!(
        "{dropped} surplus replicas deleted within {:.1} s after two peers joined three: {wanted} remain for {} blocks",
        took.as_secs_f64(),
        objects.len()
    ));

    // Add a sixth peer, and kill an old holder while blocks are moving.
    let (name, held_before) = ("a1", total(ctx, &mut cluster).await?);
    cluster.net().add(None, &flags).await?;
    until(REBALANCE_TIMEOUT, async || {
        let now = total(ctx, &mut cluster).await?;
        ensure!(now != held_before, "no blocks are moving");
        Ok(())
    })
    .await?;
    cluster.net().kill(name)?;
    read(ctx, &mut cluster, &objects)
        .await
        .context("while blocks moved and a holder was killed")?;
    cluster.net().restart(name).await?;
    settled(ctx, &mut cluster, (wanted, most)).await.context("after it came back")?;
    read(ctx, &mut cluster, &objects).await.context("after it came back")?;
    ctx.note(
        "a holder was killed while blocks moved: nothing was lost, and no surplus replica remains",
    );
    Ok(())
}

async fn store(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<Vec<StoredObject>> {
    let urls = cluster.urls();
    let uploads = (0..OBJECTS).zip(urls.iter().cycle()).zip(SIZES.iter().cycle());
    stream::iter(uploads)
        .map(async |((seed, url), size)| {
            let content = Content { seed, size: *size };
            anyhow::Ok((ctx.http.upload(url, content).await?.cid, content))
        })
        .buffer_unordered(CONCURRENCY)
        .try_collect()
        .await
}

/// Verifies all objects through every running peer.
async fn read(
    ctx: &Ctx,
    cluster: &mut TestCluster,
    objects: &[StoredObject],
) -> anyhow::Result<()> {
    for name in running_names(cluster.net()) {
        let url = cluster.url(&name)?;
        let checked: anyhow::Result<()> = stream::iter(objects)
            .map(async |(cid, content)| Ok(ctx.http.check(&url, cid, *content).await?))
            .buffer_unordered(CONCURRENCY)
            .try_collect()
            .await;
        checked.with_context(|| format!("through {name}"))?;
    }
    Ok(())
}

/// Waits until there are exactly `wanted` replicas and each peer holds between 1 and `most`.
async fn settled(
    ctx: &Ctx,
    cluster: &mut TestCluster,
    (wanted, most): (u64, u64),
) -> anyhow::Result<Duration> {
    until(REBALANCE_TIMEOUT, async || {
        let held = held(ctx, cluster).await?;
        let total: u64 = held.values().sum();
        ensure!(total == wanted, "{total} copies instead of {wanted}: {held:?}");
        ensure!(held.values().all(|held| (1..=most).contains(held)), "unbalanced: {held:?}");
        Ok(())
    })
    .await
}

async fn total(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<u64> {
    Ok(held(ctx, cluster).await?.values().sum())
}

/// Returns the block count of each running peer.
async fn held(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<BTreeMap<String, u64>> {
    each(ctx, cluster, "shoal_store_blocks").await
}

async fn each(
    ctx: &Ctx,
    cluster: &mut TestCluster,
    metric: &str,
) -> anyhow::Result<BTreeMap<String, u64>> {
    let mut found = BTreeMap::new();
    for name in running_names(cluster.net()) {
        let value = ctx.http.metric(&cluster.url(&name)?, metric).await?;
        found.insert(name, value);
    }
    Ok(found)
}

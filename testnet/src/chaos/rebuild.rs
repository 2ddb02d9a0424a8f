//! A peer rebuilds its corrupt block index, frees deleted data and can be drained.

use std::fs;

use anyhow::{Context, ensure};
use reqwest::Method;

use super::catalogs::put;
use super::context::{Ctx, TestCluster};
use super::dataset::{HELD_BLOCKS, wait_for_sum};
use super::fsck::all_replicated;
use super::heal::REPAIR_TIMEOUT;
use super::members::drain;
use super::outcome::call;
use super::requests::create_with_short_trash;
use super::wait::{eventually_within, until};
use crate::content::Content;
use crate::harness::UpOptions;

/// The founder knows no other peer from a ticket, so it must find them in the metadata.
const VICTIM: &str = "a0";

const LEAVES: u64 = 32;

/// Objects of one small block each.
const SMALL: u32 = 30;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    for replicas in [1, 2] {
        rebuild(ctx, replicas).await.with_context(|| format!("{replicas} replicas"))?;
    }
    Ok(())
}

async fn rebuild(ctx: &Ctx, replicas: u8) -> anyhow::Result<()> {
    let options = UpOptions::peers(3).replicas(replicas).flags(&["--grace", "1s"]);
    let mut cluster = ctx.start_cluster(&options).await?;
    let url = cluster.url("a1")?;
    create_with_short_trash(&ctx.http, &url, "box").await?;
    let [shared, garbage] = [1, 2].map(|seed| Content { seed, size: LEAVES << 20 });
    // The segments name only the first owner of a block, which is deleted below.
    put(ctx, &url, "box/first", shared, "").await?;
    put(ctx, &url, "box/garbage", garbage, "").await?;
    let mut objects = Vec::new();
    for content in (0..SMALL).map(|seed| Content { seed, size: 2000 }).chain([shared]) {
        let name = format!("box/{}", objects.len());
        objects.push((put(ctx, &url, &name, content, "").await?.to_string(), content));
    }
    until(REPAIR_TIMEOUT, async || all_replicated(&cluster, &url).await).await?;

    cluster.net().stop(VICTIM)?;
    let index = cluster.node(VICTIM)?.data_dir.join("index");
    fs::write(index.join(fs::read_to_string(index.join("CURRENT"))?.trim()), [0x55; 4096])?;
    for key in ["first", "garbage"] {
        delete(ctx, &url, key).await?;
    }
    cluster.net().forget_bootstrap(VICTIM)?;
    cluster.net().move_peer_port(VICTIM)?;
    cluster.net().restart(VICTIM).await?;
    let log = fs::read_to_string(&cluster.node(VICTIM)?.log)?;
    ensure!(log.contains("the block index is corrupt; rebuilding it"), "no rebuild was logged");

    let live = (LEAVES + 1 + u64::from(SMALL)) * u64::from(replicas);
    wait_for_blocks(ctx, &cluster, &["a0", "a1", "a2"], live).await?;
    all_replicated(&cluster, &url).await?;

    drain(ctx, &mut cluster, VICTIM).await?;
    cluster.net().stop(VICTIM)?;
    for (number, (cid, content)) in objects.iter().enumerate() {
        until(REPAIR_TIMEOUT, async || Ok(ctx.http.check(&url, cid, *content).await?)).await?;
        delete(ctx, &url, &number.to_string()).await?;
    }
    wait_for_blocks(ctx, &cluster, &["a1", "a2"], 0).await
}

async fn delete(ctx: &Ctx, url: &str, key: &str) -> anyhow::Result<()> {
    let object = format!("{url}/api/v1/objects/box/{key}");
    eventually_within(REPAIR_TIMEOUT, async || {
        let status = call(ctx.http.request(Method::DELETE, &object)).await;
        status.done().map(drop)
    })
    .await
}

async fn wait_for_blocks(
    ctx: &Ctx,
    cluster: &TestCluster,
    names: &[&str],
    expected: u64,
) -> anyhow::Result<()> {
    let urls = names.iter().map(|name| cluster.url(name)).collect::<Result<Vec<_>, _>>()?;
    wait_for_sum(&ctx.http, &urls, HELD_BLOCKS, expected..=expected, REPAIR_TIMEOUT).await
}

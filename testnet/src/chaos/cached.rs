//! Repeated reads hit the block cache, which stays within its limit and survives a large download.

use anyhow::{Context, ensure};

use super::context::Ctx;
use super::dataset::{HELD_BLOCKS, wait_for_sum};
use super::wait::TIMEOUT;
use crate::content::Content;
use crate::harness::UpOptions;

/// Cache size per peer.
const CACHE: &str = "8MiB";
const CACHE_BYTES: u64 = 8 << 20;

/// Fits in the cache: five leaves and a root.
const OBJECT: Content = Content { seed: 51, size: 5 << 20 };
const OBJECT_BLOCKS: u64 = 6;

/// Eight times the size of the cache.
const LARGE: Content = Content { seed: 52, size: 64 << 20 };
const LARGE_BLOCKS: u64 = 65;

/// A peer's read counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ReadCounters {
    requests: u64,
    read_bytes: u64,
    hits: u64,
    misses: u64,
}

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let cluster = ctx.start_cluster(&UpOptions::peers(3).flags(&["--cache", CACHE])).await?;
    let (gateway, url) = (cluster.url("a0")?, cluster.url("a1")?);
    let cid = ctx.http.upload(&gateway, OBJECT).await?.cid;
    let large = ctx.http.upload(&gateway, LARGE).await?.cid;
    // Wait for the replicas that finish after the acknowledgement. A read by CID needs the root to
    // be stored.
    let wanted = OBJECT_BLOCKS + LARGE_BLOCKS;
    wait_for_sum(&ctx.http, &[&url], HELD_BLOCKS, wanted..=wanted, TIMEOUT).await?;
    for url in [&gateway, &url] {
        let held = ctx.http.metric(url, "shoal_cache_held_bytes").await?;
        ensure!(held == 0, "uploads left {held} bytes in the cache");
    }

    ctx.http.check(&url, &cid, OBJECT).await.context("the first time")?;
    let first = read_counters(ctx, &url).await?;
    ensure!(first.requests >= OBJECT_BLOCKS, "{first:?}");
    ctx.http.check(&url, &cid, OBJECT).await.context("the second time")?;
    let second = read_counters(ctx, &url).await?;
    let from_memory = ReadCounters { hits: first.hits + OBJECT_BLOCKS, ..first };
    ensure!(second == from_memory, "the second download took {second:?} after {first:?}");

    ctx.http.check(&url, &large, LARGE).await.context("a large object")?;
    let before = read_counters(ctx, &url).await?;
    ctx.http.check(&url, &cid, OBJECT).await.context("after a large object")?;
    let after = read_counters(ctx, &url).await?;
    let left = after.hits - before.hits;
    ensure!(left > OBJECT_BLOCKS / 2, "{left} of {OBJECT_BLOCKS} blocks were left");
    ctx.note(format!("{left} of {OBJECT_BLOCKS} blocks stayed cached after a 64 MiB download"));
    Ok(())
}

/// Reads a peer's counters, and checks that its cache is within the limit.
async fn read_counters(ctx: &Ctx, url: &str) -> anyhow::Result<ReadCounters> {
    let metric = async |name: &str| ctx.http.metric(url, &format!("shoal_{name}")).await;
    let held = metric("cache_held_bytes").await?;
    ensure!((1..=CACHE_BYTES).contains(&held), "{held} bytes are held");
    ensure!(metric("cache_capacity_bytes").await? == CACHE_BYTES, "{CACHE} are not {CACHE_BYTES}");
    Ok(ReadCounters {
        requests: metric("download_block_requests_total").await?,
        read_bytes: metric("store_read_bytes_total").await?,
        hits: metric("cache_hits_total").await?,
        misses: metric("cache_misses_total").await?,
    })
}

//! Deleting objects frees space on every peer without further writes, and `shoal gc` starts a
//! sweep.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use reqwest::Method;

use super::context::{Ctx, TestCluster};
use super::fsck::all_replicated;
use super::outcome::send;
use super::requests::{create_with_short_trash, get, object_url, put};
use super::scale::scaled;
use super::wait::{TIMEOUT, eventually, until};
use crate::content::Content;
use crate::harness::UpOptions;

const GRACE: &str = "1s";

/// Large objects per round. Their size is not aligned to segments.
const LARGE: [u32; 2] = [10, 40];
const LARGE_BYTES: u64 = (9 << 20) + 12_345;

/// Small objects per round, which are stored in the index.
const SMALL: [u32; 2] = [600, 5_000];
const SMALL_BYTES: u64 = 60_000;

const CONCURRENCY: usize = 16;

/// At most 1/20 of the used space may remain after deletion.
const REMAINDER_DIVISOR: u64 = 20;

/// Covers the grace period, a few GC rounds and an idle moment for compaction.
const RECLAIM_TIMEOUT: Duration = TIMEOUT;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    on_request(ctx).await.context("on request")?;
    let cluster = ctx.start_cluster(&UpOptions::default().flags(&["--grace", GRACE])).await?;
    create_with_short_trash(&ctx.http, &cluster.url("a0")?, "space").await?;
    let large = ObjectSet {
        seed: 0x10000,
        objects: scaled(LARGE[0], LARGE[1]),
        bytes: LARGE_BYTES,
        name: "large",
    };
    let small = ObjectSet {
        seed: 0x20000,
        objects: scaled(SMALL[0], SMALL[1]),
        bytes: SMALL_BYTES,
        name: "small",
    };
    store_and_delete(ctx, &cluster, large).await.context("large objects")?;
    store_and_delete(ctx, &cluster, small).await.context("small objects")?;
    // With live objects present, less than half of each segment becomes garbage.
    let kept = ObjectSet { seed: 0x30000, objects: 3 * large.objects / 2, name: "kept", ..large };
    fill(ctx, &cluster, kept).await?;
    // An upload is acknowledged before its last replica, which must count towards the baseline.
    let url = cluster.url("a0")?;
    eventually(async || all_replicated(&cluster, &url).await).await?;
    store_and_delete(ctx, &cluster, large).await.context("large objects beside others")?;
    for number in 0..kept.objects {
        let read = get(&ctx.http, &cluster.url("a1")?, &kept.name_of(number)).await?.expect(200)?;
        let content = kept.content_of(number);
        ensure!(read.body == content.slice(0, content.size), "{} changed", kept.name_of(number));
    }
    Ok(())
}

/// Requests a sweep, and checks that every peer runs one job for it.
async fn on_request(ctx: &Ctx) -> anyhow::Result<()> {
    let cluster = ctx.start_cluster(&UpOptions::peers(3)).await?;
    let url = cluster.url("a0")?;
    cluster.shoal(&url, &["gc"]).await?;
    eventually(async || {
        let done = ctx.http.metric(&url, "shoal_work_done_total").await?;
        ensure!(done == 3, "{done} of 3 jobs are done");
        for name in cluster.names() {
            let begun = ctx.http.metric(&cluster.url(&name)?, "shoal_work_begun_total").await?;
            ensure!(begun == 1, "{name} began {begun} jobs");
        }
        Ok(())
    })
    .await
}

/// A set of objects of one size.
#[derive(Clone, Copy)]
struct ObjectSet {
    /// Differs between sets, so that they share no block.
    seed: u32,
    objects: u32,
    bytes: u64,
    name: &'static str,
}

impl ObjectSet {
    fn name_of(&self, number: u32) -> String {
        format!("space/{}/{number}", self.name)
    }

    fn content_of(&self, number: u32) -> Content {
        Content { seed: self.seed + number, size: self.bytes }
    }
}

/// A peer's disk usage, in bytes.
#[derive(Clone, Copy, Debug)]
struct DiskUsage {
    /// As reported in its metrics.
    used: u64,
    /// The size of its files, excluding the metadata. The Raft log is truncated by size, regardless
    /// of deletions.
    files: u64,
}

async fn disk_usage(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<Vec<DiskUsage>> {
    let mut all = Vec::new();
    for name in cluster.names() {
        let node = cluster.node(&name)?;
        let used = ctx.http.metric(&node.http, "shoal_store_used_bytes").await?;
        let names = files_bytes(&node.data_dir.join("metadata"))?;
        let files = files_bytes(&node.data_dir)?.saturating_sub(names);
        all.push(DiskUsage { used, files });
    }
    Ok(all)
}

/// Returns the total size of the files below a directory.
fn files_bytes(folder: &Path) -> anyhow::Result<u64> {
    let mut sum = 0;
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        // A file may be deleted during the scan.
        let Ok(facts) = entry.metadata() else { continue };
        sum += if facts.is_dir() { files_bytes(&entry.path())? } else { facts.len() };
    }
    Ok(sum)
}

async fn fill(ctx: &Ctx, cluster: &TestCluster, set: ObjectSet) -> anyhow::Result<()> {
    let urls = &cluster.urls();
    let puts = (0..set.objects).map(|number| async move {
        let url = &urls[number as usize % urls.len()];
        put(&ctx.http, url, &set.name_of(number), set.content_of(number), &[]).await?.expect(201)
    });
    stream::iter(puts).buffer_unordered(CONCURRENCY).try_collect::<Vec<_>>().await.map(drop)
}

async fn empty(ctx: &Ctx, cluster: &TestCluster, set: ObjectSet) -> anyhow::Result<()> {
    let urls = &cluster.urls();
    let deletions = (0..set.objects).map(|number| async move {
        let url = object_url(&urls[number as usize % urls.len()], &set.name_of(number));
        send(ctx.http.request(Method::DELETE, &url)).await?.expect(200)
    });
    stream::iter(deletions).buffer_unordered(CONCURRENCY).try_collect::<Vec<_>>().await.map(drop)
}

/// Stores and deletes objects, and checks that every peer's usage returns almost to its starting
/// value.
async fn store_and_delete(ctx: &Ctx, cluster: &TestCluster, set: ObjectSet) -> anyhow::Result<()> {
    let before = disk_usage(ctx, cluster).await?;
    fill(ctx, cluster, set).await?;
    let expected = 2 * u64::from(set.objects) * set.bytes;
    eventually(async || {
        let now = disk_usage(ctx, cluster).await?;
        let grown: u64 = now.iter().zip(&before).map(|(now, then)| now.used - then.used).sum();
        ensure!(grown >= expected, "peers report only {grown} bytes stored");
        Ok(())
    })
    .await?;
    let full = disk_usage(ctx, cluster).await?;
    empty(ctx, cluster, set).await?;
    let took = until(RECLAIM_TIMEOUT, async || {
        let now = disk_usage(ctx, cluster).await?;
        for ((name, now), (full, before)) in
            cluster.names().iter().zip(&now).zip(full.iter().zip(&before))
        {
            let rest = |now: u64, full: u64, before: u64| {
                (now.saturating_sub(before), full.saturating_sub(before))
            };
            for (what, (rest, was)) in [
                ("as reported", rest(now.used, full.used, before.used)),
                ("on disk", rest(now.files, full.files, before.files)),
            ] {
                ensure!(
                    rest <= was / REMAINDER_DIVISOR,
                    "{name} keeps {rest} of {was} bytes {what}"
                );
            }
        }
        Ok(())
    })
    .await?;
    let sum = |all: &[DiskUsage]| {
        let (used, files) = all.iter().fold((0, 0), |(u, f), one| (u + one.used, f + one.files));
        format!("{} MiB used, {} MiB of files", used >> 20, files >> 20)
    };
    let after = disk_usage(ctx, cluster).await?;
    ctx.note(format!(
        "{} of {} bytes: {}; {}; {} {:.1} s after the last deletion",
        set.objects,
        set.bytes,
        sum(&before),
        sum(&full),
        sum(&after),
        took.as_secs_f64()
    ));
    Ok(())
}

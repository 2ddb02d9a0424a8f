//! Makes small edits to a large object while clients keep downloading it.
//!
//! Each edit must store only the changed blocks, as reported by both `shoal stat` and the peers'
//! metrics. Every download must return one complete version.

mod model;
mod readers;

use anyhow::{Context, ensure};
use futures::future::try_join;

use self::model::{CHUNK, Model};
use self::readers::{AckedVersion, Readers};
use super::client::shoal;
use super::context::{Ctx, TestCluster};
use super::dataset;
use super::requests::{look, put};
use super::scale::scaled;
use super::wait::{Stopwatch, TIMEOUT, until};
use crate::content::Content;
use crate::harness::UpOptions;

/// Object size in a quick run and in a full run.
const SIZES: [u64; 2] = [64 << 20, 1 << 30];

const NAME: &str = "edits/large";

const REPLICAS: u8 = 3;

/// Most interior nodes that one edit may create.
const NODES_MAX: u64 = 3;
/// Upper bound on an interior node with 1,024 links and their sizes.
const NODE_BYTES_MAX: u64 = 64 << 10;

struct Change {
    /// `None` appends.
    offset: Option<u64>,
    content: Content,
}

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let options = UpOptions { replicas: REPLICAS, ..UpOptions::default() };
    let cluster = ctx.start_cluster(&options).await?;
    let first = Content { seed: 1, size: scaled(SIZES[0], SIZES[1]) };
    let urls = cluster.urls();
    put(&ctx.http, &urls[0], NAME, first, &[]).await?.expect(201)?;
    // Replicas that finish after the acknowledgement must not be counted for the first change.
    let replicated = until(TIMEOUT, async || {
        let (stored, wanted) =
            (stored_bytes(ctx, &cluster).await?, u64::from(REPLICAS) * first.size);
        ensure!(stored >= wanted, "{stored} of {wanted} bytes are stored");
        Ok(())
    });
    replicated.await?;
    let readers = Readers::new(&ctx.http, NAME);
    let watch = Stopwatch::start();
    let changes = async {
        let done = change_all(ctx, &cluster, &readers, first).await;
        readers.stop();
        done
    };
    // Read through peers other than the writer's, which must learn of each change.
    let ((), readings) = try_join(changes, readers.read(&urls[1..3])).await?;
    let seen = readers.check(&readings)?;
    ctx.note(format!(
        "{} reads in {:.0} s, {} of them during a change; none torn or stale",
        readings.len(),
        watch.elapsed().as_secs_f64(),
        seen
    ));
    Ok(())
}

async fn change_all(
    ctx: &Ctx,
    cluster: &TestCluster,
    readers: &Readers<'_>,
    first: Content,
) -> anyhow::Result<()> {
    let mut model = Model::new(first);
    readers.record_version(known(ctx, cluster, &model).await?);
    readers.until_all_read().await?;
    let middle = first.size / 2;
    let changes = [
        ("1 MiB appended", None, CHUNK),
        ("4 KiB written in the middle", Some(middle + 1000), 4 << 10),
        ("a few bytes appended", None, 1000),
        ("1 MiB appended to a short end", None, CHUNK),
        ("4 KiB written across two chunks", Some(middle - 2000), 4 << 10),
    ];
    for ((what, offset, size), seed) in changes.into_iter().zip(10..) {
        let change = Change { offset, content: Content { seed, size } };
        let stored = apply(ctx, cluster, readers, &mut model, change).await.context(what)?;
        ctx.note(format!("{what}: {stored}"));
        readers.until_all_read().await.context(what)?;
    }
    Ok(())
}

/// Returns the object's current version and root, with the digest that the model expects.
async fn known(ctx: &Ctx, cluster: &TestCluster, model: &Model) -> anyhow::Result<AckedVersion> {
    let object = look(&ctx.http, &cluster.url("a3")?, NAME).await?;
    ensure!(object.size == model.size(), "the object has {} bytes", object.size);
    let version = object.version.context("the object has no version")?;
    let cid = object.cid.context("the object has no root")?;
    Ok(AckedVersion { version: version.parse()?, cid, digest: model.digest().await })
}

/// Applies an edit through the CLI, and returns a summary of what it stored.
async fn apply(
    ctx: &Ctx,
    cluster: &TestCluster,
    readers: &Readers<'_>,
    model: &mut Model,
    change: Change,
) -> anyhow::Result<String> {
    let (folder, url) = (cluster.files()?, cluster.url("a0")?);
    let content = change.content;
    std::fs::write(folder.join("piece"), content.slice(0, content.size))?;
    let before = stored_bytes(ctx, cluster).await?;
    let offset = change.offset.map(|offset| offset.to_string());
    let arguments = match &offset {
        Some(offset) => vec!["write", NAME, "--offset", offset, "piece"],
        None => vec!["append", NAME, "piece"],
    };
    readers.changes();
    shoal(&folder, &[&url], &arguments).await?.expect(0)?;
    let leaves = model.change(change.offset, content);
    readers.record_version(known(ctx, cluster, model).await?);

    let stat = shoal(&folder, &[&url], &["stat", NAME, "--json"]).await?.expect(0)?.out;
    let stat: serde_json::Value = serde_json::from_str(&stat)?;
    let figure = |name: &str| {
        let found = stat.get(name).and_then(serde_json::Value::as_u64);
        found.with_context(|| format!("stat does not show {name}: {stat}"))
    };
    let (blocks, bytes) = (figure("new_blocks")?, figure("new_block_bytes")?);
    let fits = (leaves + 1..=leaves + NODES_MAX).contains(&blocks)
        && bytes <= leaves * CHUNK + NODES_MAX * NODE_BYTES_MAX;
    ensure!(fits, "{blocks} blocks of {bytes} bytes are new where {leaves} chunks changed");
    let text = shoal(&folder, &[&url], &["stat", NAME]).await?.expect(0)?.out;
    let line = text.lines().find(|line| line.starts_with("new blocks"));
    let is_shown = line.is_some_and(|line| line.contains(&format!("{blocks}, ")));
    ensure!(is_shown, "stat does not show {blocks} new blocks: {text}");

    let written = stored_bytes(ctx, cluster).await? - before;
    let most = u64::from(REPLICAS) * bytes;
    ensure!(
        written <= most,
        "{written} bytes were stored; expected at most {most} across all replicas"
    );
    Ok(format!("{blocks} new blocks, {bytes} bytes; peers stored {written}"))
}

/// Returns the block bytes that all peers have written since they started.
pub(super) async fn stored_bytes(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<u64> {
    dataset::sum(&ctx.http, &cluster.urls(), "shoal_store_block_bytes_total").await
}

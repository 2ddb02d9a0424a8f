//! Kills peers during and after uploads. Interrupted clients get an error, and no acknowledged
//! write is lost.

use std::path::Path;

use anyhow::{Context, ensure};
use tokio::io::AsyncWriteExt;

use super::client::{CommandOutput, end, shoal, start};
use super::context::{Ctx, TestCluster};
use super::dataset::{self, StoredObject, wait_for_sum};
use super::vectors::write;
use super::wait::{TIMEOUT, within};
use crate::content::Content;
use crate::harness::UpOptions;

/// Large enough that the upload is still running when the peer is killed.
const LARGE: Content = Content { seed: 1, size: 256 << 20 };

const OBJECT_BYTES: u64 = (6 << 20) + 1;

/// An upload counts as in progress once the peer has stored this much.
const IN_PROGRESS_BYTES: u64 = 4 << 20;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::default()).await?;
    pipe_into_killed_peer(ctx, &mut cluster)
        .await
        .context("killed during an upload from a pipe")?;
    file_into_killed_peer(ctx, &mut cluster).await.context("killed during a file upload")?;
    let mut objects = Vec::new();
    for victim in cluster.names() {
        let outcome = kill_after_acknowledgement(ctx, &mut cluster, &victim, &mut objects).await;
        outcome.with_context(|| format!("{victim} killed after an acknowledgement"))?;
    }
    kill_all_peers(ctx, &mut cluster, &mut objects).await.context("all killed at once")
}

/// Kills a peer while an upload through it is in progress.
async fn kill_during_upload(
    ctx: &Ctx,
    cluster: &mut TestCluster,
    name: &str,
    before: u64,
) -> anyhow::Result<()> {
    let url = cluster.url(name)?;
    let wanted = before + IN_PROGRESS_BYTES;
    wait_for_sum(&ctx.http, &[&url], "shoal_store_block_bytes_total", wanted.., TIMEOUT).await?;
    cluster.net().kill(name)
}

fn expect_upload_error(ended: CommandOutput, url: &str) -> anyhow::Result<()> {
    ended.expect(6)?.expect_one_line(&["upload", url])?;
    Ok(())
}

fn ensure_only(folder: &Path, name: Option<&str>) -> anyhow::Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let found = entry?.file_name();
        ensure!(name.is_some_and(|name| *name == *found), "{} was left behind", found.display());
    }
    Ok(())
}

/// A pipe cannot be replayed, so the client must fail with a clear error.
async fn pipe_into_killed_peer(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<()> {
    let (folder, url) = (cluster.files()?, cluster.url("a0")?);
    let mut child = start("shoal", &folder, &["--endpoint", &url, "upload", "--pin", "-"])?;
    let mut pipe = child.stdin.take().context("the pipe is closed")?;
    let bytes = LARGE.slice(0, 32 << 20);
    let written = within(TIMEOUT, "the client", pipe.write_all(&bytes)).await?;
    written.context("the client stopped reading")?;
    // The pipe stays open, so the upload cannot have ended.
    kill_during_upload(ctx, cluster, "a0", 0).await?;
    drop(pipe);
    expect_upload_error(end(child).await?, &url)?;
    ensure_only(&folder, None)?;
    cluster.net().restart("a0").await
}

async fn file_into_killed_peer(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<()> {
    let folder = cluster.files()?;
    write(&folder.join("large"), LARGE)?;
    let (first, second) = (cluster.url("a0")?, cluster.url("a1")?);

    // The only endpoint dies. The client reports it, and a retry through another endpoint succeeds.
    let child = start("shoal", &folder, &["--endpoint", &first, "upload", "--pin", "large"])?;
    kill_during_upload(ctx, cluster, "a0", 0).await?;
    expect_upload_error(end(child).await?, &first)?;
    ensure_only(&folder, Some("large"))?;
    let retried =
        shoal(&folder, &[&first, &second], &["upload", "--pin", "large"]).await?.expect(0)?;
    ctx.http.check(&cluster.url("a2")?, retried.cid()?, LARGE).await?;
    ctx.http.delete(&second, retried.cid()?).await?;
    cluster.net().restart("a0").await?;

    // One of two endpoints dies, and the client fails over to the other.
    let before = ctx.http.metric(&first, "shoal_store_block_bytes_total").await?;
    let named = ["--endpoint", &first, "--endpoint", &second, "upload", "--pin", "large"];
    let child = start("shoal", &folder, &named)?;
    kill_during_upload(ctx, cluster, "a0", before).await?;
    let uploaded = end(child).await?.expect(0)?;
    ctx.http.check(&cluster.url("a3")?, uploaded.cid()?, LARGE).await?;
    std::fs::remove_file(folder.join("large"))?;
    cluster.net().restart("a0").await
}

/// Uploads an object and records it as acknowledged.
async fn upload(
    ctx: &Ctx,
    cluster: &TestCluster,
    through: &str,
    objects: &mut Vec<StoredObject>,
) -> anyhow::Result<()> {
    let seed = u32::try_from(100 + objects.len())?;
    let content = Content { seed, size: OBJECT_BYTES };
    let stored = ctx.http.upload(&cluster.url(through)?, content).await;
    let cid = stored.with_context(|| format!("upload through {through}"))?.cid;
    objects.push((cid, content));
    Ok(())
}

async fn kill_after_acknowledgement(
    ctx: &Ctx,
    cluster: &mut TestCluster,
    victim: &str,
    objects: &mut Vec<StoredObject>,
) -> anyhow::Result<()> {
    let names = cluster.names();
    let at = names.iter().position(|name| name == victim).context("the victim has no name")?;
    let next = names.get(at + 1).or(names.first()).context("too few peers")?.clone();
    // The victim is first the gateway of the upload, then a different peer.
    for through in [victim, &next] {
        upload(ctx, cluster, through, objects).await?;
        cluster.net().kill(victim)?;
        dataset::read(&ctx.http, &[cluster.url(&next)?], objects).await?;
        cluster.net().restart(victim).await?;
        dataset::read(&ctx.http, &[cluster.url(victim)?], objects).await?;
    }
    Ok(())
}

async fn kill_all_peers(
    ctx: &Ctx,
    cluster: &mut TestCluster,
    objects: &mut Vec<StoredObject>,
) -> anyhow::Result<()> {
    let names = cluster.names();
    let all: Vec<&str> = names.iter().map(String::as_str).collect();
    for through in &all {
        upload(ctx, cluster, through, objects).await?;
    }
    cluster.net().kill_all(&all)?;
    cluster.net().restart_all(&all).await?;
    for name in &all {
        dataset::read(&ctx.http, &[cluster.url(name)?], objects).await?;
    }
    Ok(())
}

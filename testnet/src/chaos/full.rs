//! A full peer rejects writes with a clear error, keeps serving reads, and reuses freed space.

use anyhow::{Context, bail, ensure};

use super::client::shoal;
use super::context::{Ctx, TestCluster};
use super::dataset::{HELD_BLOCKS, wait_for_sum};
use super::tmpfs::Tmpfs;
use super::vectors::write;
use super::wait::{TIMEOUT, eventually};
use crate::content::Content;
use crate::harness::UpOptions;
use crate::http::{Http, HttpError};

const CAPACITY_BYTES: u64 = 64 << 20;

/// One object of this size fits, but two do not.
const HALF_BYTES: u64 = 40 << 20;

/// Enough rounds to write several times the capacity.
const ROUNDS: u32 = 6;

const DEVICE_BYTES: u64 = 320 << 20;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    by_capacity(ctx).await.context("at the capacity limit")?;
    match Tmpfs::mount(ctx.folder()?, DEVICE_BYTES) {
        Some(device) => by_device(ctx, &device).await.context("on a full file system"),
        None => {
            ctx.skip("the full-device case must mount a small file system, which requires root");
            Ok(())
        }
    }
}

fn options(flags: &[&str]) -> UpOptions {
    // A short grace period frees deleted content promptly.
    let flags = flags.iter().chain(&["--grace", "1s"]);
    let flags = flags.map(|flag| (*flag).to_owned()).collect();
    UpOptions { flags, ..UpOptions::peers(1).replicas(1) }
}

/// Fails unless the upload is rejected with status 507 and a clear reason.
async fn must_be_refused(http: &Http, url: &str, content: Content) -> anyhow::Result<()> {
    match http.upload(url, content).await {
        Err(HttpError::Problem(problem)) => {
            let is_clear = problem.status == 507 && problem.kind == "full";
            ensure!(is_clear && problem.detail.contains("full"), "refused by {problem:?}");
            Ok(())
        }
        Err(other) => Err(anyhow::Error::from(other).context("no problem document")),
        Ok(stored) => bail!("{} bytes were stored where none fit", stored.size),
    }
}

/// Checks that the CLI reports the same error for a file upload.
async fn cli_must_be_refused(
    cluster: &TestCluster,
    url: &str,
    content: Content,
) -> anyhow::Result<()> {
    let folder = cluster.files()?;
    write(&folder.join("large"), content)?;
    let ended = shoal(&folder, &[url], &["upload", "--pin", "large"]).await?;
    ended.expect(5)?.expect_one_line(&["large", "full"])?;
    Ok(())
}

/// Waits until the peer holds exactly `blocks` blocks.
async fn holds(http: &Http, url: &str, blocks: u64) -> anyhow::Result<()> {
    wait_for_sum(http, &[url], HELD_BLOCKS, blocks..=blocks, TIMEOUT).await
}

async fn by_capacity(ctx: &Ctx) -> anyhow::Result<()> {
    let cluster = ctx.start_cluster(&options(&["--capacity", &CAPACITY_BYTES.to_string()])).await?;
    let (http, url) = (&ctx.http, cluster.url("a0")?);
    let first = Content { seed: 1, size: HALF_BYTES };
    let mut kept = (http.upload(&url, first).await?.cid, first);
    let blocks = http.metric(&url, "shoal_store_blocks").await?;
    for round in 0..ROUNDS {
        let turn = async {
            let next = Content { seed: 10 + round, size: HALF_BYTES };
            must_be_refused(http, &url, next).await?;
            http.check(&url, &kept.0, kept.1).await.context("a read from the full peer")?;
            holds(http, &url, blocks).await.context("after a refused upload")?;
            http.delete(&url, &kept.0).await.context("a deletion")?;
            holds(http, &url, 0).await.context("after a deletion")?;
            kept = (http.upload(&url, next).await.context("into freed space")?.cid, next);
            http.check(&url, &kept.0, kept.1)
                .await
                .context("reading the object stored in freed space")
        };
        turn.await.with_context(|| format!("round {round}"))?;
    }
    // Far more than the peer reads before it responds.
    cli_must_be_refused(&cluster, &url, Content { seed: 2, size: 5 * CAPACITY_BYTES }).await?;
    holds(http, &url, blocks).await?;
    let used = http.metric(&url, "shoal_store_used_bytes").await?;
    ensure!(used <= CAPACITY_BYTES, "{used} bytes are used of {CAPACITY_BYTES}");
    Ok(())
}

async fn by_device(ctx: &Ctx, device: &Tmpfs) -> anyhow::Result<()> {
    let cluster = ctx.start_cluster_in(device.path(), &options(&[])).await?;
    let (http, url) = (&ctx.http, cluster.url("a0")?);
    let before = Content { seed: 1, size: HALF_BYTES };
    let kept = http.upload(&url, before).await?.cid;
    // These are deleted last. Their collection would free space on a device that must stay full.
    let mut added = Vec::new();
    for (turn, bytes_left) in (0..).zip([20 << 20, 1 << 20, 0]) {
        let attempt = async {
            device.fill(bytes_left)?;
            let next = Content { seed: 20 + turn, size: HALF_BYTES };
            must_be_refused(http, &url, next).await?;
            cli_must_be_refused(&cluster, &url, next).await?;
            http.check(&url, &kept, before).await.context("a read from the full device")?;
            cluster.ensure_running("a0")?;
            device.free()?;
            let stored = eventually(async || Ok(http.upload(&url, next).await?.cid))
                .await
                .context("into freed space")?;
            http.check(&url, &stored, next).await?;
            anyhow::Ok(stored)
        };
        added.push(attempt.await.with_context(|| format!("{bytes_left} bytes left"))?);
    }
    for cid in &added {
        http.delete(&url, cid).await?;
    }
    Ok(())
}

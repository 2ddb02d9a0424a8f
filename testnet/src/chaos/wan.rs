//! Three voters on slow, distant links keep one leader under writes, and a peer that was down
//! catches up.

use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::try_join;

use super::client::shoal;
use super::scale::scaled;
use super::stage::{Ctx, Stage};
use super::steady::Clients;
use super::views::{ensure_voters, leader};
use super::wait::{PATIENCE, Watch, pause, until};
use crate::content::Content;
use crate::harness::cables::has_entered;
use crate::harness::{UpOptions, WanLink};
use crate::http::Http;

const LINK: WanLink =
    WanLink { round_trip: Duration::from_millis(300), bits_per_second: 2_000_000 };

/// Clients that write and read small objects throughout.
const CLIENTS: u64 = 3;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    if !has_entered() {
        ctx.skip("network namespaces are not available");
        return Ok(());
    }
    let flags = ["--timeouts", "wan"].map(str::to_owned).to_vec();
    let options = UpOptions { nodes: vec![1], cables: true, flags, ..UpOptions::default() };
    let mut stage = ctx.stage(&options).await?;
    stage.net().emulate_wan(LINK)?;
    // These peers are not told the preset.
    for _ in 0..2 {
        stage.net().add(None, &[]).await.context("joining")?;
    }
    until(PATIENCE, async || ensure_voters(stage.net(), 3).await).await?;
    let (first_leader, urls) = (leader(stage.net()).await?, stage.urls());
    let leader_url = stage.url(&first_leader)?;
    let term = ctx.http.metric(&leader_url, "shoal_meta_term").await?;
    let follower = stage.names().into_iter().find(|name| *name != first_leader);
    let follower = follower.context("there is no follower")?;
    let follower_url = stage.url(&follower)?;

    let (watch, duration) = (Watch::start(), Duration::from_secs(scaled(45, 600)));
    let clients = Clients::start(&ctx.http, urls.clone(), CLIENTS);
    // In a full run, a file exceeds the upload window and occupies the leader's uplink for minutes.
    let size = scaled(2 << 20, 18 << 20);
    upload(&stage, &leader_url, Content { seed: 1 << 30, size }).await?;

    clients.steady.exclude(&follower_url).await;
    stage.net().kill(&follower)?;
    let missed = Content { seed: (1 << 30) + 1, size };
    let cid = upload(&stage, &leader_url, missed).await?;
    let applied = ctx.http.metric(&leader_url, "shoal_meta_applied_entries").await?;
    stage.net().restart(&follower).await?;
    let took = until(PATIENCE, async || {
        let reached = ctx.http.metric(&follower_url, "shoal_meta_applied_entries").await?;
        ensure!(reached >= applied, "{follower} has applied {reached} of {applied} entries");
        Ok(())
    })
    .await?;
    ctx.note(format!("{follower} had the metadata {:.1} s after it was ready", took.as_secs_f64()));
    clients.steady.include(follower_url.clone()).await;
    // The download competes with the repair of the same blocks.
    download(&stage, &follower_url, &cid, missed).await?;
    pause(duration.saturating_sub(watch.elapsed())).await;
    let steady = clients.end().await?;
    ctx.note(format!("{} s under load: {}", watch.elapsed().as_secs(), steady.summary()));

    steady.ensure_none_wrong()?;
    steady.ensure_all_answered()?;
    steady.ensure_no_write_failed()?;
    let repaired = until(scaled(2, 5) * PATIENCE, async || {
        pause(Duration::from_secs(1)).await;
        let (held, wanted) =
            try_join(blocks(&ctx.http, &follower_url), blocks(&ctx.http, &leader_url)).await?;
        ensure!(held >= wanted, "{follower} has {held} of {wanted} blocks");
        Ok(())
    });
    repaired.await?;
    steady.check_all(&[follower_url]).await?;
    for url in &urls {
        let now = ctx.http.metric(url, "shoal_meta_term").await?;
        ensure!(now == term, "there was an election: the term went from {term} to {now}");
    }
    ensure!(leader(stage.net()).await? == first_leader, "the leader changed");
    ensure_voters(stage.net(), 3).await
}

async fn blocks(http: &Http, url: &str) -> anyhow::Result<u64> {
    http.metric(url, "shoal_store_blocks").await
}

/// Uploads content with the CLI and returns its CID.
async fn upload(stage: &Stage, url: &str, content: Content) -> anyhow::Result<String> {
    let files = stage.files()?;
    std::fs::write(files.join("upload"), content.slice(0, content.size))?;
    let ended = shoal(&files, &[url], &["upload", "upload"]).await?.expect(0)?;
    Ok(ended.cid()?.to_owned())
}

async fn download(stage: &Stage, url: &str, cid: &str, content: Content) -> anyhow::Result<()> {
    let files = stage.files()?;
    shoal(&files, &[url], &["download", cid, "-o", "download"]).await?.expect(0)?;
    let is_same = std::fs::read(files.join("download"))? == content.slice(0, content.size);
    ensure!(is_same, "the download differs from the upload");
    Ok(())
}

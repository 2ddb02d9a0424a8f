//! Three voters on slow, distant links keep one leader under writes, and a peer that was down
//! catches up.

use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::try_join;

use super::client::shoal;
use super::context::{Ctx, TestCluster};
use super::scale::scaled;
use super::views::{ensure_voters, leader};
use super::wait::{Stopwatch, TIMEOUT, pause, until};
use super::workload::Clients;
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
    let options = UpOptions { cables: true, flags, ..UpOptions::peers(1) };
    let mut cluster = ctx.start_cluster(&options).await?;
    cluster.net().emulate_wan(LINK)?;
    // These peers start without the timeout preset, and must learn it from the cluster.
    for _ in 0..2 {
        cluster.net().add(None, &[]).await.context("joining")?;
    }
    cluster.wait_for_voters(3).await?;
    let (first_leader, urls) = (leader(cluster.net()).await?, cluster.urls());
    let leader_url = cluster.url(&first_leader)?;
    let term = ctx.http.metric(&leader_url, "shoal_meta_term").await?;
    let follower = cluster.names().into_iter().find(|name| *name != first_leader);
    let follower = follower.context("there is no follower")?;
    let follower_url = cluster.url(&follower)?;

    let (watch, duration) = (Stopwatch::start(), Duration::from_secs(scaled(45, 600)));
    let clients = Clients::start(&ctx.http, urls.clone(), CLIENTS);
    // In a full run, a file exceeds the upload window and occupies the leader's uplink for minutes.
    let size = scaled(2 << 20, 18 << 20);
    upload(&cluster, &leader_url, Content { seed: 1 << 30, size }).await?;

    clients.workload.exclude(&follower_url).await;
    cluster.net().kill(&follower)?;
    let missed = Content { seed: (1 << 30) + 1, size };
    let cid = upload(&cluster, &leader_url, missed).await?;
    let applied = ctx.http.metric(&leader_url, "shoal_meta_applied_entries").await?;
    cluster.net().restart(&follower).await?;
    let took = until(TIMEOUT, async || {
        let reached = ctx.http.metric(&follower_url, "shoal_meta_applied_entries").await?;
        ensure!(reached >= applied, "{follower} has applied {reached} of {applied} entries");
        Ok(())
    })
    .await?;
    ctx.note(format!("{follower} had the metadata {:.1} s after it was ready", took.as_secs_f64()));
    clients.workload.include(follower_url.clone()).await;
    // The download competes with the repair of the same blocks.
    download(&cluster, &follower_url, &cid, missed).await?;
    pause(duration.saturating_sub(watch.elapsed())).await;
    let workload = clients.end().await?;
    ctx.note(format!("{} s under load: {}", watch.elapsed().as_secs(), workload.summary()));

    workload.ensure_none_wrong()?;
    workload.ensure_all_answered()?;
    workload.ensure_no_write_failed()?;
    let repaired = until(scaled(2, 5) * TIMEOUT, async || {
        pause(Duration::from_secs(1)).await;
        let (held, wanted) =
            try_join(blocks(&ctx.http, &follower_url), blocks(&ctx.http, &leader_url)).await?;
        ensure!(held >= wanted, "{follower} has {held} of {wanted} blocks");
        Ok(())
    });
    repaired.await?;
    workload.check_all(&[follower_url]).await?;
    for url in &urls {
        let now = ctx.http.metric(url, "shoal_meta_term").await?;
        ensure!(now == term, "there was an election: the term went from {term} to {now}");
    }
    ensure!(leader(cluster.net()).await? == first_leader, "the leader changed");
    ensure_voters(cluster.net(), 3).await
}

async fn blocks(http: &Http, url: &str) -> anyhow::Result<u64> {
    http.metric(url, "shoal_store_blocks").await
}

/// Uploads content with the CLI and returns its CID.
async fn upload(cluster: &TestCluster, url: &str, content: Content) -> anyhow::Result<String> {
    let files = cluster.files()?;
    std::fs::write(files.join("upload"), content.slice(0, content.size))?;
    let ended = shoal(&files, &[url], &["upload", "--pin", "upload"]).await?.expect(0)?;
    Ok(ended.cid()?.to_owned())
}

async fn download(
    cluster: &TestCluster,
    url: &str,
    cid: &str,
    content: Content,
) -> anyhow::Result<()> {
    let files = cluster.files()?;
    shoal(&files, &[url], &["download", cid, "-o", "download"]).await?.expect(0)?;
    let is_same = std::fs::read(files.join("download"))? == content.slice(0, content.size);
    ensure!(is_same, "the download differs from the upload");
    Ok(())
}

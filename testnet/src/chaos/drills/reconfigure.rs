//! Changes to a cluster under load: a rolling upgrade, and a new replication factor.

use std::cell::Cell;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, ensure};
use reqwest::Method;
use rustix::process::Signal;

use super::site::{Client, Site};
use crate::chaos::context::Ctx;
use crate::chaos::wait::{pause, until};
use crate::content::Content;
use crate::harness::program;

const ALL: [usize; 3] = [0, 1, 2];

const CODE_BUCKET: [&str; 5] = ["bucket", "set", "drill", "--class", "2+1"];

/// How long load runs between two steps.
const STEP: Duration = Duration::from_secs(2);

/// Repair waits 30 s before it copies a block, and again before it drops one.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(240);

/// Runs `change` while a client that knows all endpoints writes and reads. No request may fail.
async fn under_load(
    client: Client,
    sizes: &[u64],
    change: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<Vec<Content>> {
    let is_done = Cell::new(false);
    let load = async {
        let mut written = Vec::new();
        for (seed, size) in (1_000..).zip(sizes.iter().cycle()) {
            let content = Content { seed, size: *size };
            client.upload(&ALL, content).await?;
            written.push(content);
            client.download(&ALL, written[written.len() / 2]).await?.expect(0)?;
            if is_done.get() {
                break;
            }
            pause(Duration::from_millis(100)).await;
        }
        anyhow::Ok(written)
    };
    let change = async { change.await.map(|()| is_done.set(true)) };
    Ok(tokio::try_join!(load, change)?.0)
}

pub(in crate::chaos) async fn rolling_restart(ctx: &Ctx) -> anyhow::Result<()> {
    Box::pin(restart_in_turn(ctx, None)).await
}

pub(in crate::chaos) async fn upgrade(ctx: &Ctx) -> anyhow::Result<()> {
    let Some(released) = super::released_or_skip(ctx)? else { return Ok(()) };
    Box::pin(restart_in_turn(ctx, Some(released))).await
}

/// Restarts three peers one at a time, from the build `released` if there is one, and then converts
/// the bucket that they have been serving. `released` must refuse the raised level.
async fn restart_in_turn(ctx: &Ctx, released: Option<PathBuf>) -> anyhow::Result<()> {
    let first = released.clone().unwrap_or(program("shoald")?);
    let mut site = Site::start_with(ctx, first, ALL.len(), &[]).await?;
    site.program = program("shoald")?;
    let client = site.client.clone();
    let written = under_load(client, &[500, 100_000, 1_200_000], async {
        for peer in ALL {
            pause(STEP).await;
            if released.is_some() && peer > 0 {
                let upgrade = site.client.run(&[0], &["cluster", "upgrade"]).await?;
                upgrade.expect(4)?.expect_one_line(&["feature level 8", "p2 runs version 0."])?;
            }
            site.stop(peer, Signal::TERM).await?;
            site.boot(peer, &[]).await?;
        }
        site.wait_for_voters(0, ALL.len()).await?;
        let settings = site.client.json(&ALL, &["cluster", "upgrade"]).await?;
        ensure!(settings["feature_level"] == settings["latest_feature_level"], "{settings}");
        site.client.run(&ALL, &CODE_BUCKET).await?.expect(0)?;
        let is_coded = async || ensure_converted(ctx, &site).await;
        until(REBALANCE_TIMEOUT, is_coded).await?;
        pause(STEP).await;
        Ok(())
    });
    let written = Box::pin(written).await?;
    until(REBALANCE_TIMEOUT, async || ensure_converted(ctx, &site).await).await?;
    site.client.run(&ALL, &["gc"]).await?.expect(0)?;
    site.client.run(&ALL, &["gc", "--pause"]).await?.expect(0)?;
    site.client.run(&ALL, &["fsck"]).await?.expect(0)?;
    let mut fragments = 0;
    for peer in ALL {
        site.client.verify(&[peer], &written).await?;
        fragments += ctx.http.metric(site.url(peer), "shoal_coding_built_fragments_total").await?;
    }
    let coded = written.iter().filter(|content| content.size > 1 << 20).count() as u64;
    ensure!(coded > 0 && fragments >= 3 * coded, "{fragments} fragments for {coded} large files");
    ctx.note(format!("{} uploads and as many downloads; none failed", written.len()));

    let Some(released) = released else { return Ok(()) };
    site.stop(2, Signal::TERM).await?;
    site.program = released;
    site.launch(2, &[])?;
    ensure!(site.exit_status(2).await? == Some(1), "the released build opened a newer directory");
    std::fs::remove_dir_all(site.data_dir(2))?;
    let ticket = site.client.run(&[0], &["cluster", "invite"]).await?.expect(0)?.out;
    site.launch(2, &["--join", ticket.trim()])?;
    site.exit_status(2).await?;
    ensure!(site.log(2).contains("feature level"), "{}", site.log(2));
    Ok(())
}

async fn ensure_converted(ctx: &Ctx, site: &Site) -> anyhow::Result<()> {
    let url = format!("{}/api/v1/buckets/drill", site.url(0));
    let shown = ctx.http.request_with(Method::GET, &url, Some(&site.client.token)).send().await?;
    let shown: serde_json::Value = shown.json().await?;
    ensure!(shown["class"] == "2+1" && shown["conversion"].is_null(), "{shown}");
    Ok(())
}

/// Raises the replication factor from 2 to 3, and lowers it again.
pub(in crate::chaos) async fn replicas(ctx: &Ctx) -> anyhow::Result<()> {
    const OBJECTS: u32 = 24;
    const SIZE: u64 = 1 << 20;
    let site = Site::start(ctx, ALL.len(), &["--replicas", "2"]).await?;
    let contents: Vec<Content> = (0..OBJECTS).map(|seed| Content { seed, size: SIZE }).collect();
    for content in &contents {
        site.client.upload(&ALL, *content).await?;
    }
    site.client.run(&ALL, &["cluster", "config", "--grace", "7"]).await?.expect(2)?;
    // The load adds far less than one object's size, so the used space counts the large replicas.
    let has_replicas = async |count: u64| {
        pause(Duration::from_secs(1)).await;
        let peers = site.client.json(&ALL, &["cluster", "peers"]).await?;
        let used =
            peers.as_array().context("no peers")?.iter().filter_map(|peer| peer["used"].as_u64());
        let stored = used.sum::<u64>() / SIZE;
        ensure!(stored == count * u64::from(OBJECTS), "{stored} replicas of {OBJECTS} objects");
        Ok(())
    };
    let has_dropped = async || {
        pause(Duration::from_secs(1)).await;
        let mut bytes = 0;
        for peer in ALL {
            bytes += ctx.http.metric(site.url(peer), "shoal_repair_dropped_bytes_total").await?;
        }
        ensure!(bytes / SIZE == u64::from(OBJECTS), "{bytes} bytes were dropped");
        anyhow::Ok(())
    };
    let written = under_load(site.client.clone(), &[8], async {
        for count in [3, 2] {
            let change = ["cluster", "config", "--replicas", &count.to_string(), "--grace", "2h"];
            let settings = site.client.json(&ALL, &change).await?;
            ensure!(
                settings["replicas"] == count && settings["grace_ms"] == 7_200_000,
                "{settings}"
            );
            let took = until(REBALANCE_TIMEOUT, async || {
                if count == 3 { has_replicas(count).await } else { has_dropped().await }
            })
            .await?;
            ctx.note(format!("{count} replicas after {} s", took.as_secs()));
        }
        Ok(())
    });
    let written = Box::pin(written).await?;
    // A busy store compacts only segments that are at least half empty.
    until(REBALANCE_TIMEOUT, async || has_replicas(2).await).await?;
    site.client.verify(&ALL, &[contents, written].concat()).await
}

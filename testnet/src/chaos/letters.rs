//! Permanently failed jobs are listed with a reason, and can be retried or discarded.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use protocol_api::DeadLetter;
use protocol_base::{Cid, Codec};

use super::client::shoal;
use super::context::{Ctx, TestCluster};
use super::outcome::queue;
use super::segments::{Damage, Record, records};
use super::wait::eventually;
use crate::content::Content;
use crate::harness::UpOptions;

/// Single-block objects stored in segments. The only peer has no replica to repair them from.
const OBJECTS: [Content; 2] =
    [Content { seed: 1, size: 100_000 }, Content { seed: 2, size: 100_000 }];

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let cluster = ctx.start_cluster(&UpOptions::peers(1).replicas(1)).await?;
    let (url, folder) = (cluster.url("a0")?, cluster.files()?);
    for content in OBJECTS {
        ctx.http.upload(&url, content).await?;
    }
    damage_all(&cluster).await?;
    shoal(&folder, &[&url], &["scrub", "start"]).await?.expect(0)?;
    let failed = letters(ctx, &url, OBJECTS.len()).await?;
    let output = shoal(&folder, &[&url], &["queue"]).await?.expect(0)?.out;
    for letter in &failed {
        let line = format!("failed: job {}  scrub  {}", letter.number, letter.subject);
        ensure!(
            output.contains(&line) && output.contains("no replica of block"),
            "no {line:?} in {output}"
        );
    }

    let output = shoal(&folder, &[&url], &["repair", "status"]).await?.expect(0)?.out;
    ensure!(output.contains("failed repairs 2"), "the output omits the failed jobs: {output}");

    // Uploading the file again restores its block, so the retried job succeeds.
    let [stored, lost] = OBJECTS.map(|content| cid(content).to_string());
    ctx.http.upload(&url, OBJECTS[0]).await?;
    shoal(&folder, &[&url], &["queue", "retry", "--all"]).await?.expect(0)?;
    let left = letters(ctx, &url, 1).await?;
    ensure!(left[0].subject == lost, "{stored} was stored again: {left:?}");

    let number = left[0].number.to_string();
    shoal(&folder, &[&url], &["queue", "forget", &number]).await?.expect(0)?;
    letters(ctx, &url, 0).await?;
    let again = shoal(&folder, &[&url], &["queue", "forget", &number]).await?;
    again.expect_one_line(&["no job", &number])?.expect(3)?;
    ctx.note(format!(
        "{} jobs failed permanently; one succeeded on retry and one was discarded",
        OBJECTS.len()
    ));
    Ok(())
}

fn cid(content: Content) -> Cid {
    Cid::of(Codec::Raw, &content.slice(0, content.size))
}

async fn damage_all(cluster: &TestCluster) -> anyhow::Result<()> {
    let data_dir = cluster.node("a0")?.data_dir.clone();
    let mut found: BTreeMap<Cid, Record> = BTreeMap::new();
    eventually(async || {
        found = records(&data_dir)?;
        found.retain(|held, _| OBJECTS.into_iter().any(|content| cid(content) == *held));
        ensure!(found.len() == OBJECTS.len(), "{} blocks are in segments", found.len());
        Ok(())
    })
    .await?;
    found.values().try_for_each(|record| record.damage(Damage::Flip, 1))
}

/// Waits until exactly `count` jobs have failed permanently and none is pending, and returns them.
async fn letters(ctx: &Ctx, url: &str, count: usize) -> anyhow::Result<Vec<DeadLetter>> {
    eventually(async || {
        let queue = queue(&ctx.http, url).await?;
        let waiting = queue.ready + queue.pausing + queue.running;
        ensure!(waiting == 0, "{waiting} jobs are pending");
        let letters = queue.dead_letters;
        ensure!(letters.len() == count, "failed permanently: {letters:?}");
        Ok(letters)
    })
    .await
    .with_context(|| format!("{count} jobs to fail permanently"))
}

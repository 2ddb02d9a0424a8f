//! Data loss is reported by `shoal fsck`, by reads and by the cluster's health.

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use protocol_api::{FsckProblem, FsckState, HealthState, Object, Status};
use protocol_base::{Cid, Codec};
use reqwest::Method;
use serde::Deserialize;

use super::client::shoal;
use super::context::{Ctx, TestCluster};
use super::heal::REPAIR_TIMEOUT;
use super::outcome::call;
use super::segments::{Damage, records};
use super::wait::{eventually, eventually_within, until};
use crate::content::Content;
use crate::harness::UpOptions;

/// Current versions, older versions and pins. Two given peers share a tenth of the blocks, so some
/// of each kind are lost.
const EACH_KIND: u32 = 100;

const MIB: u64 = 1 << 20;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    lost_peers(ctx).await.context("two of five peers lost")?;
    lost_leaf(ctx).await.context("the only replica of a leaf is corrupt")
}

/// A stored version or pin: its path below `/api/v1/`, and its content.
type Stored = (String, Content);

async fn lost_peers(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions { replicas: 2, ..UpOptions::default() }).await?;
    let (url, other, folder) = (cluster.url("a0")?, cluster.url("a1")?, cluster.files()?);
    let mut stored = Vec::new();
    for number in 0..EACH_KIND {
        let [old, new, pin] = [0, 1, 2].map(|kind| Content { seed: 3 * number + kind, size: 500 });
        let name = format!("box/{number}");
        stored.extend([put(ctx, &url, &name, old).await?, put(ctx, &url, &name, new).await?]);
        stored.push((format!("content/{}", ctx.http.upload(&url, pin).await?.cid), pin));
    }
    wait_for_health(ctx, &url, |status| status.health.voters_online == 5).await?;
    until(REPAIR_TIMEOUT, async || all_replicated(&cluster, &url).await).await?;

    cluster.net().kill_all(&["a3", "a4"])?;
    wait_for_health(ctx, &url, |status| status.health.quorum && status.health.peers_online == 3)
        .await?;
    let problems = fsck(&cluster, &url, 6).await?;
    let unavailable = paths(&problems, FsckState::Unavailable);
    ensure!(
        !paths(&problems, FsckState::UnderReplicated).is_empty(),
        "nothing is under-replicated"
    );
    let path = unavailable.first().context("nothing is unavailable")?;
    expect_error(ctx, &url, path, None, "unavailable").await?;
    wait_for_health(ctx, &url, |status| status.health.lost_objects == 0).await?;

    for name in ["a3", "a4"] {
        let remove = ["cluster", "remove", name, "--force"];
        shoal(&folder, &[&url], &remove[..3]).await?.expect(4)?;
        eventually(async || shoal(&folder, &[&url], &remove).await?.expect(0)).await?;
    }
    let problems = fsck(&cluster, &url, 7).await?;
    let lost = paths(&problems, FsckState::Lost);
    ensure!(lost == unavailable, "lost: {lost:?}, but unavailable before: {unavailable:?}");
    let is_lost = |problem: &&FsckProblem| problem.state == FsckState::Lost;
    let kinds = problems.iter().filter(is_lost).map(|one| (one.pinned_by.is_some(), one.current));
    ensure!(kinds.collect::<BTreeSet<_>>().len() == 3, "a kind is missing from {lost:?}");
    expect_loss_reported(ctx, &cluster, &other).await?;

    for (path, content) in &stored {
        if lost.contains(path) {
            expect_error(ctx, &other, path, None, "corrupt").await?;
            let by_cid = format!("blocks/{}", Cid::of(Codec::Raw, &content.slice(0, content.size)));
            expect_error(ctx, &cluster.url("a2")?, &by_cid, None, "corrupt").await?;
        } else {
            let read = call(ctx.http.request(Method::GET, &format!("{other}/api/v1/{path}"))).await;
            ensure!(read.done()?.body == content.slice(0, content.size), "{path} has wrong bytes");
        }
    }

    for (number, (path, content)) in
        stored.iter().filter(|(path, _)| lost.contains(path)).enumerate()
    {
        if number % 2 == 0 {
            ctx.http.upload(&url, *content).await?;
        } else {
            call(ctx.http.request(Method::DELETE, &format!("{url}/api/v1/{path}"))).await.done()?;
        }
    }
    wait_for_health(ctx, &other, |status| status.health.lost_objects == 0).await?;
    until(REPAIR_TIMEOUT, async || all_replicated(&cluster, &url).await).await?;
    ctx.note(format!("{} of {} versions and pins were lost", lost.len(), stored.len()));
    Ok(())
}

async fn lost_leaf(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(1).replicas(1)).await?;
    let (url, folder) = (cluster.url("a0")?, cluster.files()?);
    let [read, scrubbed] = [1, 2].map(|seed| Content { seed, size: 4 * MIB });
    let (path, _) = put(ctx, &url, "box/read", read).await?;
    put(ctx, &url, "box/scrubbed", scrubbed).await?;
    let corrupt_third_leaf = |cluster: &TestCluster, content: Content| {
        let leaf = Cid::of(Codec::Raw, &content.slice(2 * MIB, 3 * MIB));
        let record = records(&cluster.node("a0")?.data_dir)?.remove(&leaf);
        record.context("the leaf is in no segment")?.damage(Damage::Flip, 1)
    };

    corrupt_third_leaf(&cluster, read)?;
    expect_error(ctx, &url, &path, Some("bytes=2097152-2097160"), "corrupt").await?;
    expect_loss_reported(ctx, &cluster, &url).await?;
    expect_error(ctx, &url, &path, None, "corrupt").await?;
    let object = format!("{url}/api/v1/{path}");
    let head = ctx.http.request(Method::HEAD, &object).send().await?.status();
    ensure!(head == 502, "HEAD returned {head}");
    let intact = call(ctx.http.request(Method::GET, &object).header("range", "bytes=0-99")).await;
    ensure!(intact.done()?.body == read.slice(0, 100), "an intact range has wrong bytes");
    let download = shoal(&folder, &[&url], &["download", "box/read", "-o", "copy"]).await?;
    download.expect(7)?.expect_one_line(&["data loss"])?;
    cluster.net().restart("a0").await?;
    expect_loss_reported(ctx, &cluster, &url).await.context("after a restart")?;

    std::fs::write(folder.join("original"), read.slice(0, read.size))?;
    shoal(&folder, &[&url], &["upload", "original", "--to", "shoal://box/read"])
        .await?
        .expect(0)?;
    call(ctx.http.request(Method::GET, &object)).await.done()?;
    wait_for_health(ctx, &url, |status| status.health.lost_objects == 0).await?;

    corrupt_third_leaf(&cluster, scrubbed)?;
    shoal(&folder, &[&url], &["scrub", "start"]).await?.expect(0)?;
    expect_loss_reported(ctx, &cluster, &url).await.context("after a scrub")?;
    let listed = shoal(&folder, &[&url], &["fsck", "box"]).await?.expect(7)?.out;
    ensure!(listed.contains("box/scrubbed") && !listed.contains("box/read"), "{listed}");
    shoal(&folder, &[&url], &["fsck", "--delete-lost"]).await?.expect(0)?;
    wait_for_health(ctx, &url, |status| status.health.lost_objects == 0).await?;
    all_replicated(&cluster, &url).await
}

async fn put(ctx: &Ctx, url: &str, name: &str, content: Content) -> anyhow::Result<Stored> {
    let request = ctx.http.request(Method::PUT, &format!("{url}/api/v1/objects/{name}"));
    let object: Object =
        call(request.body(content.slice(0, content.size))).await.done()?.document()?;
    Ok((format!("objects/{name}?version={}", object.version.context("no version")?), content))
}

/// Runs `shoal fsck --json`, checks its exit status and returns the problems.
pub(super) async fn fsck(
    cluster: &TestCluster,
    url: &str,
    status: i32,
) -> anyhow::Result<Vec<FsckProblem>> {
    #[derive(Deserialize)]
    struct Report {
        problems: Vec<FsckProblem>,
    }
    let ended = shoal(&cluster.files()?, &[url], &["fsck", "--json"]).await?.expect(status)?;
    Ok(serde_json::from_str::<Report>(&ended.out)?.problems)
}

/// Fails unless `shoal fsck` finds no problem.
pub(super) async fn all_replicated(cluster: &TestCluster, url: &str) -> anyhow::Result<()> {
    let problems = fsck(cluster, url, 0).await?;
    ensure!(problems.is_empty(), "{} problems, such as {:?}", problems.len(), problems.first());
    Ok(())
}

fn paths(problems: &[FsckProblem], state: FsckState) -> BTreeSet<String> {
    let path = |problem: &FsckProblem| match (&problem.bucket, &problem.key, &problem.version) {
        (Some(bucket), Some(key), Some(version)) => {
            format!("objects/{bucket}/{key}?version={version}")
        }
        _ => format!("content/{}", problem.cid),
    };
    problems.iter().filter(|problem| problem.state == state).map(path).collect()
}

async fn expect_error(
    ctx: &Ctx,
    url: &str,
    path: &str,
    range: Option<&str>,
    kind: &str,
) -> anyhow::Result<()> {
    let mut request = ctx.http.request(Method::GET, &format!("{url}/api/v1/{path}"));
    if let Some(range) = range {
        request = request.header("range", range);
    }
    let body = request.send().await?.text().await?;
    let says_loss = body.contains("data loss");
    let is_expected =
        body.contains(&format!("\"kind\":\"{kind}\"")) && says_loss == (kind == "corrupt");
    ensure!(is_expected, "expected {kind} for {path}: {body:.300}");
    Ok(())
}

async fn wait_for_health(ctx: &Ctx, url: &str, holds: fn(&Status) -> bool) -> anyhow::Result<()> {
    eventually_within(REPAIR_TIMEOUT, async || {
        let status: Status = ctx.http.resource(url, "status").await?;
        ensure!(holds(&status), "{:?}", status.health);
        Ok(())
    })
    .await
}

async fn expect_loss_reported(ctx: &Ctx, cluster: &TestCluster, url: &str) -> anyhow::Result<()> {
    let has_loss = |status: &Status| {
        status.health.lost_objects > 0 && status.health.state == HealthState::Degraded
    };
    wait_for_health(ctx, url, has_loss).await?;
    for (command, status) in [(&["repair", "status"][..], 0), (&["doctor"], 8)] {
        let out = shoal(&cluster.files()?, &[url], command).await?.expect(status)?.out;
        ensure!(out.contains("objects with lost blocks"), "{command:?} printed {out}");
    }
    ensure!(
        ctx.http.metric(&cluster.url("a0")?, "shoal_lost_objects").await? > 0,
        "the metric is 0"
    );
    Ok(())
}

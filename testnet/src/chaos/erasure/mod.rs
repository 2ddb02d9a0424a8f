//! Coded buckets take less space, survive the losses that their class allows, and are refilled.

mod tree;

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use protocol_api::FsckState;

use self::tree::{BUCKET, Tree};
use super::client::shoal;
use super::context::{Ctx, TestCluster};
use super::fsck::{all_replicated, fsck};
use super::heal::REPAIR_TIMEOUT;
use super::views::{ensure_voters, leader, running_names};
use super::wait::{eventually, eventually_within, pause, until};
use crate::content::Content;
use crate::harness::UpOptions;

/// Both classes have a floor of 1.5.
const OVERHEAD_MAX: f64 = 1.6;

/// Class 2+1 on three peers.
pub(super) async fn three_peers(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = start(ctx, 3, 1).await?;
    let mut tree = Tree::upload(&cluster).await?;
    run(&cluster, &["bucket", "set", BUCKET, "--class", "4+2"], 4, "needs 6 peers").await?;
    convert(ctx, &cluster, &tree, "2+1").await?;
    run(&cluster, &["cluster", "drain", "a2"], 4, "class 2+1").await?;

    for (name, seed) in cluster.names().into_iter().zip(9000..) {
        let written = Content { seed, size: 1_500_000 };
        while_down(ctx, &mut cluster, &mut tree, &[&name], written).await?;
    }
    replace(ctx, &mut cluster, "a0").await?;
    cluster.net().kill("a1")?;
    tree.verify(ctx, &survivor(&mut cluster).await?).await.context("after a replacement")
}

/// Class 4+2 on seven peers of unequal size in three zones.
pub(super) async fn three_zones(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = start(ctx, 7, 3).await?;
    for (name, gigabytes) in cluster.names().iter().zip([4, 2, 3, 1, 5, 2, 2]) {
        run(&cluster, &["cluster", "set", name, "--capacity", &format!("{gigabytes}GB")], 0, "")
            .await?;
    }
    let mut tree = Tree::upload(&cluster).await?;
    run(&cluster, &["bucket", "set", BUCKET, "--class", "4+1"], 4, "zone").await?;
    convert(ctx, &cluster, &tree, "4+2").await?;

    // Each zone in turn, and two peers from different zones.
    let losses = [&["a0", "a3", "a6"][..], &["a1", "a4"], &["a2", "a5"], &["a0", "a5"]];
    for (names, seed) in losses.into_iter().zip(9000..) {
        while_down(ctx, &mut cluster, &mut tree, names, Content { seed, size: 1_500_000 }).await?;
    }
    // The eighth peer joins the zone of the second.
    replace(ctx, &mut cluster, "a1").await?;
    while_down(ctx, &mut cluster, &mut tree, &["a2", "a4"], Content { seed: 9100, size: 1 })
        .await?;

    // A coded block survives if it leaves out the lost peer of zone z0. Too few leave out the largest.
    let lost = ["a6", "a4", "a5"];
    cluster.net().kill_all(&lost)?;
    let url = survivor(&mut cluster).await?;
    let unreadable = tree.unreadable(ctx, &url).await;
    ensure!(tree.splits_coded_files(&unreadable), "the unreadable files are {unreadable:?}");
    ensure_named(&cluster, &url, (6, FsckState::Unavailable), &unreadable).await?;
    for name in lost {
        remove(&cluster, &url, name).await?;
    }
    ensure_named(&cluster, &url, (7, FsckState::Lost), &unreadable).await?;
    ctx.note(format!("three holders lost: fsck names the {} unreadable files", unreadable.len()));
    Ok(())
}

async fn start(ctx: &Ctx, peers: usize, zones: u16) -> anyhow::Result<TestCluster> {
    // Without a cache, every read decodes.
    let flags = ["--away", "10s", "--cache", "0"].map(ToOwned::to_owned).to_vec();
    let options = UpOptions { zones, flags, ..UpOptions::peers(peers) };
    let mut cluster = ctx.start_cluster(&options).await?;
    cluster.wait_for_voters(peers).await?;
    Ok(cluster)
}

/// Runs a command, which must exit with `status` and print `text` to standard error.
async fn run(
    cluster: &TestCluster,
    command: &[&str],
    status: i32,
    text: &str,
) -> anyhow::Result<()> {
    let ended = shoal(&cluster.files()?, &[&cluster.url("a0")?], command).await?.expect(status)?;
    ensure!(ended.err.contains(text), "{command:?} printed {}", ended.err);
    Ok(())
}

/// Changes the class, and waits until the file system has the space back.
async fn convert(ctx: &Ctx, cluster: &TestCluster, tree: &Tree, class: &str) -> anyhow::Result<()> {
    let before = tree.overhead(cluster)?;
    run(cluster, &["bucket", "set", BUCKET, "--class", class], 0, "").await?;
    let url = cluster.url("a0")?;
    let converted =
        until(REPAIR_TIMEOUT, async || ensure_converted(ctx, &url, BUCKET).await).await?;
    let mut after = before;
    let settled = until(REPAIR_TIMEOUT, async || {
        after = tree.overhead(cluster)?;
        ensure!(after < OVERHEAD_MAX, "large files take {after:.2} times their size");
        Ok(())
    });
    let settled = converted + settled.await?;
    ctx.note(format!(
        "class {class}: converted in {} s; large files take {after:.2} times their size after {} s, and took {before:.2}",
        converted.as_secs(),
        settled.as_secs()
    ));
    all_replicated(cluster, &url).await
}

/// Fails while a bucket has versions that are not in its class.
pub(super) async fn ensure_converted(ctx: &Ctx, url: &str, bucket: &str) -> anyhow::Result<()> {
    let shown = ctx.http.get(&format!("{url}/api/v1/buckets/{bucket}")).await?;
    let shown: serde_json::Value = serde_json::from_str(&shown)?;
    ensure!(shown["class"].is_string() && shown["conversion"].is_null(), "{shown}");
    Ok(())
}

/// Kills peers, reads everything and writes one more file, which is converted once they are back.
async fn while_down(
    ctx: &Ctx,
    cluster: &mut TestCluster,
    tree: &mut Tree,
    names: &[&str],
    written: Content,
) -> anyhow::Result<()> {
    cluster.net().kill_all(names)?;
    let url = survivor(cluster).await?;
    tree.add(ctx, &url, written).await?;
    tree.verify(ctx, &url).await.with_context(|| format!("without {names:?}"))?;
    cluster.net().restart_all(names).await?;
    until(REPAIR_TIMEOUT, async || ensure_converted(ctx, &url, BUCKET).await).await?;
    healed(cluster, &url).await
}

/// Destroys a peer, adds a new one and waits until it is refilled.
async fn replace(ctx: &Ctx, cluster: &mut TestCluster, name: &str) -> anyhow::Result<()> {
    cluster.net().kill(name)?;
    cluster.net().wipe(name)?;
    let url = survivor(cluster).await?;
    remove(cluster, &url, name).await?;
    let flags = ["--away", "10s", "--cache", "0", "--capacity", "3GB"].map(ToOwned::to_owned);
    let new = cluster.net().add(None, &flags).await?;
    healed(cluster, &url).await?;
    let held = ctx.http.metric(&cluster.url(&new)?, "shoal_store_blocks").await?;
    ensure!(held > 0, "{new} holds nothing");
    Ok(())
}

async fn remove(cluster: &TestCluster, url: &str, name: &str) -> anyhow::Result<()> {
    let remove = async || cluster.shoal(url, &["cluster", "remove", name]).await.map(drop);
    eventually(remove).await
}

/// Waits until every running peer votes and every block has all its replicas or fragments.
async fn healed(cluster: &mut TestCluster, url: &str) -> anyhow::Result<()> {
    let peers = running_names(cluster.net()).len();
    eventually_within(REPAIR_TIMEOUT, async || {
        pause(std::time::Duration::from_millis(500)).await;
        ensure_voters(cluster.net(), peers).await?;
        all_replicated(cluster, url).await
    })
    .await
}

/// Waits for a leader, and returns the URL of a running peer.
async fn survivor(cluster: &mut TestCluster) -> anyhow::Result<String> {
    leader(cluster.net()).await?;
    let name = running_names(cluster.net()).pop().context("no peer is running")?;
    cluster.url(&name)
}

/// Fails unless `shoal fsck` exits with this status and gives exactly these keys this state.
async fn ensure_named(
    cluster: &TestCluster,
    url: &str,
    (status, state): (i32, FsckState),
    keys: &BTreeSet<String>,
) -> anyhow::Result<()> {
    let problems = fsck(cluster, url, status).await?.into_iter();
    let named: BTreeSet<String> = problems
        .filter(|problem| problem.state == state)
        .filter_map(|problem| problem.key)
        .collect();
    ensure!(named == *keys, "fsck names {named:?} as {state:?}, but {keys:?} are unreadable");
    Ok(())
}

//! Two clusters: one publishes a whole bucket and a directory tree, and the other finds, reads and
//! imports them.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use anyhow::{Context, ensure};
use protocol_api::{Bucket, Cluster};
use protocol_base::limits::{BLOCK_PATH_LENGTH_MAX, BUCKET_SCAN_STEP};
use protocol_base::{Cid, Codec};
use reqwest::Method;

use super::catalogs::{counts, found_one};
use super::client::{CommandOutput, shoal};
use super::context::{Ctx, TestCluster};
use super::dataset::{HELD_BLOCKS, wait_for_sum};
use super::outcome::call;
use super::vectors::write;
use super::wait::{TIMEOUT, eventually};
use crate::content::Content;
use crate::harness::UpOptions;

/// Objects in the bucket: three steps of a scan.
const OBJECTS: u64 = 2 * BUCKET_SCAN_STEP as u64 + 10;

const INVALID: i32 = 2;
const NOT_FOUND: i32 = 3;
const CONFLICT: i32 = 4;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let options = UpOptions { clusters: 2, nodes: vec![3, 2], ..UpOptions::default() };
    let mut cluster = ctx.start_ready_cluster(&options).await?;
    bucket(ctx, &mut cluster).await.context("public bucket")?;
    directory(ctx, &mut cluster).await.context("public directory")
}

/// Runs a command against one peer and checks its exit status.
async fn exits(
    cluster: &TestCluster,
    peer: &str,
    status: i32,
    line: &str,
) -> anyhow::Result<CommandOutput> {
    let arguments: Vec<&str> = line.split(' ').collect();
    let ended = shoal(&cluster.files()?, &[&cluster.url(peer)?], &arguments).await?;
    ended.expect(status).with_context(|| format!("shoal {line}"))
}

async fn command(cluster: &TestCluster, peer: &str, line: &str) -> anyhow::Result<CommandOutput> {
    exits(cluster, peer, 0, line).await
}

async fn bucket(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<()> {
    let (files, a0, b0) = (cluster.files()?, cluster.url("a0")?, cluster.url("b0")?);
    fs::create_dir(files.join("charts"))?;
    for number in 0..OBJECTS {
        fs::write(files.join(format!("charts/chart-{number:04}")), format!("chart {number}"))?;
    }
    let last = Cid::of(Codec::Raw, format!("chart {}", OBJECTS - 1).as_bytes());
    command(cluster, "a0", "sync charts shoal://atlas").await?;
    command(cluster, "a0", "publish atlas/chart-0000").await?;

    let view: Cluster = ctx.http.resource(&a0, "cluster").await?;
    let leader = view.peers.iter().find(|peer| Some(&peer.peer_id) == view.leader.as_ref());
    let leader = leader.context("there is no leader")?.name.clone();
    let survivor = if leader == "a0" { "a1" } else { "a0" };
    command(cluster, survivor, "publish --bucket atlas").await?;
    cluster.net().kill(&leader)?;
    counts(ctx, &b0, "bucket:atlas", OBJECTS).await?;
    let details: Bucket = ctx.http.resource(&cluster.url(survivor)?, "buckets/atlas").await?;
    ensure!(details.public && !details.scanning, "{details:?}");
    cluster.net().restart(&leader).await?;
    let listed = command(cluster, survivor, "bucket ls").await?.out;
    ensure!(listed.contains("PUBLIC") && listed.contains("yes"), "{listed}");
    let shown = command(cluster, survivor, "stat atlas/chart-0001").await?.out;
    ensure!(shown.contains("public bucket"), "{shown}");
    command(cluster, "b0", &format!("cat {last}")).await?;

    // A sync adds, replaces and deletes objects. None may stay public once the bucket is private.
    fs::write(files.join("charts/lighthouse"), "new")?;
    fs::write(files.join("charts/chart-0001"), "changed")?;
    fs::remove_file(files.join("charts/chart-0002"))?;
    command(cluster, survivor, "sync charts shoal://atlas --delete").await?;
    // Each peer pulls catalogs by itself, so wait on the one that reads.
    let hit = found_one(ctx, &cluster.url("b1")?, "lighthouse", "lighthouse").await?;
    ensure!(
        command(cluster, "b1", &format!("cat {}", hit.cid)).await?.out == "new",
        "wrong content"
    );
    counts(ctx, &b0, "bucket:atlas", OBJECTS).await?;

    command(cluster, survivor, "unpublish --bucket atlas").await?;
    eventually(async || exits(cluster, "b0", NOT_FOUND, &format!("cat {last}")).await).await?;
    counts(ctx, &b0, "bucket:atlas", 1).await?;
    found_one(ctx, &b0, "bucket:atlas", "chart-0000").await?;
    command(cluster, survivor, "publish --bucket atlas").await?;
    counts(ctx, &b0, "bucket:atlas", OBJECTS).await
}

/// Creates a tree with a HAMT, symlinks, an empty directory and a file of several blocks.
fn create_tree(root: &Path) -> anyhow::Result<()> {
    for directory in ["wide", "empty", "nested/deeper"] {
        fs::create_dir_all(root.join(directory))?;
    }
    for number in 0..900 {
        fs::write(root.join(format!("wide/{number:0255}")), (number % 50).to_string())?;
    }
    write(&root.join("nested/deeper/large"), Content { seed: 7, size: (3 << 20) + 1 })?;
    symlink("nested/deeper/large", root.join("link"))?;
    Ok(symlink("/nowhere", root.join("nested/dangling"))?)
}

async fn directory(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<()> {
    let (files, b0) = (cluster.files()?, cluster.url("b0")?);
    create_tree(&files.join("survey"))?;
    let deep = files.join("abyss").join("d/".repeat(BLOCK_PATH_LENGTH_MAX + 1));
    fs::create_dir_all(deep)?;
    fs::write(files.join("secret"), "secret")?;
    let secret = command(cluster, "a0", "upload secret --to shoal://trees/secret").await?;
    let upload = "upload survey --to shoal://trees/survey --tree --tag sea=kattegat";
    let root = command(cluster, "a0", upload).await?.cid()?.to_owned();
    exits(cluster, "b0", NOT_FOUND, &format!("download {root} --import shoal://kept/survey"))
        .await?;
    command(cluster, "a0", "publish trees/survey").await?;
    command(cluster, "a0", "upload abyss --to shoal://trees/abyss --tree --public").await?;

    // This import fails after it has stored blocks.
    let abyss = found_one(ctx, &b0, "abyss", "abyss").await?.cid;
    let import = format!("download {abyss} --import shoal://kept/abyss");
    exits(cluster, "b0", INVALID, &import).await?.expect_one_line(&["blocks deep"])?;
    exits(cluster, "b0", NOT_FOUND, "ls kept").await?;
    for peer in ["b0", "b1"] {
        let url = cluster.url(peer)?;
        wait_for_sum(&ctx.http, &[&url], HELD_BLOCKS, 0..=0, TIMEOUT).await?;
    }

    let hit = found_one(ctx, &b0, "survey type:inode/directory", "survey").await?;
    ensure!(hit.cid == root, "{hit:?}");
    let below = format!("{b0}/api/v1/blocks/{}?below={root}", secret.cid()?);
    call(ctx.http.request(Method::GET, &below))
        .await
        .answered()?
        .expect_problem(404, "not_found")?;
    command(cluster, "b0", &format!("download {root} --import shoal://kept/survey")).await?;
    cluster.net().kill_all(&["a0", "a1", "a2"])?;

    let shown = command(cluster, "b1", "stat kept/survey").await?.out;
    ensure!(shown.contains("sea=kattegat") && !shown.contains("public"), "{shown}");
    command(cluster, "b1", "download kept/survey -o copy").await?;
    // Equal CIDs mean equal names, contents, symlinks and empty directories.
    let copy = command(cluster, "b1", "upload --pin copy").await?;
    ensure!(copy.cid()? == root, "the downloaded tree differs");
    ensure!(
        fs::read_link(files.join("copy/link"))? == Path::new("nested/deeper/large"),
        "bad link"
    );

    command(cluster, "b1", "sync copy shoal://kept/files").await?;
    let freeze = "freeze kept/files --to kept/release";
    ensure!(command(cluster, "b0", freeze).await?.out.trim() == root, "the frozen tree differs");
    exits(cluster, "b0", CONFLICT, freeze).await?;

    command(cluster, "b1", "user create ann --restricted=false").await?;
    command(cluster, "b1", "bucket set kept --private=false").await?;
    let granted = command(cluster, "b1", "grant kept --user ann --read").await?;
    granted.expect_one_line(&["ann is unrestricted"]).map(drop)
}

//! Restores a 2+1 bucket that lost two of its three peers, from its folder or from a second cluster.

use std::fs;

use anyhow::{Context, ensure};
use serde_json::Value;
use tokio::io::AsyncWriteExt;

use super::site::Site;
use crate::chaos::client::{self, CommandOutput};
use crate::chaos::context::Ctx;
use crate::chaos::sync_watch::chain::{ensure_equal, read_tree};
use crate::chaos::wait::{TIMEOUT, eventually, eventually_within, until};
use crate::content::Content;

const MIB: u64 = 1 << 20;

/// Empty, inline, replicated, coded and resumable files. The two photos have the same content.
const FILES: [(&str, Content); 9] = [
    ("empty", Content { seed: 1, size: 0 }),
    ("notes/für später.txt", Content { seed: 2, size: 900 }),
    ("notes/old/draft", Content { seed: 3, size: 70_000 }),
    ("photos/a.jpg", Content { seed: 4, size: 700_000 }),
    ("photos/copy of a.jpg", Content { seed: 4, size: 700_000 }),
    ("video/long", Content { seed: 5, size: 32 * MIB + 123 }),
    ("edited", Content { seed: 6, size: 2 * MIB }),
    ("renamed", Content { seed: 7, size: 3 * MIB }),
    ("deleted", Content { seed: 8, size: 2 * MIB }),
];

const PUSH: &str = "sync tree shoal://files --to-profile home --delete";
const MIRROR: &str =
    "sync shoal://files shoal://files --from-profile home --to-profile offsite --delete";
const MIRROR_BACK: &str =
    "sync shoal://files shoal://files --from-profile offsite --to-profile home";

pub(in crate::chaos) async fn from_folder(ctx: &Ctx) -> anyhow::Result<()> {
    Box::pin(drill(ctx, PUSH)).await
}

pub(in crate::chaos) async fn from_cluster(ctx: &Ctx) -> anyhow::Result<()> {
    Box::pin(drill(ctx, MIRROR_BACK)).await
}

async fn drill(ctx: &Ctx, restore: &str) -> anyhow::Result<()> {
    let mut home = Site::start(ctx, 3, &["--grace", "1s"]).await?;
    let offsite = Site::start(ctx, 1, &[]).await?;
    log_in(&home, &home, "home").await?;
    log_in(&home, &offsite, "offsite").await?;
    fill(&home).await?;

    home.replace_majority().await?;

    // A change that the survivor missed must outlast a mirror that nobody stopped.
    fs::write(home.files().join("tree/late"), "late")?;
    run(&home, "upload tree/late --to shoal://files/late --profile offsite").await?.expect(0)?;
    run(&home, MIRROR).await?.expect(4)?.expect_one_line(&["recovered"])?;

    // No read or fsck has told the cluster what it lost.
    let summary = json(&home, restore).await?;
    ensure!(summary["transferred"] == 6 && summary["unchanged"] == 3, "{summary}");
    read_back(&home, "restored").await?;
    remove_lost_versions(&home).await?;
    run(&home, "gc --resume --profile home").await?.expect(0)?;
    wait_until_healthy(&home).await?;
    let is_well = async || run(&home, "doctor --profile home").await?.expect(0).map(drop);
    until(3 * TIMEOUT, is_well).await?;
    for line in [restore, MIRROR] {
        let summary = json(&home, line).await?;
        ensure!(summary["transferred"] == 0 && summary["deleted"] == 0, "{summary}");
    }
    read_back(&home, "collected").await?;

    run(&home, "rm -r files/ --profile home").await?.expect(0)?;
    run(&home, "rm -r --deleted files/ --profile home").await?.expect(0)?;
    wait_for_usage(&home, 0).await.context("deleted data must free its space")
}

/// Syncs the tree to both clusters, and leaves an older version and a deleted file in the first.
async fn fill(home: &Site) -> anyhow::Result<()> {
    let tree = home.files().join("tree");
    for (path, content) in FILES {
        fs::create_dir_all(tree.join(path).parent().context("the file has no directory")?)?;
        fs::write(tree.join(path), content.slice(0, content.size))?;
    }
    let create = "bucket create files --class 2+1 --keep-deleted 30d --profile home";
    eventually(async || run(home, create).await?.expect(0)).await?;
    json(home, PUSH).await?;
    fs::write(tree.join("edited"), Content { seed: 9, size: MIB }.slice(0, MIB))?;
    fs::rename(tree.join("renamed"), tree.join("video/short"))?;
    fs::remove_file(tree.join("deleted"))?;
    json(home, PUSH).await?;
    json(home, MIRROR).await?;
    wait_until_healthy(home).await?;
    // The survivor must hold only fragments of the large files: half of 40.7 MiB, and the small files.
    wait_for_usage(home, 20 * MIB + 600_000).await
}

/// Removes the two lost versions that no copy has: the deleted file, and the first of the edited one.
async fn remove_lost_versions(home: &Site) -> anyhow::Result<()> {
    let report = run(home, "fsck --json --profile home").await?.expect(7)?;
    let report: Value = serde_json::from_str(&report.out)?;
    let problems = report["problems"].as_array().context("no problems")?.iter();
    let lost: Vec<&Value> = problems.filter(|problem| problem["state"] == "lost").collect();
    ensure!(lost.iter().map(|it| &it["key"]).eq(["deleted", "edited"]), "{report}");
    run(home, "fsck --delete-lost --profile home").await?.expect(0).map(drop)
}

async fn wait_until_healthy(home: &Site) -> anyhow::Result<()> {
    let is_healthy = async || {
        let bucket = json(home, "bucket show files --profile home").await?;
        ensure!(bucket["class"] == "2+1" && bucket["conversion"].is_null(), "{bucket}");
        let report = json(home, "fsck --profile home").await?;
        ensure!(report["problems"] == Value::Array(Vec::new()), "{report}");
        Ok(())
    };
    eventually_within(3 * TIMEOUT, is_healthy).await
}

async fn wait_for_usage(home: &Site, bytes_max: u64) -> anyhow::Result<()> {
    let is_freed = async || {
        let peers = json(home, "cluster peers --profile home").await?;
        let is_within = |peer: &Value| peer["used"].as_u64().is_some_and(|used| used <= bytes_max);
        ensure!(peers.as_array().context("no peers")?.iter().all(is_within), "{peers}");
        Ok(())
    };
    eventually_within(3 * TIMEOUT, is_freed).await
}

async fn read_back(home: &Site, directory: &str) -> anyhow::Result<()> {
    json(home, &format!("sync shoal://files {directory} --from-profile home")).await?;
    ensure_equal(
        &read_tree(&home.files().join(directory))?,
        &read_tree(&home.files().join("tree"))?,
    )
}

/// Saves a profile for `site` where the commands of `home` run.
async fn log_in(home: &Site, site: &Site, profile: &str) -> anyhow::Result<()> {
    let mut login =
        client::start("shoal", home.files(), &["login", site.url(0), "--profile", profile])?;
    login.stdin.take().context("no input")?.write_all(site.client.token.as_bytes()).await?;
    client::end(login).await?.expect(0).map(drop)
}

async fn run(home: &Site, line: &str) -> anyhow::Result<CommandOutput> {
    client::shoal(home.files(), &[], &line.split(' ').collect::<Vec<_>>()).await
}

async fn json(home: &Site, line: &str) -> anyhow::Result<Value> {
    let output = run(home, &format!("{line} --json")).await?.expect(0);
    Ok(serde_json::from_str(&output.with_context(|| line.to_owned())?.out)?)
}

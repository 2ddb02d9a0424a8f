//! Backs up a messy directory tree and restores it while peers are killed, and resumes uploads.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, symlink};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use node_fakes::proxy::Proxy;
use reqwest::Method;
use serde_json::Value;
use tokio::process::Child;

use super::client::{CommandOutput, end, shoal, start};
use super::context::{Ctx, TestCluster};
use super::scale::scaled;
use super::vectors::write;
use super::wait::pause;
use crate::content::Content;
use crate::harness::{UpOptions, tokens};

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(3)).await?;
    round_trip(&mut cluster).await.context("round trip")?;
    resume(ctx, &cluster).await.context("resumed upload")?;
    failed_writes(ctx, &cluster).await.context("failed writes")
}

/// Runs a command against all peers and returns its JSON output.
async fn json(cluster: &TestCluster, line: &str) -> anyhow::Result<Value> {
    let urls = cluster.urls();
    let urls: Vec<_> = urls.iter().map(String::as_str).collect();
    let arguments: Vec<_> = line.split(' ').chain(["--json"]).collect();
    let ended = shoal(&cluster.files()?, &urls, &arguments).await?;
    Ok(serde_json::from_str(&ended.expect(0).context(line.to_owned())?.out)?)
}

async fn round_trip(cluster: &mut TestCluster) -> anyhow::Result<()> {
    let files = cluster.files()?;
    let long = "n".repeat(255);
    let odd = [".hidden/x", "a b/c%2F?#+&", "ünï/日本", "line\nbreak", "back\\slash", "-rf", &long];
    let plain = (0..scaled(120, 5000)).map(|i| format!("d{}/f{i}", i % 7));
    let mut tree = BTreeMap::new();
    for (seed, name) in (0..).zip(odd.map(str::to_owned).into_iter().chain(plain)) {
        let size = if seed % 60 == 1 { 2 << 20 } else { u64::from(seed % 60) * 999 };
        let path = files.join("tree").join(&name);
        fs::create_dir_all(path.parent().context("no parent")?)?;
        write(&path, Content { seed, size })?;
        tree.insert(name, Content { seed, size });
    }
    symlink(".", files.join("tree/loop"))?;
    symlink("nothing", files.join("tree/dangling"))?;
    json(cluster, "upload tree/-rf --to shoal://backup/tree-sibling").await?;

    let (up, down) = ("sync tree shoal://backup/tree --delete", "sync shoal://backup/tree out");
    for (line, after) in [(up, 1 << 20), (down, 4 << 10)] {
        let line =
            format!("{line} --endpoint {} --endpoint {}", cluster.url("a1")?, cluster.url("a2")?);
        let client = ProxiedClient::new(cluster).await?;
        client.run(&files, &line, after, |_| cluster.net().kill("a0")).await?.0.expect(0)?;
        cluster.net().restart("a0").await?;
    }
    json(cluster, "cp -r backup/tree backup/copy").await?;
    json(cluster, "mv -r backup/copy backup/moved").await?;
    json(cluster, "download -r backup/moved").await?;
    for (name, content) in &tree {
        for top in ["out", "moved"] {
            let restored = fs::read(files.join(top).join(name))?;
            ensure!(restored == content.slice(0, content.size), "{top}/{name} differs");
        }
    }
    let before = json(cluster, "ls -r backup").await?;
    let objects = before["objects"].as_array().map(Vec::len);
    let with_symlinks = tree.len() + 2;
    ensure!(objects == Some(2 * with_symlinks + 1), "{objects:?} objects are stored");
    for line in [up, down] {
        let summary = json(cluster, line).await?;
        ensure!(summary["transferred"] == 0 && summary["unchanged"] == with_symlinks, "{summary}");
    }
    ensure!(json(cluster, "ls -r backup").await? == before, "the second sync created versions");

    // New content with the same size and mtime is found, and the object keeps its labels.
    json(cluster, "upload tree/d0/f0 --to shoal://backup/tree/d0/f0 --tag a=1 --public").await?;
    overwrite(&files.join("tree/d0/f0"), 0)?;
    ensure!(json(cluster, up).await?["transferred"] == 1, "the edit was not uploaded");
    let object = json(cluster, "stat backup/tree/d0/f0").await?;
    ensure!(object["tags"]["a"] == "1" && object["public"] == true, "labels were lost: {object}");
    Ok(())
}

/// Changes a few bytes in place and restores the modification time.
fn overwrite(path: &Path, offset: u64) -> anyhow::Result<()> {
    let file = File::options().write(true).open(path)?;
    let modified = file.metadata()?.modified()?;
    file.write_all_at(b"changed", offset)?;
    Ok(file.set_modified(modified)?)
}

async fn resume(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<()> {
    let (files, size) = (cluster.files()?, scaled(128 << 20, 1 << 30));
    fs::create_dir(files.join("large"))?;
    let (path, content) = (files.join("large/disk"), Content { seed: 7777, size });
    write(&path, content)?;
    overwrite(&path, size / 2)?;
    let client = ProxiedClient::new(cluster).await?;
    let line = "sync large shoal://backup/large";
    let (killed, _) =
        client.run(&files, line, size / 10 * 8, |child| Ok(child.start_kill()?)).await?;
    ensure!(killed.status.is_none(), "the client ended before it was killed");
    // The file changes between the runs, in a part that was already sent.
    write(&path, content)?;
    let line = "upload large/disk --to shoal://backup/large/disk";
    let client = ProxiedClient::new(cluster).await?;
    let (resumed, sent) = client.run(&files, line, 0, |_| Ok(())).await?;
    ctx.http.check(&cluster.url("a1")?, resumed.expect(0)?.cid()?, content).await?;
    ctx.note(format!("the resumed upload sent {sent} of {size} bytes"));
    ensure!(sent <= size / 10 * 3, "the resumed upload sent {sent} of {size} bytes");
    Ok(())
}

async fn failed_writes(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<()> {
    let files = cluster.files()?;
    json(cluster, "upload tree/-rf --to shoal://backup/good").await?;
    let before = json(cluster, "versions backup/good").await?;
    for line in [
        "upload large/disk --to shoal://backup/good",
        "upload large/disk --to shoal://backup/good --replicas 3",
        "update large/disk backup/good",
        "write backup/good large/disk --offset 0",
        "append backup/good large/disk",
    ] {
        let rewrite = |_: &mut Child| overwrite(&files.join("large/disk"), 0);
        let client = ProxiedClient::new(cluster).await?;
        let (ended, _) = client.run(&files, line, 1 << 20, rewrite).await?;
        ended.expect(4).context(line)?.expect_one_line(&["changed while it was read"])?;
    }
    let url = format!("{}/api/v1/objects/backup/good", cluster.url("a0")?);
    for (method, url) in [(Method::PATCH, format!("{url}?append")), (Method::PUT, url)] {
        let of_hello = "sha-256=:LPJNul+wow4m6DsqxbninhsWHlwfp0JecwQzYpOLmCQ=:";
        let request = ctx.http.request(method, &url).header("content-digest", of_hello);
        let status = request.body("jello").send().await?.status();
        ensure!(status == 400, "a wrong digest got {status}");
    }
    ensure!(json(cluster, "versions backup/good").await? == before, "the object changed");
    Ok(())
}

/// Runs the client once through a proxy to `a0`. A second run would also count the bytes that the
/// first one left in its sockets.
struct ProxiedClient {
    proxy: Proxy,
    token: String,
}

impl ProxiedClient {
    async fn new(cluster: &TestCluster) -> anyhow::Result<Self> {
        let url = cluster.url("a0")?;
        let token = tokens::of(&url).context("no token")?;
        Ok(Self { proxy: Proxy::start(&url, None).await?, token })
    }

    /// Injects `fault` once the client has sent `after` bytes. Returns its output and the bytes that it sent.
    async fn run(
        self,
        directory: &Path,
        line: &str,
        after: u64,
        fault: impl FnOnce(&mut Child) -> anyhow::Result<()>,
    ) -> anyhow::Result<(CommandOutput, u64)> {
        let Self { proxy, token } = self;
        let url = format!("http://{}", proxy.address);
        let mut arguments: Vec<_> = line.split(' ').collect();
        arguments.splice(1..1, ["--endpoint", &url, "--token", &token]);
        proxy.set_limit(after);
        let mut child = start("shoal", directory, &arguments)?;
        while !proxy.is_at_limit() {
            ensure!(child.try_wait()?.is_none(), "`{line}` ended early: {}", end(child).await?.err);
            pause(Duration::from_millis(10)).await;
        }
        fault(&mut child)?;
        proxy.set_limit(u64::MAX);
        let ended = end(child).await?;
        (0..proxy.connections()).for_each(|number| proxy.cut(number));
        Ok((ended, proxy.sent()))
    }
}

//! Backs up a messy directory tree and restores it while peers are killed, and resumes uploads.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, symlink};
use std::path::Path;

use anyhow::{Context, ensure};
use futures::stream::{FuturesUnordered, StreamExt};
use reqwest::Method;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Child;
use tokio::sync::watch;

use super::client::{CommandOutput, end, shoal, start};
use super::context::{Ctx, TestCluster};
use super::scale::scaled;
use super::vectors::write;
use crate::content::Content;
use crate::harness::{UpOptions, tokens};

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster =
        ctx.start_cluster(&UpOptions { nodes: vec![3], ..UpOptions::default() }).await?;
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
    json(cluster, "upload tree/-rf --to backup/tree-sibling").await?;

    let (up, down) = ("sync tree shoal://backup/tree --delete", "sync shoal://backup/tree out");
    for (line, after) in [(up, 1 << 20), (down, 4 << 10)] {
        let line =
            format!("{line} --endpoint {} --endpoint {}", cluster.url("a1")?, cluster.url("a2")?);
        let proxy = Proxy::bind(cluster).await?;
        proxy.run(&files, &line, after, |_| cluster.net().kill("a0")).await?.0.expect(0)?;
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
    ensure!(objects == Some(2 * tree.len() + 1), "{objects:?} objects are stored");
    for line in [up, down] {
        let summary = json(cluster, line).await?;
        ensure!(summary["transferred"] == 0 && summary["unchanged"] == tree.len(), "{summary}");
    }
    ensure!(json(cluster, "ls -r backup").await? == before, "the second sync created versions");

    // New content with the same size and mtime is found, and the object keeps its labels.
    json(cluster, "upload tree/d0/f0 --to backup/tree/d0/f0 --tag a=1 --public").await?;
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
    let proxy = Proxy::bind(cluster).await?;
    let line = "sync large shoal://backup/large";
    let (killed, _) =
        proxy.run(&files, line, size / 10 * 8, |child| Ok(child.start_kill()?)).await?;
    ensure!(killed.status.is_none(), "the client ended before it was killed");
    // The file changes between the runs, in a part that was already sent.
    write(&path, content)?;
    let line = "upload large/disk --to backup/large/disk";
    let (resumed, sent) = proxy.run(&files, line, 0, |_| Ok(())).await?;
    ctx.http.check(&cluster.url("a1")?, resumed.expect(0)?.cid()?, content).await?;
    ctx.note(format!("the resumed upload sent {sent} of {size} bytes"));
    ensure!(sent <= size / 10 * 3, "the resumed upload sent {sent} of {size} bytes");
    Ok(())
}

async fn failed_writes(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<()> {
    let files = cluster.files()?;
    json(cluster, "upload tree/-rf --to backup/good").await?;
    let before = json(cluster, "versions backup/good").await?;
    let proxy = Proxy::bind(cluster).await?;
    for line in [
        "upload large/disk --to backup/good",
        "upload large/disk --to backup/good --replicas 3",
        "update large/disk backup/good",
        "write backup/good large/disk --offset 0",
        "append backup/good large/disk",
    ] {
        let rewrite = |_: &mut Child| overwrite(&files.join("large/disk"), 0);
        let (ended, _) = proxy.run(&files, line, 1 << 20, rewrite).await?;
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

/// A TCP proxy in front of `a0` that counts the bytes a client sends.
struct Proxy {
    listener: TcpListener,
    peer_url: String,
}

impl Proxy {
    async fn bind(cluster: &TestCluster) -> anyhow::Result<Self> {
        Ok(Self { listener: TcpListener::bind("127.0.0.1:0").await?, peer_url: cluster.url("a0")? })
    }

    /// Runs a command through the proxy and calls `fault` once it has sent `after` bytes.
    /// Returns how it ended and how many bytes it sent.
    async fn run(
        &self,
        directory: &Path,
        line: &str,
        after: u64,
        fault: impl FnOnce(&mut Child) -> anyhow::Result<()>,
    ) -> anyhow::Result<(CommandOutput, u64)> {
        let url = format!("http://{}", self.listener.local_addr()?);
        let token = tokens::of(&self.peer_url).context("no token")?;
        let mut arguments: Vec<_> = line.split(' ').collect();
        arguments.splice(1..1, ["--endpoint", &url, "--token", &token]);
        let mut child = start("shoal", directory, &arguments)?;
        let (counter, mut sent) = watch::channel(0);
        let mut client = std::pin::pin!(async {
            let is_reached = tokio::select! {
                reached = sent.wait_for(|sent| *sent >= after) => reached.is_ok(),
                _ = child.wait() => false,
            };
            ensure!(is_reached, "`{line}` ended early: {}", end(child).await?.err);
            fault(&mut child)?;
            end(child).await
        });
        let mut connections = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased; // the fault comes before any more bytes pass
                ended = &mut client => return Ok((ended?, *counter.borrow())),
                accepted = self.listener.accept() => connections.push(self.relay(accepted?.0, &counter)),
                Some(_) = connections.next() => {}
            }
        }
    }

    async fn relay(&self, mut client: TcpStream, sent: &watch::Sender<u64>) -> std::io::Result<()> {
        let mut peer = TcpStream::connect(self.peer_url.trim_start_matches("http://")).await?;
        client.set_nodelay(true)?;
        peer.set_nodelay(true)?;
        let ((mut from_client, mut to_client), (mut from_peer, mut to_peer)) =
            (client.split(), peer.split());
        let requests = async {
            let mut buffer = vec![0; 64 << 10];
            while let count @ 1.. = from_client.read(&mut buffer).await? {
                sent.send_modify(|sent| *sent += count as u64);
                to_peer.write_all(&buffer[..count]).await?;
            }
            Ok(())
        };
        tokio::select! {
            ended = requests => ended,
            ended = tokio::io::copy(&mut from_peer, &mut to_client) => ended.map(drop),
        }
    }
}

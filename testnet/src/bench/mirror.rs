//! Traffic, time and client memory of a sync between two clusters, before and after an append.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde::Serialize;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::task::JoinHandle;

use super::client;
use super::report::Table;
use super::scratch::Scratch;
use crate::content::Content;
use crate::harness::{Testnet, UpOptions, program};
use crate::process;

pub(super) const SIZE_DEFAULT: u64 = 1 << 30;

const APPENDED_BYTES: u64 = 1 << 20;

/// The target for the traffic with either cluster after the append.
const APPEND_TRAFFIC_BYTES_MAX: u64 = 5 << 20;

/// The cost of one `shoal sync`. Traffic counts both directions, including HTTP headers.
#[derive(Clone, Copy, Debug, Serialize)]
struct Cost {
    seconds: f64,
    peak_bytes: u64,
    source_bytes: u64,
    destination_bytes: u64,
}

/// The results.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Mirror {
    size_bytes: u64,
    first: Cost,
    append: Cost,
}

impl Mirror {
    pub(super) fn holds(&self) -> bool {
        self.append.source_bytes.max(self.append.destination_bytes) < APPEND_TRAFFIC_BYTES_MAX
    }

    pub(super) fn tables(&self) -> Vec<Table> {
        let title =
            format!("mirror: {} MiB, one peer each, restricted users", self.size_bytes >> 20);
        let columns = ["sync", "seconds", "source MiB", "destination MiB", "peak MiB"];
        let mut table = Table::new(title, &columns);
        let mebibytes = |bytes: u64| format!("{:.2}", bytes as f64 / f64::from(1 << 20));
        for (name, cost) in [("first", self.first), ("after appending 1 MiB", self.append)] {
            table.row([
                name.to_owned(),
                format!("{:.1}", cost.seconds),
                mebibytes(cost.source_bytes),
                mebibytes(cost.destination_bytes),
                (cost.peak_bytes >> 20).to_string(),
            ]);
        }
        let verdict = if self.holds() { "met" } else { "MISSED" };
        table.remark(format!("target of {} MiB: {verdict}", APPEND_TRAFFIC_BYTES_MAX >> 20));
        vec![table]
    }
}

pub(super) async fn run(scratch: &Scratch, size: u64) -> anyhow::Result<Mirror> {
    let options = UpOptions { clusters: 2, nodes: vec![1, 1], replicas: 1, ..UpOptions::default() };
    let net = Testnet::up(&scratch.path().join("mirror"), &options).await?;
    let measured = async {
        let (source, destination) = (net.state().node("a0")?, net.state().node("b0")?);
        measure(scratch, size, &source.http, &destination.http).await
    }
    .await;
    net.down()?;
    measured
}

async fn measure(
    scratch: &Scratch,
    size: u64,
    source: &str,
    destination: &str,
) -> anyhow::Result<Mirror> {
    let home = scratch.path().join("mirror-client");
    fs::create_dir_all(home.join("shoal"))?;
    let path = home.join("shoal/profiles.toml");
    let mut profiles = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let relays = [Relay::start(source).await?, Relay::start(destination).await?];
    for (name, url, relay) in [("from", source, &relays[0]), ("to", destination, &relays[1])] {
        client::run(url, &["user", "create", "copier", "--restricted"]).await?;
        client::run(url, &["bucket", "create", "data", "--owner", "copier"]).await?;
        let token = field(url, &["key", "create", "--user", "copier", "--json"], "token").await?;
        writeln!(profiles, "[{name}]\nendpoints = [\"{}\"]\ntoken = \"{token}\"", relay.url)?;
    }

    let file = scratch.write("mirror-source", Content { seed: 43, size })?;
    let arguments = ["upload", text(&file)?, "--to", "data/object"];
    client::run_with_cache(source, &arguments, Some(home.as_path())).await?;
    let first = sync(&home, &relays).await?;
    let file = scratch.write("mirror-source", Content { seed: 44, size: APPENDED_BYTES })?;
    client::run(source, &["append", "data/object", text(&file)?]).await?;
    let append = sync(&home, &relays).await?;

    let stat = ["stat", "data/object", "--json"];
    let cids = [field(source, &stat, "cid").await?, field(destination, &stat, "cid").await?];
    ensure!(cids[0] == cids[1], "the clusters have different CIDs: {cids:?}");
    Ok(Mirror { size_bytes: size, first, append })
}

/// Runs a command as the administrator, and returns a string field of its JSON output.
async fn field(url: &str, arguments: &[&str], name: &str) -> anyhow::Result<String> {
    let output: Value = serde_json::from_slice(&client::run(url, arguments).await?.stdout)?;
    Ok(output[name].as_str().with_context(|| format!("shoal printed no {name}"))?.to_owned())
}

fn text(path: &Path) -> anyhow::Result<&str> {
    path.to_str().context("the scratch directory is not Unicode")
}

async fn sync(home: &Path, relays: &[Relay; 2]) -> anyhow::Result<Cost> {
    let (home, start) = (std::path::absolute(home)?, Instant::now());
    let mut child = Command::new(program("shoal")?)
        .args(["sync", "shoal://data", "shoal://data", "--from-profile=from", "--to-profile=to"])
        .env("XDG_CONFIG_HOME", &home)
        .env("XDG_CACHE_HOME", &home)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .context("cannot start shoal")?;
    let (pid, mut peak_bytes) = (child.id().context("shoal exited immediately")?, 0);
    while !process::has_ended(pid) {
        peak_bytes = process::peak_bytes(pid).unwrap_or(0).max(peak_bytes);
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    let status = child.wait().await?;
    ensure!(status.success(), "shoal sync: {status}");
    let [source_bytes, destination_bytes] =
        relays.each_ref().map(|relay| relay.bytes.swap(0, Ordering::Relaxed));
    Ok(Cost { seconds: start.elapsed().as_secs_f64(), peak_bytes, source_bytes, destination_bytes })
}

/// A TCP proxy in front of a peer that counts the bytes in both directions.
struct Relay {
    url: String,
    bytes: Arc<AtomicU64>,
    task: JoinHandle<()>,
}

impl Relay {
    async fn start(peer_url: &str) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        let (peer, bytes) =
            (peer_url.trim_start_matches("http://").to_owned(), Arc::new(AtomicU64::new(0)));
        let counter = Arc::clone(&bytes);
        let task = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(relay(client, peer.clone(), Arc::clone(&counter)));
            }
        });
        Ok(Self { url, bytes, task })
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn relay(mut client: TcpStream, peer: String, bytes: Arc<AtomicU64>) -> std::io::Result<()> {
    let mut peer = TcpStream::connect(peer).await?;
    client.set_nodelay(true)?;
    peer.set_nodelay(true)?;
    let ((from_client, to_client), (from_peer, to_peer)) = (client.split(), peer.split());
    tokio::select! {
        biased; // either direction ends the connection
        ended = forward(from_client, to_peer, &bytes) => ended,
        ended = forward(from_peer, to_client, &bytes) => ended,
    }
}

async fn forward(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    bytes: &AtomicU64,
) -> std::io::Result<()> {
    let mut buffer = vec![0; 256 << 10];
    while let count @ 1.. = from.read(&mut buffer).await? {
        bytes.fetch_add(count as u64, Ordering::Relaxed);
        to.write_all(&buffer[..count]).await?;
    }
    Ok(())
}

//! Sends malformed input to a test daemon's HTTP port and peer port, and stores malformed blocks.
//!
//! Each input is sent once and its response is checked. The cheap inputs are then repeated while
//! memory use and log growth are measured. The `node` crate tests input that follows a handshake.

mod blocks;
mod requests;
mod wire;

use std::path::Path;

use anyhow::{Context, bail, ensure};
use futures::StreamExt;
use futures::stream;
use tokio::net::TcpStream;

use self::requests::{Request, requests};
use self::wire::Wire;
use super::context::{Ctx, TestCluster};
use super::wait::{Stopwatch, eventually};
use crate::content::Content;
use crate::harness::{UpOptions, tokens};
use crate::http::Http;
use crate::process::resident_bytes;

/// Repetitions per port. A quarter of them end an HTTP connection with an error. That exceeds the
/// daemon's connection limit, so leaked connection slots would show.
const ROUNDS: usize = 5000;

const CONCURRENCY: usize = 16;

/// Connections left open partway through a request head or a handshake.
const HELD: usize = 100;

/// Allowed growth in resident memory over all rounds.
const GROWTH_BYTES_MAX: u64 = 32 << 20;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(2).replicas(2)).await?;
    let known = Content { seed: 1, size: (3 << 20) + 1 };
    let cid = ctx.http.upload(&cluster.url("a1")?, known).await?.cid;
    let target = Target::of(&cluster, "a0")?;
    let token = tokens::of(&cluster.url("a0")?).context("the cluster has no token")?;
    let requests = requests(&cid, &token);
    let inputs = requests.len() + Wire::ALL.len() + blocks::COUNT;
    ensure!(inputs >= 30, "{inputs} inputs are too few");
    let watch = Stopwatch::start();
    let lines_before = log_lines(&target.log)?;

    // Send each input once.
    let mut faults = Vec::new();
    for request in &requests {
        if let Err(error) = try_request(&target, request).await {
            faults.push(format!("{}: {error:#}", request.name));
        }
        cluster.ensure_running("a0").with_context(|| request.name.clone())?;
    }
    ensure!(faults.is_empty(), "{} wrong responses:\n    {}", faults.len(), faults.join("\n    "));
    for wire in Wire::ALL {
        let tried = wire.send(target.peer_port).await;
        tried.and_then(|_| cluster.ensure_running("a0")).with_context(|| format!("{wire:?}"))?;
    }
    blocks::run(ctx, &target.url).await.context("malformed blocks")?;
    works(&cluster, known, &cid).await.context("after each input once")?;

    // Warm up first, so that one-time allocations do not count as growth.
    let cheap: Vec<&Request> = requests.iter().filter(|request| request.is_cheap).collect();
    flood(ctx, &target, &cheap, ROUNDS / 4).await.context("the first rounds")?;
    let resident_before = target.resident_bytes()?;
    flood(ctx, &target, &cheap, ROUNDS).await.context("the rounds")?;
    let held = hold(&target).await.context("held connections")?;
    works(&cluster, known, &cid).await.context("while connections are held")?;
    drop(held);
    works(&cluster, known, &cid).await.context("after the rounds")?;
    eventually(async || {
        let grown = target.resident_bytes()?.saturating_sub(resident_before);
        ensure!(grown < GROWTH_BYTES_MAX, "resident memory grew by {grown} bytes");
        Ok(())
    })
    .await?;

    let lines = log_lines(&target.log)? - lines_before;
    // Allow one log line per minute for each of the two ports.
    let allowed = 2 * (1 + watch.elapsed().as_secs() / 60);
    ensure!(lines <= allowed, "the log grew by {lines} lines, {allowed} were allowed");
    let grown = target.resident_bytes()?.saturating_sub(resident_before) >> 10;
    ctx.note(format!("{inputs} inputs; memory grew by {grown} KiB, the log by {lines} lines"));

    // Peers can still connect, including a new one that no member would dial.
    cluster.net().restart("a1").await.context("restarting a peer after the flood")?;
    cluster.net().add(None, &[]).await.context("adding a peer after the flood")?;
    works(&cluster, known, &cid).await
}

/// The daemon under test.
struct Target {
    url: String,
    http_port: u16,
    peer_port: u16,
    pid: u32,
    log: std::path::PathBuf,
}

impl Target {
    fn of(cluster: &TestCluster, name: &str) -> anyhow::Result<Self> {
        let node = cluster.node(name)?;
        let http_port = node.http.rsplit(':').next().and_then(|port| port.parse().ok());
        let parts = node.addrs.first().and_then(|address| address.split('/').nth(4));
        Ok(Self {
            url: node.http.clone(),
            http_port: http_port.context("the HTTP address has no port")?,
            peer_port: parts
                .and_then(|port| port.parse().ok())
                .context("the address has no port")?,
            pid: node.pid,
            log: node.log.clone(),
        })
    }

    fn resident_bytes(&self) -> anyhow::Result<u64> {
        resident_bytes(self.pid).context("the daemon has no resident memory")
    }
}

async fn try_request(target: &Target, request: &Request) -> anyhow::Result<()> {
    let response = request.send(target.http_port).await?;
    let (status, body) = match &response {
        Some(response) => (response.status, response.body.as_str()),
        // The connection was closed without a response.
        None => (0, ""),
    };
    if !request.statuses.contains(&status) {
        bail!("answered {status} instead of one of {:?}: {body:.200}", request.statuses);
    }
    if let (true, Some(response)) = (request.reaches_a_route && status >= 400, &response) {
        ensure!(response.is_problem(), "{status} without a problem document: {body:.200}");
    }
    Ok(())
}

async fn flood(
    ctx: &Ctx,
    target: &Target,
    cheap: &[&Request],
    rounds: usize,
) -> anyhow::Result<()> {
    let refused = async || ctx.http.metric(&target.url, "shoal_net_handshake_failures_total").await;
    let refused_before = refused().await?;
    let mut on_http = stream::iter((0..rounds).zip(cheap.iter().cycle()))
        .map(|(_, request)| request.send(target.http_port))
        .buffer_unordered(CONCURRENCY);
    while let Some(answered) = on_http.next().await {
        answered?;
    }
    let mut on_peer = stream::iter((0..rounds).zip(Wire::ALL.iter().cycle()))
        .map(|(_, wire)| wire.send(target.peer_port))
        .buffer_unordered(CONCURRENCY);
    while let Some(sent) = on_peer.next().await {
        sent?;
    }
    // The peer port sends no response, so wait until the daemon has counted every connection.
    eventually(async || {
        let seen = refused().await?.saturating_sub(refused_before);
        ensure!(seen >= rounds as u64, "{seen} of {rounds} connections were refused");
        Ok(())
    })
    .await
}

/// Opens connections that stall partway through a request head or a handshake.
async fn hold(target: &Target) -> anyhow::Result<Vec<TcpStream>> {
    let mut held = Vec::new();
    for _ in 0..HELD {
        let head = b"POST /api/v1/content HTTP/1.1\r\nHost: x\r\nContent-Le";
        held.push(wire::open(target.http_port, head).await?);
        held.push(Wire::HalfHandshake.send(target.peer_port).await?);
    }
    Ok(held)
}

/// Checks that uploads and downloads still work.
async fn works(cluster: &TestCluster, known: Content, cid: &str) -> anyhow::Result<()> {
    let content = Content { seed: 77, size: (2 << 20) + 3 };
    // Use new connections, because pooled ones would hide a listener that no longer accepts.
    let http = Http::new()?;
    let stored = http.upload(&cluster.url("a0")?, content).await?;
    for name in ["a0", "a1"] {
        let url = cluster.url(name)?;
        http.check(&url, &stored.cid, content).await.context("the new object")?;
        http.check(&url, cid, known).await.context("the existing object")?;
    }
    Ok(())
}

fn log_lines(path: &Path) -> anyhow::Result<u64> {
    Ok(std::fs::read_to_string(path)?.lines().count() as u64)
}

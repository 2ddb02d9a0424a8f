//! Fills and then freezes the leader's disk under load. Another peer takes over, the stuck peer
//! reports that it is not ready and later recovers, and no acknowledged write is lost.
//!
//! A second scenario kills the leader while every disk is slow.

use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use reqwest::Method;
use serde::Serialize;

use super::disk::{Disk, FileSystem};
use super::pool::{DISK_BYTES, POOL_BYTES, Pool};
use super::shim::{ANY_PATH, SyncFault, SyncShim};
use crate::chaos::context::Ctx;
use crate::chaos::outcome::send;
use crate::chaos::peer::{Peer, start_cluster, wait_for_voters};
use crate::chaos::requests::get;
use crate::chaos::wait::{Stopwatch, TIMEOUT, eventually, until};
use crate::chaos::workload::{Clients, Workload};
use crate::http::Http;

const CLIENTS: u64 = 6;
const WRITES_PER_PHASE: usize = 30;

/// One change of leader that a stuck disk caused.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Takeover {
    pub(crate) file_system: String,
    pub(crate) fault: &'static str,
    /// From the start of the fault until both other peers have written under a new leader.
    pub(crate) seconds: f64,
}

struct DiskFault {
    name: &'static str,
    begin: fn(&Disk) -> anyhow::Result<()>,
    /// Keeps the fault in effect.
    sustain: fn(&Disk) -> anyhow::Result<()>,
    end: fn(&Disk) -> anyhow::Result<()>,
}

const FAULTS: [DiskFault; 2] = [
    DiskFault { name: "full", begin: Disk::fill, sustain: Disk::fill, end: Disk::free },
    DiskFault { name: "frozen", begin: Disk::freeze, sustain: |_| Ok(()), end: Disk::thaw },
];

pub(in crate::chaos) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    for file_system in FileSystem::ALL {
        let Some(pool) = Pool::create_or_skip(ctx, POOL_BYTES)? else { return Ok(()) };
        let takeovers = run_on(&ctx.http, pool, file_system).await.context(file_system)?;
        for Takeover { file_system, fault, seconds } in takeovers {
            ctx.note(format!("{fault} {file_system}: writes resumed after {seconds:.1} s"));
        }
    }
    Ok(())
}

/// Kills the leader while each sync on each peer takes a second.
pub(in crate::chaos) async fn slow_election(ctx: &Ctx) -> anyhow::Result<()> {
    let http = &ctx.http;
    let Some(mut pool) = Pool::create_or_skip(ctx, POOL_BYTES)? else { return Ok(()) };
    let disks = (0..3).map(|_| pool.add_disk(FileSystem::Ext4, DISK_BYTES));
    let disks = disks.collect::<anyhow::Result<Vec<_>>>()?;
    let mut shim = SyncShim::build(ctx.folder()?)?;
    let mut peers = start_cluster(http, &disks).await?;
    for peer in &mut peers {
        peer.kill().await?;
        peer.preload = Some(shim.library());
        peer.launch(&[])?;
    }
    wait_for_voters(http, &peers).await?;
    shim.arm(SyncFault::Delay, 1..=u32::MAX, ANY_PATH)?;
    let clients = Clients::start(http, peers.iter().map(Peer::url).collect(), CLIENTS);
    let workload = &clients.workload;
    workload.wait_for_writes(WRITES_PER_PHASE).await?;

    let leader = leader_seen_by(http, &peers[0], &peers).await?;
    peers.remove(leader).kill().await?;
    let watch = Stopwatch::start();
    let urls: Vec<String> = peers.iter().map(Peer::url).collect();
    let resumed = urls.iter().map(|url| until(TIMEOUT, async move || workload.write(url).await));
    try_join_all(resumed).await.with_context(|| peers[0].log())?;
    ctx.note(format!("writes resumed after {:.1} s", watch.elapsed().as_secs_f64()));
    ensure!(shim.first_hit().is_some(), "no sync was delayed");
    shim.disarm()?;
    let workload = clients.end().await?;
    workload.ensure_none_wrong()?;
    workload.check_all(&urls).await.map(drop)
}

async fn run_on(
    http: &Http,
    mut pool: Pool,
    file_system: FileSystem,
) -> anyhow::Result<Vec<Takeover>> {
    let disks = (0..3).map(|_| pool.add_disk(file_system, DISK_BYTES));
    let disks = disks.collect::<anyhow::Result<Vec<_>>>()?;
    let mut peers = start_cluster(http, &disks).await?;
    let urls: Vec<String> = peers.iter().map(Peer::url).collect();
    let clients = Clients::start(http, urls.clone(), CLIENTS);
    let mut takeovers = Vec::new();
    for fault in &FAULTS {
        clients.workload.wait_for_writes(WRITES_PER_PHASE).await?;
        let took = depose(http, &peers, &disks, &clients.workload, fault).await;
        let seconds = took.context(fault.name)?.as_secs_f64();
        takeovers.push(Takeover {
            file_system: file_system.to_string(),
            fault: fault.name,
            seconds,
        });
    }
    let workload = clients.end().await?;
    workload.ensure_none_wrong()?;
    pool.cut_power(&mut peers).await?;
    peers.iter_mut().try_for_each(|peer| peer.launch(&[]))?;
    wait_for_voters(http, &peers).await?;
    workload.check_all(&urls).await?;
    Ok(takeovers)
}

/// Applies a fault to the leader's disk and ends it again. Returns how long the takeover took.
async fn depose(
    http: &Http,
    peers: &[Peer],
    disks: &[Disk],
    workload: &Workload,
    fault: &DiskFault,
) -> anyhow::Result<Duration> {
    let leader = eventually(async || leader_seen_by(http, &peers[0], peers).await).await?;
    let stuck = &peers[leader];
    let disk = &disks[leader];
    let watch = Stopwatch::start();
    (fault.begin)(disk)?;
    let others = peers.iter().filter(|peer| peer.name != stuck.name);
    let resumed = others.map(|peer| {
        until(TIMEOUT, async move || {
            (fault.sustain)(disk)?;
            ensure!(leader_seen_by(http, peer, peers).await? != leader, "the stuck peer leads");
            workload.write(&peer.url()).await
        })
    });
    try_join_all(resumed).await.with_context(|| stuck.log())?;
    let took = watch.elapsed();

    let names_its_disk = async || {
        (fault.sustain)(disk)?;
        let response = send(http.request(Method::GET, &format!("{}/readyz", stuck.url()))).await?;
        let problem = response.expect(503)?.problem();
        ensure!(problem.contains("disk"), "the stuck peer is not ready, but says: {problem}");
        Ok(())
    };
    eventually(names_its_disk).await.with_context(|| stuck.log())?;
    // The stuck peer has lost contact with the leader, but the cluster needs no recovery.
    let refusal = get(http, &stuck.url(), "steady/0").await?.expect(503)?.problem();
    ensure!(refusal.contains("disk") && !refusal.contains("recover"), "refused with: {refusal}");

    (fault.end)(disk)?;
    wait_for_voters(http, peers).await?;
    eventually(async || workload.write(&stuck.url()).await).await?;
    Ok(took)
}

/// Returns the position in `peers` of the leader that `observer` follows.
async fn leader_seen_by(http: &Http, observer: &Peer, peers: &[Peer]) -> anyhow::Result<usize> {
    let cluster = observer.cluster(http).await?;
    let leader = cluster.peers.iter().find(|peer| Some(&peer.peer_id) == cluster.leader.as_ref());
    let name = &leader.context("there is no leader")?.name;
    peers.iter().position(|peer| peer.name == *name).context("the leader is unknown")
}

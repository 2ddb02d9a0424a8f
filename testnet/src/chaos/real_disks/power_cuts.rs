//! Cuts the power under load. Every peer restarts, and no acknowledged write is lost.
//!
//! A single peer has no replica that could hide a loss. Three peers also exercise the Raft log.

use anyhow::{Context, ensure};

use super::disk::FileSystem;
use super::pool::{DISK_BYTES, POOL_BYTES, Pool};
use super::shim::{ANY_PATH, SyncFault, SyncShim};
use crate::chaos::context::Ctx;
use crate::chaos::peer::{Peer, start_cluster, wait_for_voters};
use crate::chaos::scale::scaled;
use crate::chaos::wait::eventually;
use crate::chaos::workload::Clients;

const CLIENTS: u64 = 6;
const WRITES_PER_CUT: usize = 30;

pub(in crate::chaos) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let single_peers = FileSystem::ALL.chunks(1);
    for file_systems in single_peers.chain([&FileSystem::ALL[..]]) {
        let Some(mut pool) = Pool::create_or_skip(ctx, POOL_BYTES)? else { return Ok(()) };
        let disks = file_systems.iter().map(|kind| pool.add_disk(*kind, DISK_BYTES));
        let disks = disks.collect::<anyhow::Result<Vec<_>>>()?;
        let mut peers = start_cluster(&ctx.http, &disks).await?;
        let label = file_systems.iter().map(ToString::to_string).collect::<Vec<_>>().join("+");
        let summary = cut_repeatedly(ctx, &pool, &mut peers).await.context(label.clone())?;
        ctx.note(format!("{label}: {summary}"));
    }
    Ok(())
}

async fn cut_repeatedly(ctx: &Ctx, pool: &Pool, peers: &mut [Peer]) -> anyhow::Result<String> {
    let mut shim = SyncShim::build(ctx.folder()?)?;
    let urls: Vec<String> = peers.iter().map(Peer::url).collect();
    let clients = Clients::start(&ctx.http, urls.clone(), CLIENTS);
    let cuts = scaled(4, 40);
    for cut in 0..cuts {
        clients.workload.wait_for_writes(WRITES_PER_CUT).await?;
        // Every other cut comes just before a sync, when the most data is unsynced.
        if cut % 2 == 1 {
            shim.arm(SyncFault::Stop, cut..=cut, ANY_PATH)?;
            eventually(async || shim.first_hit().map(drop).context("no sync")).await?;
            shim.disarm()?;
        }
        for peer in peers.iter_mut() {
            ensure!(peer.is_running(), "a daemon exited before cut {cut}; {}", peer.log());
        }
        pool.cut_power(peers).await?;
        for peer in peers.iter_mut() {
            peer.preload = Some(shim.library());
            peer.launch(&[])?;
        }
        wait_for_voters(&ctx.http, peers).await.with_context(|| format!("after cut {cut}"))?;
    }
    let workload = clients.end().await?;
    workload.ensure_none_wrong()?;
    workload.check_all(&urls).await?;
    Ok(format!("{cuts} cuts; {}", workload.summary()))
}

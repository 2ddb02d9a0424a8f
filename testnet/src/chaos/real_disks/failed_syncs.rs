//! A thin-provisioned pool is full during one sync, and the daemon restarts without a reboot.
//!
//! The page cache then holds bytes that the device lacks. Whatever the restarted daemon serves or
//! acknowledges must still be there after a power cut.

use std::{fs, slice};

use anyhow::{Context, ensure};
use rustix::process::Signal;

use super::disk::FileSystem;
use super::pool::{DISK_BYTES, POOL_BYTES, Pool};
use super::shim::{SyncFault, SyncShim};
use crate::chaos::context::Ctx;
use crate::chaos::peer::Peer;
use crate::chaos::wait::eventually;
use crate::content::Content;
use crate::http::Http;

const FLAGS: &[&str] = &["--replicas", "1", "--grace", "1s"];

/// Large enough for a segment, and small enough to be written through the page cache.
const RECORD_BYTES: u64 = 250_000;
/// Small enough to be stored in the block index.
const SMALL_BYTES: u64 = 60_000;

/// A sync succeeds on a full pool if it needs no new block.
const ATTEMPTS_MAX: u32 = 200;

/// The write whose sync fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Target {
    Compaction,
    Upload,
    BlockIndex,
    RaftLog,
}

pub(in crate::chaos) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    for file_system in FileSystem::ALL {
        let mut cached = Vec::new();
        for target in [Target::Compaction, Target::Upload, Target::BlockIndex, Target::RaftLog] {
            let Some(pool) = Pool::create_or_skip(ctx, POOL_BYTES)? else { return Ok(()) };
            let survived = survive(ctx, pool, file_system, target).await;
            if survived.with_context(|| format!("{target:?} on {file_system}"))? {
                cached.push(target);
            }
        }
        ensure!(!cached.is_empty(), "{file_system} needed a remount after every failed sync");
        ctx.note(format!("{file_system}: restarted without a remount after {cached:?}"));
    }
    Ok(())
}

/// Returns `false` if the failure stopped the file system, so that the restart needed a remount.
async fn survive(
    ctx: &Ctx,
    mut pool: Pool,
    file_system: FileSystem,
    target: Target,
) -> anyhow::Result<bool> {
    let http = &ctx.http;
    let disk = pool.add_disk(file_system, DISK_BYTES)?;
    let mut shim = SyncShim::build(ctx.folder()?)?;
    let mut peer = Peer::on(&disk)?;
    peer.preload = Some(shim.library());
    peer.start(http, FLAGS).await?;
    let url = peer.url();
    let (pattern, size) = match target {
        Target::Compaction | Target::Upload => (".segment", RECORD_BYTES),
        Target::BlockIndex => ("/index/", SMALL_BYTES),
        Target::RaftLog => ("/metadata/", 100),
    };
    let mut stored = Vec::new();
    let mut content = Content { seed: 0, size };
    loop {
        ensure!(content.seed < 2 * ATTEMPTS_MAX, "no sync failed");
        stored.push((http.upload(&url, content).await?.cid, content));
        content.seed += 1;
        if target == Target::Compaction {
            let garbage = http.upload(&url, Content { size: 4 * size, ..content }).await?;
            http.delete(&url, &garbage.cid).await?;
        }
        shim.arm(SyncFault::Stop, 1..=1, pattern)?;
        let write = async {
            if target == Target::Compaction {
                return wait_for_compaction(http, &url, stored.len()).await;
            }
            stored.push((http.upload(&url, content).await?.cid, content));
            Ok(())
        };
        let (written, filled) = tokio::join!(write, sync_on_full_pool(&pool, &shim, &peer));
        filled?;
        pool.outer().free()?;
        if written.is_err() {
            break;
        }
        content.seed += 1;
    }
    shim.disarm()?;
    ensure!(peer.wait_for_exit().await? == Some(1), "{}", peer.log());

    let is_mounted = fs::write(disk.path().join("probe"), []).is_ok();
    if !is_mounted {
        pool.cut_power(&mut []).await?;
    }
    peer.start(http, FLAGS).await?;
    if target == Target::Compaction {
        // The lost copies leave a gap, which the store keeps for an hour. Its used bytes therefore prove nothing.
        let is_compacted = async || {
            let reclaimed = http.metric(&url, "shoal_store_reclaimed_bytes_total").await?;
            let old_segment = (stored.len() as u64 + 4) * RECORD_BYTES;
            ensure!(reclaimed >= old_segment, "the old segment remains");
            Ok(())
        };
        eventually(is_compacted).await?;
    }
    // A peer that believes it has the block acknowledges this retry without writing it.
    stored.push((http.upload(&url, content).await?.cid, content));
    pool.cut_power(slice::from_mut(&mut peer)).await?;
    peer.start(http, FLAGS).await?;
    for (cid, content) in stored {
        http.check(&url, &cid, content).await.with_context(|| peer.log())?;
    }
    Ok(is_mounted)
}

/// Waits until the shim has stopped the daemon, fills the pool and lets the sync proceed.
async fn sync_on_full_pool(pool: &Pool, shim: &SyncShim, peer: &Peer) -> anyhow::Result<()> {
    let is_stopped = async || {
        ensure!(shim.first_hit().is_some() && peer.is_paused(), "the daemon did not sync");
        Ok(())
    };
    eventually(is_stopped).await?;
    pool.outer().fill()?;
    peer.signal(Signal::CONT)
}

/// Waits until the segments hold only `records` live records. Fails once the daemon has exited.
async fn wait_for_compaction(http: &Http, url: &str, records: usize) -> anyhow::Result<()> {
    let limit = (records as u64 + 1) * RECORD_BYTES;
    let used = async || http.metric(url, "shoal_store_used_bytes").await;
    let has_ended = async || {
        ensure!(!used().await.is_ok_and(|used| used >= limit), "garbage remains");
        Ok(())
    };
    eventually(has_ended).await?;
    used().await.map(drop)
}

//! Proves that the emulated faults are real, so that surviving them means something.

use std::fs::{self, File};
use std::io::Write;
use std::slice;

use anyhow::{Context, ensure};

use super::disk::{Disk, FileSystem};
use super::pool::{DISK_BYTES, POOL_BYTES, Pool};
use super::shim::{ANY_PATH, SyncFault, SyncShim};
use crate::chaos::context::Ctx;
use crate::chaos::peer::Peer;
use crate::chaos::requests::get;
use crate::content::Content;

const WRITES: u32 = 20;
const CONTENT: Content = Content { seed: 1, size: 1 << 20 };

/// A file system's periodic commit can save all unsynced writes just before one cut.
const CUTS_MAX: u32 = 3;

pub(in crate::chaos) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    for file_system in FileSystem::ALL {
        let Some(mut pool) = Pool::create_or_skip(ctx, POOL_BYTES)? else { return Ok(()) };
        let disk = pool.add_disk(file_system, DISK_BYTES)?;
        faults_need_the_own_image(&disk).await.context(file_system)?;
        cut_keeps_only_synced_files(&pool, &disk).await.context(file_system)?;
        let lost = daemon_without_syncs(ctx, &pool, &disk).await.context(file_system)?;
        ctx.note(format!("{file_system}: a daemon without syncs lost {lost} of {WRITES} writes"));
        failed_sync_is_not_acknowledged(ctx, &disk).await.context(file_system)?;
        full_pool_fails_syncs(&pool, &disk).context(file_system)?;
    }
    Ok(())
}

/// The unmounted image lies inside `parent`, so a broken check could harm only that test disk.
async fn faults_need_the_own_image(parent: &Disk) -> anyhow::Result<()> {
    let image = parent.path().join("nested.img");
    let nested = Disk::create(image, parent.path().join("nested"), FileSystem::Ext4, 16 << 20)?;
    nested.unmount().await?;
    for fault in [Disk::fill, Disk::freeze, Disk::thaw, Disk::shut_down] {
        let error = fault(&nested).err().context("a fault hit a plain directory")?;
        ensure!(error.to_string().contains("is not the mount point"), "{error:#}");
    }
    Ok(())
}

async fn cut_keeps_only_synced_files(pool: &Pool, disk: &Disk) -> anyhow::Result<()> {
    let bytes = CONTENT.slice(0, CONTENT.size);
    let synced = disk.path().join("synced");
    fs::write(&synced, &bytes)?;
    File::open(&synced)?.sync_all()?;
    File::open(disk.path())?.sync_all()?;
    let unsynced = disk.path().join("unsynced");
    fs::write(&unsynced, &bytes)?;
    pool.cut_power(&mut []).await?;
    ensure!(fs::read(synced)? == bytes, "the cut changed a synced file");
    ensure!(fs::read(unsynced).unwrap_or_default() != bytes, "the cut kept an unsynced file");
    Ok(())
}

/// Returns how many acknowledged writes a cut takes from a daemon whose syncs do nothing.
async fn daemon_without_syncs(ctx: &Ctx, pool: &Pool, disk: &Disk) -> anyhow::Result<u32> {
    let mut shim = SyncShim::build(ctx.folder()?)?;
    let mut peer = Peer::on(disk)?;
    peer.preload = Some(shim.library());
    peer.start(&ctx.http, &[]).await?;
    for cut in 0..CUTS_MAX {
        let name = |number| format!("control/{cut}-{number}");
        shim.arm(SyncFault::Skip, 1..=u32::MAX, ANY_PATH)?;
        for seed in 0..WRITES {
            ctx.http.put(&peer.url(), &name(seed), Content { seed, size: 5_000 }).await?;
        }
        pool.cut_power(slice::from_mut(&mut peer)).await?;
        shim.disarm()?;
        if let Err(error) = peer.start(&ctx.http, &[]).await {
            // The peer can notice that data which it had synced is missing.
            ensure!(error.to_string().contains("corrupt"), error);
            return Ok(WRITES);
        }
        let mut lost = 0;
        for number in 0..WRITES {
            lost += u32::from(get(&ctx.http, &peer.url(), &name(number)).await?.status != 200);
        }
        if lost > 0 {
            peer.kill().await?;
            return Ok(lost);
        }
    }
    anyhow::bail!("a daemon without syncs lost nothing in {CUTS_MAX} cuts")
}

async fn failed_sync_is_not_acknowledged(ctx: &Ctx, disk: &Disk) -> anyhow::Result<()> {
    let mut shim = SyncShim::build(ctx.folder()?)?;
    let mut peer = Peer::on(disk)?;
    peer.data_dir = disk.path().join("failing");
    peer.preload = Some(shim.library());
    peer.start(&ctx.http, &[]).await?;
    shim.arm(SyncFault::Fail, 1..=1, "/metadata/")?;
    let written = ctx.http.put(&peer.url(), "control/failed", CONTENT).await;
    ensure!(shim.first_hit().is_some(), "no sync failed");
    ensure!(written.is_err(), "a write was acknowledged after a failed sync");
    let status = peer.wait_for_exit().await?;
    ensure!(status.is_some_and(|code| code != 0), "exit status {status:?}; {}", peer.log());
    Ok(())
}

fn full_pool_fails_syncs(pool: &Pool, disk: &Disk) -> anyhow::Result<()> {
    let mut file = File::create(disk.path().join("thin"))?;
    pool.outer().fill()?;
    // More than the disk has ever written, so that it needs new blocks from the pool.
    let stored = file.write_all(&vec![1; 64 << 20]).and_then(|()| file.sync_all());
    ensure!(stored.is_err(), "a full pool stored new blocks");
    pool.outer().free()
}

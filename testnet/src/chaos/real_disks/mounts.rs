//! A peer serves its objects from a read-only disk, and from mergerfs across a remount.

use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;
use tokio::process::Child;

use super::disk::FileSystem;
use super::pool::{DISK_BYTES, POOL_BYTES, Pool};
use crate::chaos::catalogs::counts;
use crate::chaos::context::Ctx;
use crate::chaos::peer::Peer;
use crate::chaos::wait::eventually;
use crate::content::Content;
use crate::harness::output_of;

const CONTENT: Content = Content { seed: 1, size: 3 << 20 };

pub(in crate::chaos) async fn read_only(ctx: &Ctx) -> anyhow::Result<()> {
    let http = &ctx.http;
    for file_system in FileSystem::ALL {
        let Some(mut pool) = Pool::create_or_skip(ctx, POOL_BYTES)? else { return Ok(()) };
        let writable = pool.add_disk(file_system, DISK_BYTES)?;
        let disk = pool.add_disk(file_system, DISK_BYTES)?;
        let spare = writable.path().join("blocks");
        fs::create_dir(&spare)?;
        let one = format!("--blocks-dir={}", disk.path().display());
        let both = format!("{one},{}", spare.display());
        let mut peer = Peer::on(&writable)?;
        let url = peer.url();
        peer.start(http, &[&one]).await?;
        let cid = http.upload(&url, CONTENT).await?.cid;
        peer.kill().await?;
        let segment = disk.path().join("segments/0000000001.segment");
        fs::File::options().append(true).open(segment)?.write_all(b"a torn tail")?;
        output_of(Command::new("mount").args(["-o", "remount,ro"]).arg(disk.path()))?;

        for (flag, accepts_uploads) in [(&one, false), (&both, true)] {
            peer.start(http, &[flag]).await?;
            let uploaded = http.upload(&url, Content { seed: 2, ..CONTENT }).await;
            ensure!(uploaded.is_ok() == accepts_uploads, "{flag}: {uploaded:?}");
            http.check(&url, &cid, CONTENT).await?;
            let status = http.get(&format!("{url}/api/v1/status")).await?;
            ensure!(status.contains("is read-only"), "{status}");
            peer.kill().await?;
        }
    }
    Ok(())
}

pub(in crate::chaos) async fn mergerfs(ctx: &Ctx) -> anyhow::Result<()> {
    if !Path::new("/dev/fuse").exists() || Command::new("mergerfs").arg("-V").output().is_err() {
        ctx.skip("needs FUSE and mergerfs");
        return Ok(());
    }
    let Some(mut pool) = Pool::create_or_skip(ctx, POOL_BYTES)? else { return Ok(()) };
    let disk = pool.add_disk(FileSystem::Ext4, DISK_BYTES)?;
    let mut peer = Peer::on(&disk)?;
    for count in 1..=2 {
        let merged = Mergerfs::mount(disk.path()).await?;
        peer.data_dir = merged.path.join("data");
        peer.start(&ctx.http, &[]).await?;
        ctx.http.put(&peer.url(), &format!("box/invoice-{count}"), CONTENT).await?;
        counts(ctx, &peer.url(), "invoice", count).await?;
        peer.kill().await?;
    }

    let merged = Mergerfs::mount(disk.path()).await?;
    let copy = merged.path.join("copy");
    output_of(Command::new("cp").arg("-a").args([&peer.data_dir, &copy]))?;
    // mergerfs numbers inodes in the order of their lookups, so a copy can get the recorded number.
    fs::write(copy.join("place"), format!("{} 0\n", copy.join("key").metadata()?.ino()))?;
    peer.data_dir = copy;
    peer.launch(&[])?;
    peer.wait_for_exit().await?;
    for message in ["FUSE can ignore syncs", "is a copy of another one"] {
        ensure!(peer.log().contains(message), peer.log());
    }
    Ok(())
}

/// A mergerfs mount without a page cache. Dropping it unmounts it.
struct Mergerfs {
    path: PathBuf,
    _server: Child,
}

impl Mergerfs {
    async fn mount(parent: &Path) -> anyhow::Result<Self> {
        let [branch, path] = ["branch", "merged"].map(|name| parent.join(name));
        fs::create_dir_all(&branch)?;
        fs::create_dir_all(&path)?;
        let server = tokio::process::Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "mergerfs", "-f"])
            .args(["-o", "cache.files=off,minfreespace=1M"])
            .args([&branch, &path])
            .kill_on_drop(true)
            .spawn()?;
        let is_mounted = async || {
            ensure!(path.metadata()?.dev() != branch.metadata()?.dev(), "mergerfs is not mounted");
            Ok(())
        };
        eventually(is_mounted).await?;
        Ok(Self { path, _server: server })
    }
}

impl Drop for Mergerfs {
    fn drop(&mut self) {
        drop(output_of(Command::new("umount").arg("--lazy").arg(&self.path)));
    }
}

//! An outer XFS file system that holds the disks' images.
//!
//! Its page cache acts as their volatile write cache, so shutting it down cuts the power of all
//! disks at one instant. The images are sparse, so filling it exhausts a thin-provisioned pool.

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, ensure};
use tempfile::TempDir;

use super::disk::{Disk, FileSystem};
use crate::chaos::context::Ctx;
use crate::chaos::peer::Peer;
use crate::harness::{cables, output_of};

/// A size that suits most scenarios. XFS needs at least 300 MiB.
pub(super) const DISK_BYTES: u64 = 512 << 20;
/// A size that only [`Disk::fill`] exhausts. Unwritten space costs the host nothing.
pub(super) const POOL_BYTES: u64 = 8 << 30;

/// Waits for the end of its input, then thaws and unmounts everything in the pool's directory. It
/// is a process of its own, so that it also runs if the test is killed.
const CLEANUP: &str = r#"
read -r _
for path in "$1"/disk-* "$1"/pool; do
    if [ -n "$(findmnt --noheadings --mountpoint "$path")" ]; then
        fsfreeze --unfreeze "$path"
        umount --lazy "$path"
    fi
done
rm -f "$1"/pool.img
"#;

/// The pool and its disks. Dropping it thaws, unmounts and deletes them.
#[derive(Debug)]
pub(super) struct Pool {
    outer: Disk,
    disks: Vec<Disk>,
    directory: PoolDirectory,
}

/// The directory that holds the outer image and all mount points.
#[derive(Debug)]
struct PoolDirectory {
    path: PathBuf,
    cleanup: Child,
    _folder: TempDir,
}

impl Drop for PoolDirectory {
    fn drop(&mut self) {
        // This closes the script's input first.
        drop(self.cleanup.wait());
    }
}

impl Pool {
    /// Creates a pool, or marks the scenario as skipped if this system lacks what it needs.
    pub(super) fn create_or_skip(ctx: &Ctx, bytes: u64) -> anyhow::Result<Option<Self>> {
        if let Err(reason) = check_system() {
            ctx.skip(&format!("{reason:#}"));
            return Ok(None);
        }
        Self::create(ctx.folder()?, bytes).map(Some)
    }

    pub(super) fn create(folder: TempDir, bytes: u64) -> anyhow::Result<Self> {
        check_system()?;
        let path = folder.path().canonicalize()?;
        let cleanup = Command::new("sh")
            .args(["-c", CLEANUP, "cleanup"])
            .arg(&path)
            .stdin(Stdio::piped())
            .stderr(Stdio::null())
            // Ctrl-C must not reach the script.
            .process_group(0)
            .spawn()?;
        let directory = PoolDirectory { path: path.clone(), cleanup, _folder: folder };
        let outer = Disk::create(path.join("pool.img"), path.join("pool"), FileSystem::Xfs, bytes)?;
        Ok(Self { outer, disks: Vec::new(), directory })
    }

    /// Creates and mounts an empty disk.
    pub(super) fn add_disk(&mut self, file_system: FileSystem, bytes: u64) -> anyhow::Result<Disk> {
        let name = format!("disk-{}", self.disks.len());
        let image = self.outer.path().join(&name);
        let disk = Disk::create(image, self.directory.path.join(name), file_system, bytes)?;
        File::open(self.outer.path())?.sync_all()?;
        self.disks.push(disk.clone());
        Ok(disk)
    }

    /// Returns the outer file system. While it is full, the disks still report free space and
    /// accept writes, but fail to store blocks that they have never written.
    pub(super) fn outer(&self) -> &Disk {
        &self.outer
    }

    /// Cuts the power of all disks, kills the peers and mounts the disks again. `peers` must
    /// include every running peer in this pool, and no disk may be frozen.
    pub(super) async fn cut_power(&self, peers: &mut [Peer]) -> anyhow::Result<()> {
        // A daemon must not get to react to the I/O errors that follow.
        peers.iter().try_for_each(Peer::pause)?;
        self.outer.shut_down()?;
        for peer in peers {
            peer.kill().await?;
        }
        for disk in self.disks.iter().chain([&self.outer]) {
            disk.unmount().await?;
        }
        self.outer.mount()?;
        self.disks.iter().try_for_each(Disk::mount)
    }
}

fn check_system() -> anyhow::Result<()> {
    let loop_control = File::options().write(true).open("/dev/loop-control");
    loop_control.context("real disks need root and loop devices")?;
    ensure!(cables::has_entered(), "real disks need a private mount namespace");
    for program in ["mkfs.ext4", "mkfs.xfs", "mkfs.btrfs", "xfs_io", "fsfreeze", "setpriv"] {
        output_of(Command::new(program).arg("-V"))
            .context("real disks need e2fsprogs, xfsprogs, btrfs-progs and util-linux")?;
    }
    let loaded = fs::read_to_string("/proc/filesystems")?;
    for name in FileSystem::ALL.map(|file_system| file_system.to_string()) {
        let is_supported = loaded.split_whitespace().any(|word| word == name)
            || output_of(Command::new("modinfo").arg(&name)).is_ok();
        ensure!(is_supported, "this kernel does not support {name}");
    }
    Ok(())
}

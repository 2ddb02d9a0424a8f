//! Mounts a small ext4 image, so that a scenario can make a real file system fail.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;

use anyhow::ensure;
use tempfile::TempDir;

use crate::harness::output_of;

/// An image and its mount point. Dropping it unmounts it.
#[derive(Debug)]
pub(super) struct Ext4(TempDir);

impl Ext4 {
    /// Creates and mounts a file system of `bytes` bytes. This needs root and a loop device.
    pub(super) fn create(folder: TempDir, bytes: u64) -> anyhow::Result<Self> {
        run(Command::new("xfs_io").arg("-V"))?;
        let disk = Self(folder);
        File::create(disk.image())?.set_len(bytes)?;
        std::fs::create_dir(disk.path())?;
        run(Command::new("mkfs.ext4").args(["-q", "-m", "0", "-b", "4096"]).arg(disk.image()))?;
        disk.mount()?;
        Ok(disk)
    }

    fn image(&self) -> PathBuf {
        self.0.path().join("image")
    }

    /// Returns the mount point.
    pub(super) fn path(&self) -> PathBuf {
        self.0.path().join("mount")
    }

    pub(super) fn mount(&self) -> anyhow::Result<()> {
        run(Command::new("mount").args(["-o", "loop"]).arg(self.image()).arg(self.path()))
    }

    pub(super) fn unmount(&self) -> anyhow::Result<()> {
        run(Command::new("umount").arg(self.path()))
    }

    /// Shuts the file system down. Reads and writes then fail until the next mount.
    pub(super) fn fail(&self) -> anyhow::Result<()> {
        let is_mounted = self.path().metadata()?.dev() != self.0.path().metadata()?.dev();
        ensure!(is_mounted, "{} is not a mount point", self.path().display());
        run(Command::new("xfs_io").args(["-x", "-c", "shutdown -f"]).arg(self.path()))
    }
}

fn run(command: &mut Command) -> anyhow::Result<()> {
    output_of(command).map(drop)
}

impl Drop for Ext4 {
    fn drop(&mut self) {
        // Unmount lazily, because an exiting process may still have files open.
        drop(run(Command::new("umount").arg("--lazy").arg(self.path())));
    }
}

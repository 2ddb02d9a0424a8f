//! One file system in a loop-mounted image, and the faults that it can suffer.
//!
//! Freezing, filling or shutting down a plain directory would hit the host's file system. Every
//! fault therefore first checks that its path is the mount point of this image.

use std::fmt;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

use super::cable::Cable;
use crate::chaos::wait::eventually;
use crate::harness::output_of;

/// The file that takes up the free space.
const BALLAST: &str = "ballast";
const BLOCK_BYTES: u64 = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::chaos) enum FileSystem {
    Ext4,
    Xfs,
    Btrfs,
}

impl FileSystem {
    pub(super) const ALL: [Self; 3] = [Self::Ext4, Self::Xfs, Self::Btrfs];
}

impl fmt::Display for FileSystem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ext4 => "ext4",
            Self::Xfs => "xfs",
            Self::Btrfs => "btrfs",
        })
    }
}

/// An image and its mount point. The pool that created it also removes it.
#[derive(Clone, Debug)]
pub(in crate::chaos) struct Disk {
    image: PathBuf,
    mount_point: PathBuf,
}

impl Disk {
    /// Formats and mounts a new sparse image. Both paths must be canonical.
    pub(super) fn create(
        image: PathBuf,
        mount_point: PathBuf,
        file_system: FileSystem,
        bytes: u64,
    ) -> anyhow::Result<Self> {
        let file = File::create_new(&image)?;
        file.set_len(bytes)?;
        let mut format = Command::new(format!("mkfs.{file_system}"));
        if file_system == FileSystem::Ext4 {
            // The daemons run as root, so they could otherwise use the reserved blocks.
            format.args(["-m", "0", "-b", "4096"]);
        }
        output_of(format.arg("-q").arg(&image))?;
        file.sync_all()?;
        fs::create_dir(&mount_point)?;
        let disk = Self { image, mount_point };
        disk.mount()?;
        Ok(disk)
    }

    /// Mounts the disk again behind a cable.
    pub(super) async fn insert_cable(&mut self) -> anyhow::Result<Cable> {
        self.unmount().await?;
        let served = self.mount_point.with_extension("cable");
        let cable = Cable::mount(&self.image, &served)?;
        self.image = served;
        self.mount().map(|()| cable)
    }

    /// Mounts an ext4 disk again without its journal.
    #[cfg(feature = "benchmarks")]
    pub(super) async fn remove_journal(&self) -> anyhow::Result<()> {
        self.unmount().await?;
        output_of(Command::new("tune2fs").args(["-O", "^has_journal"]).arg(&self.image))?;
        self.mount()
    }

    /// Returns the mount point.
    pub(in crate::chaos) fn path(&self) -> &Path {
        &self.mount_point
    }

    pub(super) fn mount(&self) -> anyhow::Result<()> {
        // With this option, the kernel detaches the loop device at the unmount.
        output_of(Command::new("mount").args(["-o", "loop"]).arg(&self.image).arg(self.path()))?;
        self.backing_file_attribute().map(drop)
    }

    /// Unmounts and waits for the loop device to detach, so that no cached page survives.
    pub(super) async fn unmount(&self) -> anyhow::Result<()> {
        let attribute = self.backing_file_attribute()?;
        let unmount = async || output_of(Command::new("umount").arg(self.path())).map(drop);
        eventually(unmount).await?;
        let is_detached = async || {
            ensure!(!self.is_named_by(&attribute), "{} is still attached", self.image.display());
            Ok(())
        };
        eventually(is_detached).await
    }

    /// Returns the sysfs file in which the mounted loop device names its image. Fails unless that
    /// is this disk's image.
    fn backing_file_attribute(&self) -> anyhow::Result<PathBuf> {
        let mounts = fs::read_to_string("/proc/self/mounts")?;
        let attribute = loop_device_at(&mounts, self.path())
            .map(|number| PathBuf::from(format!("/sys/block/loop{number}/loop/backing_file")));
        attribute.filter(|attribute| self.is_named_by(attribute)).with_context(|| {
            format!("{} is not the mount point of {}", self.path().display(), self.image.display())
        })
    }

    fn is_named_by(&self, attribute: &Path) -> bool {
        fs::read_to_string(attribute).is_ok_and(|name| Path::new(name.trim_end()) == self.image)
    }

    /// Returns the mount point, if this disk's image is mounted there.
    fn verified_path(&self) -> anyhow::Result<&Path> {
        self.backing_file_attribute().map(|_| self.path())
    }

    /// Blocks every write until [`Self::thaw`]. A process that is blocked cannot be killed.
    pub(super) fn freeze(&self) -> anyhow::Result<()> {
        output_of(Command::new("fsfreeze").arg("--freeze").arg(self.verified_path()?)).map(drop)
    }

    pub(super) fn thaw(&self) -> anyhow::Result<()> {
        output_of(Command::new("fsfreeze").arg("--unfreeze").arg(self.verified_path()?)).map(drop)
    }

    /// Stops an XFS file system without flushing its log or its cached pages.
    pub(super) fn shut_down(&self) -> anyhow::Result<()> {
        let path = self.verified_path()?;
        output_of(Command::new("xfs_io").args(["-x", "-c", "shutdown"]).arg(path)).map(drop)
    }

    /// Aborts an ext4 journal, as a write error would. Writes then fail until the next mount.
    pub(super) fn abort_journal(&self) -> anyhow::Result<()> {
        let path = self.verified_path()?;
        output_of(Command::new("mount").args(["-o", "remount,abort"]).arg(path)).map(drop)
    }

    /// Takes all free space, as another program would. A further call takes what was freed since.
    pub(super) fn fill(&self) -> anyhow::Result<()> {
        let path = self.verified_path()?.join(BALLAST);
        let ballast = File::options().create(true).append(true).open(path)?;
        let mut step = 64 << 20;
        while step >= BLOCK_BYTES {
            match fallocate(&ballast, FallocateFlags::empty(), ballast.metadata()?.len(), step) {
                Ok(()) => {}
                Err(Errno::NOSPC) => step /= 2,
                Err(error) => return Err(error).context("cannot fill the disk"),
            }
        }
        Ok(())
    }

    /// Takes all but `free_bytes` of the free space.
    pub(super) fn leave(&self, free_bytes: u64) -> anyhow::Result<()> {
        let space = rustix::fs::statvfs(self.verified_path()?)?;
        let surplus = (space.f_bavail * space.f_frsize).saturating_sub(free_bytes);
        let ballast = File::create_new(self.path().join(BALLAST))?;
        Ok(fallocate(&ballast, FallocateFlags::empty(), 0, surplus.max(BLOCK_BYTES))?)
    }

    /// Frees the space that [`Self::fill`] took.
    pub(super) fn free(&self) -> anyhow::Result<()> {
        let path = self.verified_path()?.join(BALLAST);
        let ballast = File::options().write(true).open(path)?;
        ballast.set_len(0)?;
        ballast.sync_all().context("cannot free the disk")
    }
}

/// Returns the number of the loop device that is mounted on top at exactly `path`.
fn loop_device_at(mounts: &str, path: &Path) -> Option<u32> {
    let escaped = path.to_str()?.replace(' ', "\\040");
    let line = mounts.lines().rfind(|line| line.split(' ').nth(1) == Some(&escaped))?;
    line.split(' ').next()?.strip_prefix("/dev/loop")?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::{Path, loop_device_at};

    #[test]
    fn only_the_top_loop_mount_at_the_exact_path_counts() {
        let mounts = "/dev/sda / ext4 rw 0 0\n/dev/loop3 /a\\040b xfs rw 0 0\n\
                      /dev/loop4 /covered xfs rw 0 0\n/dev/sda /covered ext4 rw 0 0\n";
        assert_eq!(loop_device_at(mounts, Path::new("/a b")), Some(3));
        for path in ["/", "/a", "/a b/below", "/covered"] {
            assert_eq!(loop_device_at(mounts, Path::new(path)), None, "{path}");
        }
    }
}

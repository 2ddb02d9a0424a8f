//! Mounts a small tmpfs, so that a scenario can fill a real file system.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::Context;
use tempfile::TempDir;

/// The file that takes up the free space.
const BALLAST: &str = "ballast";

/// A mounted file system. Dropping it unmounts it.
#[derive(Debug)]
pub(super) struct Tmpfs(TempDir);

impl Tmpfs {
    /// Mounts a file system of `bytes` bytes. Returns `None` if mounting is not permitted.
    pub(super) fn mount(folder: TempDir, bytes: u64) -> Option<Self> {
        if !rustix::process::geteuid().is_root() {
            return None;
        }
        let mut mount = Command::new("mount");
        mount
            .args(["-t", "tmpfs", "-o", &format!("size={bytes}"), "shoal-chaos"])
            .arg(folder.path());
        let is_mounted = mount.stderr(Stdio::null()).status().is_ok_and(|status| status.success());
        is_mounted.then_some(Self(folder))
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    fn ballast(&self) -> PathBuf {
        self.path().join(BALLAST)
    }

    /// Fills the file system until only `bytes_left` bytes are free.
    pub(super) fn fill(&self, bytes_left: u64) -> anyhow::Result<()> {
        let mut file = File::create(self.ballast())?;
        let space = rustix::fs::statvfs(self.path())?;
        let mut wanted = (space.f_bavail * space.f_frsize).saturating_sub(bytes_left);
        let piece = vec![0x55; 64 << 10];
        while wanted > 0 {
            let bytes = usize::try_from(wanted.min(piece.len() as u64))?;
            match file.write_all(&piece[..bytes]) {
                Ok(()) => wanted -= bytes as u64,
                // The daemon used the remaining space.
                Err(error) if error.kind() == std::io::ErrorKind::StorageFull => break,
                Err(error) => return Err(error).context("cannot fill the device"),
            }
        }
        Ok(())
    }

    /// Frees the space that [`Self::fill`] took.
    pub(super) fn free(&self) -> anyhow::Result<()> {
        std::fs::remove_file(self.ballast()).context("cannot empty the device")
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        // Unmount lazily, because an exiting process may still have files open.
        drop(Command::new("umount").arg("--lazy").arg(self.0.path()).status());
    }
}

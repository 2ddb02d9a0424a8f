//! Creates, renames and syncs directory entries.

use std::ffi::OsStr;
use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::Path;

use rustix::fs::{CWD, FlockOperation, RenameFlags, flock};
use rustix::io::Errno;

use super::files::sync_handle;
use crate::platform::portable::rename_new_portably;

/// Creates a directory and its missing parents, which only the user can enter.
pub fn create_private(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)
}

/// Creates one directory with `mode`, narrowed by the umask.
pub fn create_directory(directory: &Path, mode: u32) -> io::Result<()> {
    DirBuilder::new().mode(mode).create(directory)
}

/// Returns a short path of an open directory, which is valid until the directory is closed.
#[cfg(target_os = "linux")]
#[must_use]
pub fn descriptor_path(directory: &File) -> std::path::PathBuf {
    format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(directory)).into()
}

pub fn create_symlink(target: &[u8], path: &Path) -> io::Result<()> {
    symlink(OsStr::from_bytes(target), path)
}

/// Waits for an exclusive lock, which lasts until the returned file is dropped. Proceeds without
/// the lock if the file system has none.
pub fn lock_directory(path: &Path) -> io::Result<File> {
    let directory = File::open(path)?;
    flock(&directory, FlockOperation::LockExclusive).unwrap_or(());
    Ok(directory)
}

/// Renames a file or directory unless `to` exists.
pub fn rename_new(from: &Path, to: &Path) -> io::Result<()> {
    match rustix::fs::renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP | Errno::PERM) => {
            rename_new_portably(from, to)
        }
        renamed => Ok(renamed?),
    }
}

/// Makes the entries of a directory durable, and fails if the file system cannot.
pub fn sync_directory_strictly(path: &Path) -> io::Result<()> {
    sync_handle(&File::open(path)?)
}

/// Makes the whole file system that contains `path` durable. Returns whether the system can.
#[cfg(target_os = "linux")]
pub fn sync_file_system(path: &Path) -> io::Result<bool> {
    rustix::fs::syncfs(File::open(path)?)?;
    Ok(true)
}

#[cfg(not(target_os = "linux"))]
pub fn sync_file_system(_path: &Path) -> io::Result<bool> {
    Ok(false)
}

//! Warns about unsuitable file systems, and tells a missing file from an unreadable one.

use std::fs::File;
use std::io;
use std::path::Path;

pub(super) use node_drivers::disk::renumbers_inodes;
use rustix::fs::Advice;

/// Says why a directory's file system can lose acknowledged writes, if it can.
pub(super) fn weakness(path: &Path) -> Option<&'static str> {
    Some(node_drivers::disk::weakness(path)?.reason())
}

/// Warns if a directory's file system can lose acknowledged writes.
pub(super) fn warn_if_unsuitable(path: &Path) {
    let Some(reason) = weakness(path) else { return };
    tracing::warn!(
        path = %path.display(),
        reason,
        "this file system can lose acknowledged writes; use ext4, xfs or btrfs"
    );
}

/// Returns whether an error proves that a file does not exist.
pub(super) fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// Unlike [`Path::exists`], this does not take an I/O error for absence.
pub(super) fn may_exist(path: &Path) -> bool {
    !path.symlink_metadata().is_err_and(|error| is_missing(&error))
}

/// Drops a synced file from the page cache, so that the next reads show what the device holds.
pub(super) fn evict(file: &File) -> io::Result<()> {
    Ok(rustix::fs::fadvise(file, 0, None, Advice::DontNeed)?)
}

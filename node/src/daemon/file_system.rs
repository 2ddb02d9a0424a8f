//! Recognises the file systems that give weaker guarantees than a peer relies on, and tells a missing
//! file from an unreadable one.

use std::fs::File;
use std::io;
use std::path::Path;

use rustix::fs::Advice;

// The type numbers that statfs(2) reports.
const TMPFS: u32 = 0x0102_1994;
const RAMFS: u32 = 0x8584_58F6;
const FUSE: u32 = 0x6573_5546;
const NFS: u32 = 0x6969;
const CIFS: u32 = 0xFF53_4D42;
const SMB2: u32 = 0xFE53_4D42;
const V9FS: u32 = 0x0102_1997;
const FAT: u32 = 0x4D44;
const EXFAT: u32 = 0x2011_BAB0;

fn type_of(path: &Path) -> Option<u32> {
    u32::try_from(rustix::fs::statfs(path).ok()?.f_type).ok()
}

/// Returns whether the files below `path` can have other inode numbers after a remount.
pub(super) fn renumbers_inodes(path: &Path) -> bool {
    matches!(type_of(path), Some(FUSE | CIFS | SMB2 | V9FS | FAT | EXFAT))
}

/// Says why a directory's file system can lose acknowledged writes, if it can.
pub(super) fn weakness(path: &Path) -> Option<&'static str> {
    Some(match type_of(path) {
        Some(TMPFS | RAMFS) => "it is in memory, so a reboot erases it",
        Some(FUSE) => "FUSE can ignore syncs; instead of pooling disks, list each in blocks-dir",
        Some(NFS | CIFS | SMB2 | V9FS) => "its syncs and locks depend on a server",
        Some(FAT | EXFAT) => "it has no journal, so a power cut can corrupt it",
        _ => return None,
    })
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

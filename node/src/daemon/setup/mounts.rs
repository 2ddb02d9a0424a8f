//! Finds the mounted disks that could store blocks.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::Access;

use super::files;

const SUITABLE_TYPES: [&str; 3] = ["ext4", "xfs", "btrfs"];
const SYSTEM_DIRS: [&str; 8] = ["/boot", "/dev", "/etc", "/nix", "/snap", "/tmp", "/usr", "/var"];

struct Mount {
    device: String,
    path: PathBuf,
    is_suitable: bool,
}

fn list() -> Vec<Mount> {
    let table = fs::read("/proc/self/mounts").unwrap_or_default();
    let parse = |line: &str| {
        let mut fields = line.split(' ');
        Some(Mount {
            device: fields.next()?.to_owned(),
            path: fields.next()?.replace("\\040", " ").replace("\\134", "\\").into(),
            is_suitable: SUITABLE_TYPES.contains(&fields.next()?),
        })
    };
    String::from_utf8_lossy(&table).lines().filter_map(parse).collect()
}

pub(super) fn is_mount_point(path: &Path) -> bool {
    list().iter().any(|mount| mount.path == path)
}

/// Returns one writable mount point for each disk, except the system's and the data directory's.
pub(super) fn candidates(data_dir: &Path) -> Vec<PathBuf> {
    let mut mounts = list();
    let is_taken =
        |mount: &&Mount| mount.path.parent().is_none() || is_same_disk(&mount.path, data_dir);
    // Filter by type first, because touching a network mount can hang.
    mounts.retain(|mount| mount.is_suitable);
    let mut seen: BTreeSet<String> =
        mounts.iter().filter(is_taken).map(|it| it.device.clone()).collect();
    mounts.retain(|mount| {
        !SYSTEM_DIRS.iter().any(|dir| mount.path.starts_with(dir))
            && mount.path.is_dir()
            && rustix::fs::access(&mount.path, Access::WRITE_OK).is_ok()
            && seen.insert(mount.device.clone())
    });
    mounts.into_iter().map(|mount| mount.path).collect()
}

/// Whether two paths, which need not exist yet, are on one file system.
pub(super) fn is_same_disk(a: &Path, b: &Path) -> bool {
    let device = |path: &Path| files::nearest_existing(path).metadata().ok().map(|it| it.dev());
    device(a) == device(b)
}

pub(super) fn free_bytes(path: &Path) -> u64 {
    let space = rustix::fs::statvfs(files::nearest_existing(path));
    space.map_or(0, |space| space.f_bavail.saturating_mul(space.f_frsize))
}

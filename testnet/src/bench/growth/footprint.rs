//! The memory and disk space that a daemon uses.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::Context;
use serde::Serialize;

use super::keys::OBJECT_BYTES;
use crate::harness::Testnet;
use crate::process;

/// The automatic snapshots that a daemon keeps.
const SNAPSHOTS_KEPT: u64 = 3;

/// Each figure is the largest among the daemons, in bytes.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Footprint {
    pub(super) resident_bytes: u64,
    /// Resident memory without mapped files, which the kernel can evict.
    pub(super) anonymous_bytes: u64,
    pub(super) metadata_bytes: u64,
    /// The block index, which contains small blocks, and the segments.
    pub(super) blocks_bytes: u64,
    pub(super) search_bytes: u64,
    pub(super) snapshots_bytes: u64,
}

impl Footprint {
    /// Returns the disk space without the content of `uploads` objects. A daemon needs hours to take
    /// all its snapshots, so each counts as `backup_bytes`: a backup has the same format.
    pub(super) const fn overhead_bytes(&self, uploads: usize, backup_bytes: u64) -> u64 {
        let block_index = self.blocks_bytes.saturating_sub(uploads as u64 * OBJECT_BYTES as u64);
        self.metadata_bytes + block_index + self.search_bytes + SNAPSHOTS_KEPT * backup_bytes
    }

    pub(super) fn largest(net: &Testnet) -> anyhow::Result<Self> {
        let nodes = || net.state().clusters.iter().flat_map(|cluster| &cluster.nodes);
        let memory = |read: fn(u32) -> Option<u64>| {
            let largest = nodes().try_fold(0, |largest, node| Some(read(node.pid)?.max(largest)));
            largest.context("cannot read a daemon's memory use")
        };
        let disk = |names: &[&str]| {
            let of = |dir: &Path| names.iter().map(|name| allocated(&dir.join(name))).sum::<u64>();
            nodes().map(|node| of(&node.data_dir)).max().unwrap_or(0)
        };
        Ok(Self {
            resident_bytes: memory(process::resident_bytes)?,
            anonymous_bytes: memory(process::anonymous_bytes)?,
            metadata_bytes: disk(&["metadata"]),
            blocks_bytes: disk(&["index", "segments"]),
            search_bytes: disk(&["names"]),
            snapshots_bytes: disk(&["snapshots"]),
        })
    }
}

/// Returns the space that is available on the file system of `path`.
pub(super) fn free_bytes(path: &Path) -> anyhow::Result<u64> {
    let space = rustix::fs::statvfs(path)
        .with_context(|| format!("cannot measure the free space in {}", path.display()))?;
    Ok(space.f_bavail * space.f_frsize)
}

/// Returns the space that a tree occupies, as `du` does. A file that a compaction has just deleted counts as 0.
pub(in crate::bench) fn allocated(path: &Path) -> u64 {
    let Ok(metadata) = path.symlink_metadata() else { return 0 };
    let entries = metadata.is_dir().then(|| path.read_dir().ok()).flatten();
    let below = entries.into_iter().flatten().flatten().map(|entry| allocated(&entry.path()));
    metadata.blocks() * 512 + below.sum::<u64>()
}

#[cfg(test)]
mod tests {
    use super::{Footprint, allocated};
    use crate::content::Content;

    #[test]
    fn the_overhead_has_three_snapshots_and_no_content() {
        let footprint = Footprint {
            metadata_bytes: 1,
            blocks_bytes: 2_048 + 20,
            search_bytes: 400,
            snapshots_bytes: 7,
            ..Footprint::default()
        };
        assert_eq!(footprint.overhead_bytes(2, 1_000), 3_421);
    }

    #[test]
    fn nested_files_count_and_missing_ones_do_not() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("a")).unwrap();
        let content = Content { seed: 1, size: 1 << 20 };
        std::fs::write(dir.path().join("a/b"), content.slice(0, content.size)).unwrap();
        assert!((1 << 20..2 << 20).contains(&allocated(dir.path())));
        assert_eq!(allocated(&dir.path().join("missing")), 0);
    }
}

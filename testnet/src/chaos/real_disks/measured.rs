//! Disks for benchmarks, whose syncs are slow.

use std::path::Path;
use std::time::Duration;

use super::disk::{Disk, FileSystem};
use super::pool::Pool;

/// The images are sparse.
const DISK_BYTES: u64 = 128 << 30;

/// Empty ext4 file systems on loop devices. Dropping the value deletes them.
#[derive(Debug)]
pub(crate) struct MeasuredDisks {
    disks: Vec<Disk>,
    _pool: Pool,
}

impl MeasuredDisks {
    pub(crate) fn new(dir: &Path, count: u8) -> anyhow::Result<Self> {
        let mut pool = Pool::create(tempfile::tempdir_in(dir)?, u64::from(count) * DISK_BYTES)?;
        let disks = (0..count).map(|_| pool.add_disk(FileSystem::Ext4, DISK_BYTES));
        Ok(Self { disks: disks.collect::<anyhow::Result<_>>()?, _pool: pool })
    }

    /// Makes each sync take `time`, whichever system call or file attribute causes it.
    pub(crate) async fn slow_down_syncs(&mut self, time: Duration) -> anyhow::Result<()> {
        for disk in &mut self.disks {
            // With a journal, a sync would flush the device once or twice, depending on what changed.
            disk.remove_journal().await?;
            disk.insert_cable().await?.delay_flushes(time);
        }
        Ok(())
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.disks.iter().map(Disk::path)
    }
}

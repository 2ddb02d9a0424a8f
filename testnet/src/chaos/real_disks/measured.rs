//! Disks for benchmarks: ones whose syncs are slow, and one that counts the bytes written to it.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use rustix::fs::{major, minor, syncfs};

use super::disk::{Disk, FileSystem};
use super::pool::Pool;

/// The images are sparse.
const DISK_BYTES: u64 = 128 << 30;

/// The unit and the position of the written sectors in a block device's `stat` file.
const SECTOR_BYTES: u64 = 512;
const WRITTEN_SECTORS_FIELD: usize = 6;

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

    /// Syncs the file systems, and returns the bytes that their devices have received.
    pub(crate) fn written_bytes(&self) -> anyhow::Result<u64> {
        let mut sectors = 0;
        for path in self.paths() {
            syncfs(File::open(path)?)?;
            let device = path.metadata()?.dev();
            let file = format!("/sys/dev/block/{}:{}/stat", major(device), minor(device));
            let stat = fs::read_to_string(&file).with_context(|| format!("cannot read {file}"))?;
            let field = stat.split_whitespace().nth(WRITTEN_SECTORS_FIELD);
            sectors += field.with_context(|| format!("{file} is too short"))?.parse::<u64>()?;
        }
        Ok(sectors * SECTOR_BYTES)
    }
}

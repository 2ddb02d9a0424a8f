//! The append-only file that holds the ledger of any sync. Its user supplies the framing.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Write};
use std::path::{Path, PathBuf};

use cli_base::platform;
use cli_plan::two_way::ledger::FRAME_RECORDS_MAX;

/// A log is compacted once it has this many records more than three for each live one.
const SPARE_RECORDS: usize = 10_000;
/// A longer cached log is discarded. This fits the largest listing more than twice.
const CACHED_BYTES_MAX: u64 = 1 << 30;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Durability {
    /// One process appends, and each append is durable.
    Synced,
    /// Several processes append records of one size, any of which may be lost or corrupt.
    Cached { record_bytes: usize },
}

#[derive(Debug)]
pub(crate) struct Log<R> {
    pub(crate) path: PathBuf,
    pub(crate) durability: Durability,
    pub(crate) frame: fn(&[R]) -> io::Result<Vec<u8>>,
    /// How many records the file has, as far as this process knows.
    pub(crate) records: Cell<usize>,
}

/// Replays a log with `decode`. A missing log is empty.
pub(crate) fn read<T: Default>(
    path: &Path,
    decode: impl FnOnce(BufReader<File>) -> io::Result<T>,
) -> io::Result<T> {
    match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(T::default()),
        file => decode(BufReader::new(file?)),
    }
}

impl<R> Log<R> {
    /// Removes the torn tail of a log that no other process writes.
    pub(crate) fn truncate(&self, valid_bytes: u64) -> io::Result<()> {
        let file = File::options().write(true).open(&self.path)?;
        file.set_len(valid_bytes)?;
        // A killed process may have left its last append in the page cache.
        file.sync_all()
    }

    pub(crate) fn append(&self, records: impl IntoIterator<Item = R>) -> io::Result<()> {
        let file = match self.durability {
            Durability::Synced => File::options().append(true).open(&self.path)?,
            Durability::Cached { record_bytes } => self.open_cached(record_bytes)?,
        };
        let count = self.write(file, records)?;
        self.records.update(|records| records + count);
        Ok(())
    }

    /// Replaces the log with a snapshot of about `live` records, if most of its own are outdated.
    pub(crate) fn compact(&self, live: usize, snapshot: impl Iterator<Item = R>) -> io::Result<()> {
        if self.records.get() <= 3 * live + SPARE_RECORDS {
            return Ok(());
        }
        match self.rewrite(snapshot) {
            // The old log may still have room for an append that frees space.
            Err(error) if error.kind() == ErrorKind::StorageFull => Ok(()),
            rewritten => rewritten,
        }
    }

    pub(crate) fn rewrite(&self, records: impl Iterator<Item = R>) -> io::Result<()> {
        let new = self.path.with_extension("new");
        let written = self.write(File::create(&new)?, records);
        let count = written.inspect_err(|_| drop(fs::remove_file(&new)))?;
        platform::sync_file(&new)?;
        fs::rename(new, &self.path)?;
        self.records.set(count);
        platform::sync_directory(self.path.parent().unwrap_or(&self.path))
    }

    fn open_cached(&self, record_bytes: usize) -> io::Result<File> {
        match self.path.metadata() {
            Ok(found) if found.len() > CACHED_BYTES_MAX => fs::remove_file(&self.path)?,
            Ok(_) => {}
            Err(_) => platform::create_private(self.path.parent().unwrap_or(&self.path))?,
        }
        let mut file = File::options().append(true).create(true).open(&self.path)?;
        let length = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
        // Padding completes a torn record. Truncating could cut off another process's append.
        file.write_all(&vec![0; length.next_multiple_of(record_bytes) - length])?;
        Ok(file)
    }

    /// Returns the number of records.
    fn write(&self, mut file: File, records: impl IntoIterator<Item = R>) -> io::Result<usize> {
        let mut records = records.into_iter().peekable();
        let mut count = 0;
        while records.peek().is_some() {
            let chunk: Vec<R> = records.by_ref().take(FRAME_RECORDS_MAX).collect();
            count += chunk.len();
            file.write_all(&(self.frame)(&chunk)?)?;
        }
        if matches!(self.durability, Durability::Synced) {
            file.sync_data()?;
        }
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::{Cell, Durability, Log, SPARE_RECORDS, fs};

    #[test]
    fn compacts_only_an_outdated_log_and_appends_to_the_new_one() {
        for durability in [Durability::Synced, Durability::Cached { record_bytes: 1 }] {
            let home = tempfile::tempdir().unwrap();
            let path = home.path().join("log");
            let log =
                Log::<u8> { path, durability, frame: |it| Ok(it.to_vec()), records: Cell::new(0) };
            log.rewrite(std::iter::repeat_n(1, SPARE_RECORDS + 3)).unwrap();
            for expected in [SPARE_RECORDS + 4, 2, 3] {
                log.compact(1, std::iter::once(1)).unwrap();
                log.append([1]).unwrap();
                assert_eq!(fs::read(&log.path).unwrap().len(), expected);
            }
        }
    }
}

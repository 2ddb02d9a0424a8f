//! Records how much of a write-ahead log (WAL) is known to be synced.
//!
//! A zeroed sector is normal in the unsynced tail of a WAL after a power cut, but is corruption
//! anywhere before it. RocksDB does not record that boundary for the active WAL, so this file does.
//! It is updated after each sync and is not synced itself, which makes it a lower bound.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use protocol_base::log_end::WalPosition;

/// The file's name in the database directory.
pub(super) const FILE: &str = "wal-synced";

/// The writer of a database's sync mark.
pub(super) struct SyncMark {
    dir: PathBuf,
    file: File,
    recorded: WalPosition,
}

impl SyncMark {
    /// Returns the recorded position, or `None` if the file is missing or corrupt.
    pub(super) fn read(dir: &Path) -> io::Result<Option<WalPosition>> {
        match fs::read(dir.join(FILE)) {
            Ok(bytes) => Ok(WalPosition::decode(&bytes)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Durably resets the mark of a database that was just opened, and so has a new WAL.
    pub(super) fn create(dir: &Path) -> io::Result<Self> {
        let file = File::options().write(true).create(true).truncate(false).open(dir.join(FILE))?;
        let recorded = WalPosition { number: newest_wal(dir)?, length: 0 };
        file.write_all_at(&recorded.encode(), 0)?;
        file.sync_all()?;
        File::open(dir)?.sync_all()?;
        Ok(Self { dir: dir.to_owned(), file, recorded })
    }

    /// Runs `sync` and, if it succeeds, records what had been written before it.
    pub(super) fn advance<E>(&mut self, sync: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        let written = self.written();
        sync()?;
        let updated = written.and_then(|position| {
            self.recorded = position;
            self.file.write_all_at(&position.encode(), 0)
        });
        if let Err(error) = updated {
            // The previous position is still a valid lower bound.
            tracing::debug!(err = %error, "cannot update the WAL sync mark");
        }
        Ok(())
    }

    fn written(&self) -> io::Result<WalPosition> {
        let end_of = |number| {
            let length = fs::metadata(wal_path(&self.dir, number))?.len();
            Ok(WalPosition { number, length })
        };
        // Listing the directory is slow, so look for a newer WAL only when this one stops growing.
        match end_of(self.recorded.number) {
            Ok(end) if end.length > self.recorded.length => Ok(end),
            Ok(_) | Err(_) => end_of(newest_wal(&self.dir)?),
        }
    }
}

pub(super) fn wal_path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:06}.log"))
}

/// Returns the numbers of a database's WAL files, oldest first.
pub(super) fn wal_numbers(dir: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        let stem = name.to_str().and_then(|name| name.strip_suffix(".log"));
        numbers.extend(stem.and_then(|stem| stem.parse::<u64>().ok()));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

fn newest_wal(dir: &Path) -> io::Result<u64> {
    Ok(wal_numbers(dir)?.pop().unwrap_or(0))
}

//! Records which blocks of a large upload the cluster has acknowledged.
//!
//! A journal is a text file in the user's cache directory: the upload ID, then one CID per line.
//! It is only a hint. The file is hashed again on resume and the peer checks every block on commit,
//! so the journal needs no fsync and a damaged one costs only time.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufRead, BufReader, Seek, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use cli_base::{output, platform};
use protocol_base::{Cid, Codec};

use crate::cache;

/// How long after its last request an interrupted upload can be resumed.
pub const RESUME_WINDOW: Duration = Duration::from_secs(24 * 3600);

/// A journal that this process has locked. If `file` is `None`, writes to the journal are ignored.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    file: Option<File>,
    path: Option<PathBuf>,
}

impl Journal {
    /// Opens the journal for uploads of `source` to a cluster.
    pub(crate) fn open(cluster: &str, source: &Path) -> Self {
        Self::try_open(cluster, source).unwrap_or_else(|error| {
            output::warning(&format!(
                "the upload of {} will not be resumable: {error}; set XDG_CACHE_HOME to a writable directory",
                source.display()
            ));
            Self::default()
        })
    }

    fn try_open(cluster: &str, source: &Path) -> io::Result<Self> {
        let directory = cache::directory()?.join("uploads");
        platform::create_private(&directory)?;
        for entry in fs::read_dir(&directory)?.flatten() {
            let age = entry.metadata().ok().and_then(|of| of.modified().ok()?.elapsed().ok());
            if age.is_some_and(|age| age > 2 * RESUME_WINDOW) {
                drop(fs::remove_file(entry.path()));
            }
        }
        let source = fs::canonicalize(source)?;
        let key = [cluster.as_bytes(), source.as_os_str().as_encoded_bytes()].concat();
        let path = directory.join(format!("{}.v1", Cid::of(Codec::Raw, &key)));
        // Windows cannot truncate a file that is open only for appending.
        let file =
            File::options().read(true).write(true).truncate(false).create(true).open(&path)?;
        match file.try_lock() {
            Ok(()) => Ok(Self { file: Some(file), path: Some(path) }),
            // Another upload of the same file is running and owns the journal.
            Err(TryLockError::WouldBlock) => Ok(Self::default()),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    pub(crate) fn is_persistent(&self) -> bool {
        self.path.is_some()
    }

    /// Returns the ID and the acknowledged blocks of an interrupted upload.
    pub(crate) fn load(&self) -> Option<(String, BTreeSet<Cid>)> {
        let mut lines = BufReader::new(self.file.as_ref()?).lines().map_while(Result::ok);
        Some((lines.next()?, lines.filter_map(|line| line.parse().ok()).collect()))
    }

    /// Starts over with a new upload.
    pub(crate) fn reset(&self, upload: &str) {
        if self
            .file
            .as_ref()
            .is_some_and(|mut file| file.set_len(0).is_ok() && file.rewind().is_ok())
        {
            self.append(upload);
        }
    }

    pub(crate) fn append(&self, line: &str) {
        if let Some(mut file) = self.file.as_ref() {
            drop(file.write_all(format!("{line}\n").as_bytes()));
        }
    }

    pub(crate) fn close(&mut self) {
        self.file = None;
    }

    pub(crate) fn remove(self) {
        if let Some(path) = &self.path {
            drop(fs::remove_file(path));
        }
    }
}

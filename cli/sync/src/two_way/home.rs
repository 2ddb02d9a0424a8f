//! Remembers each synced directory in the user's cache. Only a record outside the directory can show
//! that its disk is not mounted, or that it was restored together with its state.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use cli_base::platform::FileFacts;
use cli_plan::two_way::ledger::Revision;
use cli_transfer::cache;
use serde::{Deserialize, Serialize};

use crate::local::DirectoryId;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct HomeRecord {
    pub(super) revision: Revision,
    directory: Option<DirectoryId>,
    mount_point: Option<String>,
}

/// Resolves no symlink, because its target may be the missing disk.
fn record_path(directory: &Path) -> io::Result<PathBuf> {
    let absolute: PathBuf = std::path::absolute(directory)?.components().collect();
    cache::path("folders", absolute.as_os_str().as_encoded_bytes())
}

fn mount_point(directory: &Path) -> Option<String> {
    let device = |path: &Path| path.metadata().ok().map(|found| FileFacts::of(&found).device);
    let directory = fs::canonicalize(directory).ok()?;
    let own = device(&directory);
    let top = directory.ancestors().take_while(|path| device(path) == own).last()?;
    Some(top.display().to_string())
}

impl HomeRecord {
    pub(super) fn of(directory: &Path) -> Self {
        Self {
            revision: Revision::default(),
            directory: DirectoryId::persistent(directory),
            mount_point: mount_point(directory),
        }
    }

    pub(super) fn load(directory: &Path) -> Option<Self> {
        let bytes = record_path(directory).and_then(fs::read).ok()?;
        serde_json::Deserializer::from_slice(&bytes).into_iter().next()?.ok()
    }

    /// Overwrites the record in place and does not sync it. A record that lags behind does no harm.
    pub(super) fn save(&self, directory: &Path) -> io::Result<()> {
        let path = record_path(directory)?;
        let bytes = serde_json::to_vec(self)?;
        match File::options().write(true).open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => cache::write(&path, &bytes),
            file => file?.write_all(&bytes),
        }
    }

    pub(super) fn forget(directory: &Path) -> io::Result<()> {
        fs::remove_file(record_path(directory)?)
    }

    /// Whether the disk that held the directory is mounted, even if the directory is gone.
    pub(super) fn is_mounted(&self, directory: &Path) -> bool {
        directory.ancestors().find_map(mount_point) == self.mount_point
    }

    /// Whether a directory without state stands in for a missing one, instead of having lost its state.
    pub(super) fn is_missing(&self, directory: &Path) -> bool {
        let now = Self::of(directory);
        let is_empty = !fs::read_dir(directory).is_ok_and(|mut entries| entries.next().is_some());
        now.mount_point != self.mount_point || (is_empty && now.directory != self.directory)
    }
}

//! Gives the directories of a download the modes and times that their markers record.

use std::fs;
use std::path::Path;

use cli_base::failure::io_fault;
use cli_base::platform;
use cli_transfer::preserve::Restoration;
use cli_transfer::remote::RemoteFiles;
use protocol_base::Fault;

use super::Puller;
use crate::one_way::SyncContext;

/// The download must be able to fill a directory, even one that ends up read-only.
const OWNER_BITS: u32 = 0o700;

pub(super) fn creation_mode(remote: &RemoteFiles, marker: &str) -> u32 {
    remote.get(marker).and_then(|it| it.attributes.mode()).unwrap_or(0o777) | OWNER_BITS
}

/// Creates the directory itself, and returns what to give it at the end. A directory that has other
/// files, such as the user's home, keeps its attributes.
pub(super) fn create_root(
    sync: SyncContext<'_>,
    remote: &RemoteFiles,
) -> Result<Option<Restoration>, Fault> {
    let directory = sync.directory;
    if sync.options.dry_run {
        return Ok(None);
    }
    fs::create_dir_all(directory).map_err(|error| io_fault("cannot create", directory, &error))?;
    let is_empty = fs::read_dir(directory).is_ok_and(|mut entries| entries.next().is_none());
    let marker = remote.get("").filter(|_| is_empty);
    let root = marker.map(|it| Restoration { stored: it.attributes, is_exact: sync.preserve });
    root.iter().try_for_each(|root| apply(directory, writable(*root)))?;
    Ok(root)
}

fn writable(Restoration { stored, .. }: Restoration) -> Restoration {
    Restoration {
        stored: stored.with_mode(stored.mode().map(|it| it | OWNER_BITS)),
        is_exact: false,
    }
}

fn apply(path: &Path, restoration: Restoration) -> Result<(), Fault> {
    platform::open_directory(path)
        .and_then(|directory| restoration.apply(&directory))
        .map_err(|error| io_fault("cannot set the mode and time of", path, &error))
}

impl Puller<'_> {
    /// Makes the directories private, and writable for their owner, before files arrive in them.
    pub(super) fn open_folders(&self) {
        for marker in self.markers() {
            // An obstacle may yet be deleted. `finish_folders` reports one that is not.
            drop(self.restore_folder(marker, writable(self.restoration(marker))));
        }
    }

    /// Must come last, because each change in a directory sets its time.
    pub(super) fn finish_folders(&self, root: Option<Restoration>) {
        // The markers that an obstacle held up are created first, for the same reason.
        self.open_folders();
        let results = self.markers().rev().map(|it| self.restore_folder(it, self.restoration(it)));
        let root = root.into_iter().map(|root| apply(self.sync.directory, root));
        results
            .chain(root)
            .filter_map(Result::err)
            .for_each(|it| self.sync.options.report.fail(it));
    }

    fn markers(&self) -> impl DoubleEndedIterator<Item = &String> {
        self.remote.keys().filter(|key| key.ends_with('/') && !self.is_state(key))
    }

    fn restore_folder(&self, marker: &str, restoration: Restoration) -> Result<(), Fault> {
        let path = self.sync.directory.join(marker);
        self.create_parents(marker, &path)?;
        if self.sync.options.dry_run { Ok(()) } else { apply(&path, restoration) }
    }
}

//! Replaces a corrupt block index with a new one that holds the salvaged small blocks.
//!
//! The store then re-indexes the segments, and repair restores the references. The corrupt database
//! is renamed first and stays under that name until the salvage is durable, so an interrupted
//! rebuild continues at the next start.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use node_runtime::env::Database;
use rocksdb::{Error, ErrorKind};

use super::options::Resources;
use super::recovery::{self, OpenError, Recovered};
use super::salvage;

/// A file in the index directory that requests a rebuild. It contains the error.
const CORRUPT_MARKER_FILE: &str = "corrupt";

/// A file in a new index directory with the reason for the rebuild, until [`take_rebuild_reason`] reads it.
const REBUILT_MARKER_FILE: &str = "rebuilt";

/// The directory of the corrupt database while its small blocks are salvaged.
pub(super) const SALVAGING_DIR: &str = "index.salvaging";

/// The directory of the corrupt database after the salvage, if some small blocks may remain in it.
const RETAINED_DIR: &str = "index.corrupt";

/// Returns when the block index in a data directory was found corrupt, if it awaits a rebuild.
#[must_use]
pub fn index_marked_corrupt(data_dir: &Path) -> Option<SystemTime> {
    fs::metadata(data_dir.join("index").join(CORRUPT_MARKER_FILE)).ok()?.modified().ok()
}

/// Returns why the block index in a data directory was rebuilt, once for each rebuild.
#[must_use]
pub fn take_rebuild_reason(data_dir: &Path) -> Option<Vec<u8>> {
    let path = data_dir.join("index").join(REBUILT_MARKER_FILE);
    fs::read(&path).ok().filter(|_| fs::remove_file(&path).is_ok())
}

/// Requests a rebuild at the next start. It needs no sync: the corruption would be found again.
pub(super) fn mark_corrupt(dir: &Path, error: &str) -> io::Result<()> {
    fs::write(dir.join(CORRUPT_MARKER_FILE), error)
}

/// Returns whether an error is caused by the environment and says nothing about the files. RocksDB
/// reports some of these as corruption, and its binding exposes only the text.
pub(super) fn is_transient(error: &Error) -> bool {
    let causes = [
        "Too many open files",
        "No space left on device",
        "Disk quota exceeded",
        "Cannot allocate memory",
        "Permission denied",
        "Read-only file system",
    ];
    causes.iter().any(|cause| error.as_ref().contains(cause))
}

/// Returns whether an error proves that a database's files are corrupt or incomplete.
pub(super) fn is_corruption(error: &Error) -> bool {
    let text: &str = error.as_ref();
    let lacks_file = text.contains("No such file or directory")
        && (text.contains("MANIFEST-") || text.contains(".sst"));
    (error.kind() == ErrorKind::Corruption || lacks_file)
        && !is_transient(error)
        && !text.contains("Input/output error")
}

/// Opens the block index in `dir`, and rebuilds it if it is corrupt.
pub(super) fn open(dir: &Path, resources: &Resources) -> Result<Recovered, OpenError> {
    let open = || recovery::open(Database::Blocks, dir, resources);
    let opened = match known_corruption(dir)? {
        Some(reason) => Err(reason),
        None => match open() {
            Err(OpenError::RocksDb(error)) if is_corruption(&error) => Err(error.into_string()),
            opened => Ok(opened?),
        },
    };
    let recovered = match opened {
        Ok(recovered) => recovered,
        Err(reason) => {
            tracing::warn!(reason, "the block index is corrupt; rebuilding it");
            // An earlier database or WAL may still await its salvage.
            fs::rename(dir, unused_name(dir, SALVAGING_DIR)?)?;
            fs::create_dir(dir)?;
            sync_parent(dir)?;
            // The marker only feeds an error count, so it must not stop the rebuild.
            fs::write(dir.join(REBUILT_MARKER_FILE), reason).ok();
            open()?
        }
    };
    for old in awaiting_salvage(dir)? {
        let is_complete = salvage::copy_small_blocks(&old, &recovered.db, resources)?;
        let retained = unused_name(dir, RETAINED_DIR)?;
        fs::rename(&old, &retained)?;
        sync_parent(dir)?;
        if is_complete {
            fs::remove_dir_all(&retained)?;
        } else {
            tracing::warn!(
                path = %retained.display(),
                "parts of the corrupt index were unreadable; delete it once `shoal fsck` is clean"
            );
        }
    }
    Ok(recovered)
}

/// Returns why the database must not be opened, if that is known beforehand.
fn known_corruption(dir: &Path) -> io::Result<Option<String>> {
    if dir.join(CORRUPT_MARKER_FILE).try_exists()? {
        return Ok(Some(
            String::from_utf8_lossy(&fs::read(dir.join(CORRUPT_MARKER_FILE))?).into_owned(),
        ));
    }
    if dir.join("CURRENT").try_exists()? {
        return Ok(None);
    }
    // RocksDB would create an empty database here and delete the tables.
    let paths = fs::read_dir(dir)?.map(|entry| Ok(entry?.path()));
    let has_data = paths.collect::<io::Result<Vec<PathBuf>>>()?.iter().any(|path| {
        path.extension().is_some_and(|extension| extension == "sst" || extension == "log")
    });
    Ok(has_data.then(|| "the file CURRENT is missing".to_owned()))
}

/// Returns a free path beside `dir`: `name`, followed by a number if necessary.
fn unused_name(dir: &Path, name: &str) -> io::Result<PathBuf> {
    let mut path = dir.with_file_name(name);
    let mut number = 1;
    while path.try_exists()? {
        number += 1;
        path.set_file_name(format!("{name}.{number}"));
    }
    Ok(path)
}

fn awaiting_salvage(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir.join(".."))? {
        let name = entry?.file_name();
        if name.to_string_lossy().starts_with(SALVAGING_DIR) {
            found.push(dir.with_file_name(name));
        }
    }
    Ok(found)
}

pub(super) fn sync_parent(dir: &Path) -> io::Result<()> {
    File::open(dir.join(".."))?.sync_all()
}

pub(super) fn remove_if_present(dir: &Path) -> io::Result<()> {
    if dir.try_exists()? { fs::remove_dir_all(dir) } else { Ok(()) }
}

//! Locates, locks and replaces the files that the folder commands share with the runner.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use cli_base::failure::io_fault;
use cli_base::platform;
use etcetera::BaseStrategy;
use protocol_base::{Fault, Kind};

pub(crate) fn base_directories() -> Result<impl BaseStrategy, Fault> {
    etcetera::choose_base_strategy()
        .map_err(|_| Fault::new(Kind::Invalid, "cannot find the home directory; set HOME"))
}

/// Returns the path of the file `name` in the directory that holds the profiles.
pub(crate) fn config_path(name: &str) -> Result<PathBuf, Fault> {
    Ok(base_directories()?.config_dir().join("shoal").join(name))
}

/// Waits for the lock file `name`. Closing the file releases the lock.
pub(crate) fn lock(name: &str) -> Result<File, Fault> {
    let path = config_path(name)?;
    let file = open_lock(&path)?;
    file.lock().map_err(|error| io_fault("cannot lock", &path, &error))?;
    Ok(file)
}

/// Like [`lock`], but returns `None` if another process holds the lock.
pub(crate) fn try_lock(name: &str) -> Result<Option<File>, Fault> {
    let path = config_path(name)?;
    let file = open_lock(&path)?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(io_fault("cannot lock", &path, &error)),
    }
}

fn open_lock(path: &Path) -> Result<File, Fault> {
    let file = File::options().write(true).create(true).truncate(false).open(path);
    file.map_err(|error| io_fault("cannot open", path, &error))
}

/// Replaces a file, or the target of a symlink, atomically and durably.
pub(crate) fn replace(path: &Path, text: &str) -> Result<(), Fault> {
    let failed = |error: io::Error| io_fault("cannot write", path, &error);
    let target = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let parent = target.parent().unwrap_or(Path::new("."));
    fs::create_dir_all(parent).map_err(failed)?;
    let mut file = tempfile::NamedTempFile::new_in(parent).map_err(failed)?;
    file.write_all(text.as_bytes()).and_then(|()| file.as_file().sync_all()).map_err(failed)?;
    file.persist(&target).map_err(|error| failed(error.error))?;
    platform::sync_directory(parent).map_err(failed)
}

/// Returns the absolute path without symlinks. Its last components need not exist.
pub(crate) fn resolve(path: &Path) -> Result<PathBuf, Fault> {
    let failed = |error: io::Error| io_fault("cannot resolve", path, &error);
    let absolute = std::path::absolute(path).map_err(failed)?;
    fs::canonicalize(&absolute).or_else(|error| match absolute.parent().zip(absolute.file_name()) {
        Some((parent, name)) => Ok(resolve(parent)?.join(name)),
        // The root is missing while a Windows drive is disconnected.
        None if absolute.parent().is_none() => Ok(absolute.clone()),
        None => Err(failed(error)),
    })
}

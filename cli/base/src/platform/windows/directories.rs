//! Creates, renames and syncs directory entries.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::windows::fs::OpenOptionsExt;
use std::path::Path;

use super::files::{FILE_FLAG_BACKUP_SEMANTICS, open_entry};
use crate::platform::portable::rename_new_portably;

/// The access right to delete or rename.
const DELETE: u32 = 0x1_0000;
/// `ERROR_INVALID_FUNCTION`, `ERROR_ACCESS_DENIED`, `ERROR_NOT_SUPPORTED` and
/// `ERROR_INVALID_PARAMETER`, with which file systems decline to flush a directory.
const CANNOT_FLUSH: [i32; 4] = [1, 5, 50, 87];

/// The directory inherits its parent's ACL, which is private within the user's profile.
pub fn create_private(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)
}

pub fn create_directory(directory: &Path, _mode: u32) -> io::Result<()> {
    fs::create_dir(directory)
}

/// Always fails. Creating a symlink needs a privilege, and the type of its target.
pub fn create_symlink(_target: &[u8], _path: &Path) -> io::Result<()> {
    Err(io::Error::new(ErrorKind::InvalidInput, "symlinks are not supported on Windows"))
}

/// Locks a file in the directory, because Windows cannot lock the directory itself.
pub fn lock_directory(path: &Path) -> io::Result<File> {
    let file = File::options().write(true).create(true).truncate(false).open(path.join(".lock"))?;
    file.lock().unwrap_or(());
    Ok(file)
}

pub fn rename_new(from: &Path, to: &Path) -> io::Result<()> {
    // A file that another program has open could gain the new name and keep the old one. Holding
    // the right to delete it rules that out.
    let _deletable = open_entry(from, DELETE)?;
    rename_new_portably(from, to)
}

/// Flushing a directory is optional on Windows, so a file system may still decline.
pub fn sync_directory_strictly(path: &Path) -> io::Result<()> {
    let directory = File::options().write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path);
    match directory.and_then(|directory| directory.sync_all()) {
        Err(error) if error.raw_os_error().is_some_and(|code| CANNOT_FLUSH.contains(&code)) => {
            Ok(())
        }
        synced => synced,
    }
}

pub fn sync_file_system(_path: &Path) -> io::Result<bool> {
    Ok(false)
}

//! Sets the times, permissions and other attributes of files.

use std::fs::File;
use std::io;
use std::os::windows::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use super::files::{FILE_FLAG_BACKUP_SEMANTICS, open_regular};
use super::process::system_command;

const GENERIC_READ: u32 = 0x8000_0000;
const FILE_WRITE_ATTRIBUTES: u32 = 0x100;
const FILE_ATTRIBUTE_HIDDEN: u32 = 0x2;

/// Prefers write access, without which the file cannot be synced. A read-only file denies it.
pub fn open_for_attributes(path: &Path) -> io::Result<File> {
    open_regular(path)?;
    let writable = File::options().read(true).write(true).open(path);
    writable
        .or_else(|_| File::options().access_mode(GENERIC_READ | FILE_WRITE_ATTRIBUTES).open(path))
}

pub fn open_directory(path: &Path) -> io::Result<File> {
    let access = GENERIC_READ | FILE_WRITE_ATTRIBUTES;
    File::options().access_mode(access).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)
}

pub fn set_mode(_file: &File, _mode: u32) -> io::Result<()> {
    Ok(())
}

/// NTFS rounds the time down to a multiple of 100 ns.
pub fn set_modified(file: &File, time: (i64, i64)) -> io::Result<()> {
    let (seconds, nanos) = time;
    let distance = Duration::from_secs(seconds.unsigned_abs());
    let whole = if seconds < 0 {
        UNIX_EPOCH.checked_sub(distance)
    } else {
        UNIX_EPOCH.checked_add(distance)
    };
    let time = whole.and_then(|at| at.checked_add(Duration::from_nanos(nanos.unsigned_abs())));
    file.set_modified(time.ok_or(io::ErrorKind::InvalidInput)?)
}

/// The client creates no symlinks on Windows.
pub fn set_symlink_modified(_path: &Path, _time: (i64, i64)) -> io::Result<()> {
    Ok(())
}

/// Copies nothing. The new file keeps the ACL that it inherited from its directory.
pub fn inherit(_new: &File, _old: &Path) {}

/// Runs `attrib`, because the standard library cannot set the attributes of an existing entry.
pub fn hide(path: &Path) {
    if path.metadata().is_ok_and(|entry| entry.file_attributes() & FILE_ATTRIBUTE_HIDDEN == 0) {
        // `attrib` does not understand the prefixes of canonical paths.
        let path = path.to_string_lossy().replace(r"\\?\UNC\", r"\\").replace(r"\\?\", "");
        drop(system_command("attrib.exe").arg("+H").arg(path.replace('/', r"\")).output());
    }
}

pub fn inherit_group(_new: &File, _target: &Path) {}

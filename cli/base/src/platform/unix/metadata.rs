//! Reads the identity, type and times of files.

use std::fs::{File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

use crate::platform::FileFacts;

impl FileFacts {
    pub fn of(metadata: &Metadata) -> Self {
        Self {
            device: metadata.dev(),
            inode: metadata.ino(),
            links: metadata.nlink(),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
            mode: Some(metadata.mode()),
        }
    }
}

/// Returns the number that identifies a file within its file system. `metadata` describes `path`.
pub fn file_number(_path: &Path, metadata: &Metadata) -> u64 {
    metadata.ino()
}

/// Whether both paths exist and name the same file. Does not follow a final symlink.
pub fn is_same_file(first: &Path, second: &Path) -> bool {
    let identity = |path: &Path| path.symlink_metadata().ok().map(|file| (file.dev(), file.ino()));
    identity(first).is_some_and(|first| Some(first) == identity(second))
}

/// Whether `path`, at which `file` was opened, still names that file.
pub fn is_open_at(file: &File, path: &Path) -> io::Result<bool> {
    match path.symlink_metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        found => Ok(found?.ino() == file.metadata()?.ino()),
    }
}

/// Whether this is a regular file that belongs to the user and has no other hard link.
pub fn is_own_file(file: &File) -> io::Result<bool> {
    let metadata = file.metadata()?;
    let is_own = metadata.uid() == rustix::process::geteuid().as_raw();
    Ok(is_own && metadata.is_file() && metadata.nlink() == 1)
}

pub fn is_pipe(metadata: &Metadata) -> bool {
    metadata.file_type().is_fifo()
}

pub fn is_socket(metadata: &Metadata) -> bool {
    metadata.file_type().is_socket()
}

/// Whether this is a pipe or a character device, which has no content that a write would replace.
pub fn is_stream(metadata: &Metadata) -> bool {
    is_pipe(metadata) || metadata.file_type().is_char_device()
}

//! Reads the identity, type and times of files.

use std::fs::{File, Metadata};
use std::io::{self, ErrorKind};
use std::os::windows::fs::MetadataExt;
use std::path::Path;

use winapi_util::Handle;
use winapi_util::file::information;

use super::files::open_entry;
use crate::platform::FileFacts;

/// Windows counts time in ticks of 100 ns since 1601.
const TICKS_PER_SECOND: i64 = 10_000_000;
const NANOS_PER_TICK: i64 = 100;
const SECONDS_BEFORE_UNIX_EPOCH: i64 = 11_644_473_600;
/// Reading metadata needs no access right, and so conflicts with no other program.
const NO_ACCESS: u32 = 0;

impl FileFacts {
    pub fn of(metadata: &Metadata) -> Self {
        let ticks = i64::try_from(metadata.last_write_time()).unwrap_or(i64::MAX);
        let seconds = ticks / TICKS_PER_SECOND - SECONDS_BEFORE_UNIX_EPOCH;
        let modified = (seconds, ticks % TICKS_PER_SECOND * NANOS_PER_TICK);
        Self { device: 0, inode: 0, links: 1, modified, changed: modified, mode: None }
    }
}

/// Returns 0 if the file cannot be opened.
pub fn file_number(path: &Path, _metadata: &Metadata) -> u64 {
    Handle::from_path_any(path).and_then(information).map_or(0, |file| file.file_index())
}

fn identity(file: &File) -> io::Result<(u64, u64)> {
    information(file).map(|file| (file.volume_serial_number(), file.file_index()))
}

pub fn is_same_file(first: &Path, second: &Path) -> bool {
    open_entry(first, NO_ACCESS).and_then(|file| is_open_at(&file, second)).unwrap_or(false)
}

pub fn is_open_at(file: &File, path: &Path) -> io::Result<bool> {
    match open_entry(path, NO_ACCESS) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        found => Ok(identity(&found?)? == identity(file)?),
    }
}

/// Does not check the owner, which the standard library does not expose.
pub fn is_own_file(file: &File) -> io::Result<bool> {
    Ok(file.metadata()?.is_file() && information(file)?.number_of_links() == 1)
}

/// Metadata on Windows distinguishes only files, directories and symlinks.
pub fn is_pipe(_metadata: &Metadata) -> bool {
    false
}

pub fn is_socket(_metadata: &Metadata) -> bool {
    false
}

pub fn is_stream(_metadata: &Metadata) -> bool {
    false
}

//! Opens, reads and syncs files.

use std::fs::{File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

/// Opens a regular file for reading. Does not block if the path has become a FIFO.
pub fn open_regular(path: &Path) -> io::Result<(File, Metadata)> {
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(io::Error::new(ErrorKind::InvalidInput, "not a regular file"));
    }
    Ok((file, metadata))
}

/// Opens a file for reading and writing without following a symlink. Also returns whether the file
/// is new. A new file gets `mode`, narrowed by the umask.
pub fn open_or_create(path: &Path, mode: u32) -> io::Result<(File, bool)> {
    let mode = Mode::from_bits_truncate(mode as _);
    let flags = OFlags::RDWR | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    match rustix::fs::open(path, flags | OFlags::CREATE | OFlags::EXCL, mode) {
        Err(Errno::EXIST) => Ok((File::from(rustix::fs::open(path, flags, mode)?), false)),
        created => Ok((File::from(created?), true)),
    }
}

/// Reads at an offset, and leaves the file position unchanged.
pub fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    file.read_at(buffer, offset)
}

/// Like [`read_at`], but fails with [`ErrorKind::UnexpectedEof`] unless it fills the buffer.
pub fn read_exact_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    file.read_exact_at(buffer, offset)
}

/// Makes the content of a regular file durable.
pub fn sync_file(path: &Path) -> io::Result<()> {
    sync_handle(&open_regular(path)?.0)
}

pub(super) fn sync_handle(file: &File) -> io::Result<()> {
    match file.sync_all() {
        // On macOS, `sync_all` uses `F_FULLFSYNC`, which network file systems lack.
        Err(error) if Errno::from_io_error(&error) == Some(Errno::NOTSUP) => {
            Ok(rustix::fs::fsync(file)?)
        }
        synced => synced,
    }
}

pub fn is_symlink_loop(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::LOOP)
}

pub fn is_out_of_descriptors(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::MFILE)
}

pub fn is_access_denied(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::ACCESS)
}

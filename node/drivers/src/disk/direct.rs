//! Direct I/O on segment files, which bypasses the page cache.
//!
//! Filling the page cache costs more CPU than the write itself, and evicts data that clients read.
//! Records are not aligned, so only the aligned middle of a write is direct. The caller uses
//! buffered I/O for the rest, and for everything if the file system refuses direct I/O.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileExt as _;

use bytes::Bytes;
use parking_lot::Mutex;
use rustix::buffer::spare_capacity;
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

/// A multiple of every common sector and page size, so no page is both buffered and direct.
const ALIGNMENT: usize = 64 << 10;

/// Reads need only the device's alignment. A device with larger sectors refuses them.
const READ_ALIGNMENT: usize = 4 << 10;

/// Below this size, the extra device request costs more than the page cache.
const WRITE_BYTES_MIN: u64 = 256 << 10;

/// Bytes per direct write.
const STAGING_BYTES: usize = 4 << 20;

/// Lends a buffer for the aligned copy of the bytes being written. The store writes to one volume
/// at a time, so the volumes' threads share one buffer unless a write hangs.
fn with_staging<T>(write: impl FnOnce(&mut [u8]) -> T) -> T {
    static SPARE: Mutex<Option<Vec<u8>>> = Mutex::new(None);
    let spare = || SPARE.lock();
    let taken = spare().take();
    let mut buffer = taken.unwrap_or_else(|| vec![0; STAGING_BYTES + ALIGNMENT]);
    let result = write(&mut buffer);
    *spare() = Some(buffer);
    result
}

/// A file opened for direct I/O.
pub(super) struct DirectFile(File);

impl DirectFile {
    /// Opens `file` a second time. Returns `None` if direct I/O is not available.
    pub(super) fn reopen(file: &File) -> Option<Self> {
        let path = format!("/proc/self/fd/{}", file.as_raw_fd());
        let inherited = rustix::fs::fcntl_getfl(file).ok()? & (OFlags::RDWR | OFlags::NOATIME);
        let flags = OFlags::DIRECT | OFlags::CLOEXEC | inherited;
        rustix::fs::open(path, flags, Mode::empty()).ok().map(|fd| Self(fd.into()))
    }

    /// Writes `parts`, which cover a range from [`aligned_middle`]. Returns `false` if the file
    /// system refused, in which case the caller must write all of them again.
    pub(super) fn write(&self, offset: u64, parts: &[Bytes]) -> io::Result<bool> {
        let written = with_staging(|buffer| {
            let start = padding(buffer.as_ptr(), ALIGNMENT);
            let staging = &mut buffer[start..start + STAGING_BYTES];
            let mut offset = offset;
            let mut filled = 0;
            for part in parts {
                let mut rest = &part[..];
                while !rest.is_empty() {
                    let (taken, others) = rest.split_at(rest.len().min(STAGING_BYTES - filled));
                    staging[filled..filled + taken.len()].copy_from_slice(taken);
                    (filled, rest) = (filled + taken.len(), others);
                    if filled == STAGING_BYTES {
                        self.0.write_all_at(staging, offset)?;
                        (offset, filled) = (offset + STAGING_BYTES as u64, 0);
                    }
                }
            }
            self.0.write_all_at(&staging[..filled], offset)
        });
        unless_refused(written).map(|written| written.is_some())
    }

    /// Reads `len` bytes, or fewer at the end of the file. Returns `None` if the file system
    /// refused.
    pub(super) fn read(&self, offset: u64, len: usize) -> io::Result<Option<Bytes>> {
        let skip = usize::try_from(offset % READ_ALIGNMENT as u64).unwrap_or_default();
        let span = (skip + len).next_multiple_of(READ_ALIGNMENT);
        let mut buffer = Vec::with_capacity(span + READ_ALIGNMENT);
        let start = padding(buffer.as_ptr(), READ_ALIGNMENT);
        buffer.resize(start, 0);
        // Reading into spare capacity avoids zeroing it, but its length must be aligned too. If
        // shrinking moves the buffer to an unaligned address, the kernel refuses the read.
        buffer.shrink_to(start + span);
        let from = offset - skip as u64;
        let mut done = 0;
        // Only the end of the file makes a read end unaligned.
        while done < span && done.is_multiple_of(READ_ALIGNMENT) {
            let read = rustix::io::pread(&self.0, spare_capacity(&mut buffer), from + done as u64);
            match unless_refused(read.map_err(io::Error::from)) {
                Ok(Some(0)) => break,
                Ok(Some(read)) => done += read,
                Ok(None) => return Ok(None),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        let wanted = start + skip.min(done)..start + (skip + len).min(done);
        Ok(Some(Bytes::from(buffer).slice(wanted)))
    }
}

/// Returns the aligned part of a write, if it is large enough for direct I/O.
pub(super) fn aligned_middle(write: &Range<u64>) -> Option<Range<u64>> {
    let alignment = ALIGNMENT as u64;
    let middle = write.start.next_multiple_of(alignment)..write.end / alignment * alignment;
    (middle.end.saturating_sub(middle.start) >= WRITE_BYTES_MIN).then_some(middle)
}

/// Returns the number of bytes before the first aligned address of a buffer.
fn padding(buffer: *const u8, alignment: usize) -> usize {
    buffer.addr().next_multiple_of(alignment) - buffer.addr()
}

/// Returns `None` if direct I/O was refused. Some file systems accept the flag at open and reject the request.
fn unless_refused<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) => match Errno::from_io_error(&error) {
            Some(Errno::INVAL | Errno::OPNOTSUPP) => Ok(None),
            _ => Err(error),
        },
    }
}

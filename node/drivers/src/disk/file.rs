//! Positional reads, writes and syncs of segment files.

use std::fs::File;
use std::io::{self, IoSlice};
use std::num::NonZeroU64;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use node_runtime::env::{DiskError, DiskFile, Space};
use rustix::buffer::spare_capacity;
use rustix::fs::{Advice, FallocateFlags};
use rustix::io::Errno;

use super::direct::{DirectFile, aligned_middle};
use super::driver::DiskThreads;
use super::thread_pool::Health;
use super::volume::VolumeDir;

/// Most buffers that one vectored write accepts on Linux.
const PARTS_MAX: usize = 1024;

/// Bytes to write before starting writeback: two blocks, or an eighth of a write group.
const RUN_BYTES: usize = 2 << 20;

/// A hole covers only whole pages, so that punching it rewrites no sector of a live record.
const PAGE_BYTES: u64 = 4096;

/// Free space below which writes allocate exactly: the store's largest reserve and four segments.
const LOW_SPACE_BYTES: u64 = 2 << 30;

/// An open segment file.
#[derive(Clone, Debug)]
pub struct RealFile {
    file: Arc<File>,
    opened: DiskThreads,
}

impl RealFile {
    pub(super) fn new(file: File, opened: DiskThreads) -> Self {
        Self { file: Arc::new(file), opened }
    }
}

impl DiskFile for RealFile {
    async fn write_at(&self, offset: u64, parts: Vec<Bytes>) -> Result<(), DiskError> {
        let file = Arc::clone(&self.file);
        self.opened
            .write_files(move |VolumeDir { health, .. }| {
                write_parts(&file, offset, &parts, DirectFile::reopen)
                    .map_err(|e| health.write_error("write a segment file", &e))
            })
            .await
    }

    async fn read_at(&self, offset: u64, len: usize) -> Result<Bytes, DiskError> {
        let file = Arc::clone(&self.file);
        self.opened
            .read(move |VolumeDir { health, .. }| {
                read_part(&file, offset, len).map_err(|e| read_error(health, &e))
            })
            .await
    }

    async fn read_uncached_at(&self, offset: u64, len: usize) -> Result<Bytes, DiskError> {
        let file = Arc::clone(&self.file);
        let read = move |VolumeDir { health, .. }: &VolumeDir| {
            read_uncached(&file, offset, len, DirectFile::reopen)
                .map_err(|e| read_error(health, &e))
        };
        self.opened.read(read).await
    }

    async fn evict(&self) -> Result<(), DiskError> {
        let file = Arc::clone(&self.file);
        // The kernel keeps pages that a range covers only in part, so name the whole file.
        let evict = move |VolumeDir { health, .. }: &VolumeDir| {
            rustix::fs::fadvise(&*file, 0, None, Advice::DontNeed)
                .map_err(|error| read_error(health, &error.into()))
        };
        self.opened.read(evict).await
    }

    async fn punch_hole(&self, range: Range<u64>) -> Result<bool, DiskError> {
        let from = range.start.next_multiple_of(PAGE_BYTES);
        let bytes = (range.end / PAGE_BYTES * PAGE_BYTES).saturating_sub(from);
        if bytes == 0 {
            return Ok(true);
        }
        let file = Arc::clone(&self.file);
        let mode = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        let punch = move |VolumeDir { health, .. }: &VolumeDir| match rustix::fs::fallocate(
            &*file, mode, from, bytes,
        ) {
            Ok(()) => Ok(true),
            Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL | Errno::INTR) => Ok(false),
            Err(error) => Err(free_error(health, "free part of a segment file", &error.into())),
        };
        self.opened.write_files(punch).await
    }

    async fn sync(&self) -> Result<(), DiskError> {
        let file = Arc::clone(&self.file);
        // Any sync failure is fatal, even on a full disk, because dirty pages may have been
        // dropped.
        self.opened
            .write_files(move |VolumeDir { volume, health, .. }| {
                file.sync_data()
                    .or_else(|error| {
                        // A file system that an error has made read-only refuses every sync.
                        let is_refused = error.kind() == io::ErrorKind::ReadOnlyFilesystem;
                        if is_refused && volume.read_only.is_some() { Ok(()) } else { Err(error) }
                    })
                    .map_err(|error| health.fail(format!("cannot sync a segment file: {error}")))
            })
            .await
    }

    async fn len(&self) -> Result<u64, DiskError> {
        let file = Arc::clone(&self.file);
        self.opened
            .read(move |VolumeDir { health, .. }| {
                let metadata = file.metadata().map_err(|error| read_error(health, &error))?;
                Ok(metadata.len())
            })
            .await
    }

    async fn truncate(&self, len: u64) -> Result<(), DiskError> {
        let file = Arc::clone(&self.file);
        self.opened
            .write_files(move |VolumeDir { health, .. }| {
                file.set_len(len)
                    .map_err(|error| health.write_error("truncate a segment file", &error))?;
                file.sync_all()
                    .map_err(|error| health.fail(format!("cannot sync a segment file: {error}")))
            })
            .await
    }
}

/// Returns the free and total space of the file system that holds `path`.
pub(super) fn space_at(path: &Path, health: &Health) -> Result<Space, DiskError> {
    let device = rustix::fs::statvfs(path)
        .map_err(|error| health.write_error("read the free space", &error.into()))?;
    Ok(Space {
        free_bytes: device.f_bavail.saturating_mul(device.f_frsize),
        total_bytes: device.f_blocks.saturating_mul(device.f_frsize),
    })
}

/// Returns whether an error may concern only one sector or file, so that the rest of the disk stays readable.
pub(super) fn is_unreadable(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::IO | Errno::BADMSG | Errno::UCLEAN | Errno::NODATA)
    )
}

/// Classifies an error of freeing space. Damage to one file's metadata recurs at every attempt, and costs only that
/// space, so it must not take the disk out of use.
pub(super) fn free_error(health: &Health, what: &str, error: &io::Error) -> DiskError {
    if is_unreadable(error) {
        return DiskError::Corrupt { detail: format!("cannot {what}: {error}") };
    }
    health.write_error(what, error)
}

/// Classifies a read error.
fn read_error(health: &Health, error: &io::Error) -> DiskError {
    if is_unreadable(error) {
        return DiskError::Corrupt { detail: error.to_string() };
    }
    health.fail(format!("cannot read a segment file: {error}"))
}

/// Opens a file for direct I/O, if possible.
type OpenDirect = fn(&File) -> Option<DirectFile>;

/// Writes all parts, bypassing the page cache where possible.
pub(super) fn write_parts(
    file: &File,
    offset: u64,
    parts: &[Bytes],
    open_direct: OpenDirect,
) -> io::Result<()> {
    let end = offset + parts.iter().map(|part| part.len() as u64).sum::<u64>();
    allocate_if_space_is_low(file, offset..end);
    let Some((middle, direct)) =
        aligned_middle(&(offset..end)).and_then(|middle| Some((middle, open_direct(file)?)))
    else {
        return write_buffered(file, offset, parts);
    };
    let (head, rest) = split(parts, middle.start - offset);
    let (body, tail) = split(&rest, middle.end - middle.start);
    write_buffered(file, offset, &head)?;
    if !head.is_empty() {
        // Left to the sync, the head would cost a hard disk two seeks, and might be allocated after the middle.
        start_writeback(file, offset, middle.start - offset);
    }
    if direct.write(middle.start, &body)? {
        write_buffered(file, middle.end, &tail)
    } else {
        write_buffered(file, middle.start, &rest)
    }
}

/// Keeps XFS from preallocating. An append to unallocated space can double the file's allocation for minutes, which
/// would take the space that a deletion has just freed.
fn allocate_if_space_is_low(file: &File, range: Range<u64>) {
    let free_bytes = rustix::fs::fstatvfs(file).map(|it| it.f_bavail.saturating_mul(it.f_frsize));
    if free_bytes.is_ok_and(|bytes| bytes < LOW_SPACE_BYTES) {
        // If the disk is full or has failed, the write reports it.
        rustix::fs::fallocate(
            file,
            FallocateFlags::KEEP_SIZE,
            range.start,
            range.end - range.start,
        )
        .ok();
    }
}

/// Splits parts after `bytes` bytes, without copying.
fn split(parts: &[Bytes], bytes: u64) -> (Vec<Bytes>, Vec<Bytes>) {
    let mut left = usize::try_from(bytes).unwrap_or(usize::MAX);
    let cut = |part: &Bytes| {
        let at = left.min(part.len());
        left -= at;
        (part.slice(..at), part.slice(at..))
    };
    let (mut before, mut after): (Vec<_>, Vec<_>) = parts.iter().map(cut).unzip();
    before.retain(|part| !part.is_empty());
    after.retain(|part| !part.is_empty());
    (before, after)
}

fn write_buffered(file: &File, offset: u64, parts: &[Bytes]) -> io::Result<()> {
    let mut at = offset;
    let mut rest = parts;
    while !rest.is_empty() {
        let (run, others) = rest.split_at(parts_per_run(rest));
        let end = write_run(file, at, run)?;
        if !others.is_empty() {
            start_writeback(file, at, end - at);
        }
        (at, rest) = (end, others);
    }
    Ok(())
}

/// Returns how many parts to write before starting writeback.
fn parts_per_run(parts: &[Bytes]) -> usize {
    let mut bytes = 0;
    let fits = parts.iter().take_while(|part| {
        let has_room = bytes < RUN_BYTES;
        bytes += part.len();
        has_room
    });
    fits.count().min(PARTS_MAX)
}

/// Writes `parts` and returns the offset of their end.
fn write_run(file: &File, offset: u64, parts: &[Bytes]) -> io::Result<u64> {
    let mut at = offset;
    let mut slices: Vec<IoSlice<'_>> = parts.iter().map(|part| IoSlice::new(part)).collect();
    let mut rest = slices.as_mut_slice();
    IoSlice::advance_slices(&mut rest, 0);
    while !rest.is_empty() {
        match rustix::io::pwritev(file, rest, at) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => {
                at += written as u64;
                IoSlice::advance_slices(&mut rest, written);
            }
            Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(at)
}

/// Starts writeback of a range while the next one is being copied, so that the group's sync waits
/// only for the last range. Pages that are already clean leave the page cache, which they did not
/// occupy before the write.
fn start_writeback(file: &File, offset: u64, bytes: u64) {
    // This is only a hint, so a failure affects only speed.
    rustix::fs::fadvise(file, offset, NonZeroU64::new(bytes), Advice::DontNeed).ok();
}

/// Reads `len` bytes, or fewer at the end of the file, into memory that is not zeroed first.
pub(super) fn read_part(file: &File, offset: u64, len: usize) -> io::Result<Bytes> {
    let mut bytes = Vec::with_capacity(len);
    while bytes.len() < len {
        let at = offset + bytes.len() as u64;
        match rustix::io::pread(file, spare_capacity(&mut bytes), at) {
            Ok(0) => break,
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    bytes.truncate(len);
    Ok(bytes.into())
}

/// Like [`read_part`], but reads the device and leaves nothing in the page cache.
pub(super) fn read_uncached(
    file: &File,
    offset: u64,
    len: usize,
    open_direct: OpenDirect,
) -> io::Result<Bytes> {
    if let Some(direct) = open_direct(file)
        && let Some(bytes) = direct.read(offset, len)?
    {
        return Ok(bytes);
    }
    let Some(span) = NonZeroU64::new(len as u64) else { return Ok(Bytes::new()) };
    let evict = || rustix::fs::fadvise(file, offset, Some(span), Advice::DontNeed).ok();
    evict();
    let bytes = read_part(file, offset, len);
    evict();
    bytes
}

//! Copies segment files to another disk, and continues past the ranges that cannot be read.
//!
//! The first pass takes whatever reads easily from every file, because a failing disk may not last. Later passes
//! retry the rest in smaller pieces. What remains is zeros in the copy, and is listed in [`SKIPPED_RANGES`].
//! So are the records that were corrupt already, which would otherwise count against the new disk.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use node_parsers::records::{FoundRecord, RecordScan};
use node_parsers::skipped_ranges;
use node_services::store::SKIPPED_RANGES;
use protocol_base::record::checksum;
use protocol_base::sealing::Cipher;
use rustix::io::Errno;

use super::file_system::evict;

/// The bytes that each pass reads at a time. The kernel reads no less than a page.
const PIECE_BYTES: [usize; 3] = [1 << 20, 64 << 10, 4 << 10];

/// How long the later passes may take together. Each read of a bad sector can take many seconds.
const RETRY_TIMEOUT: Duration = Duration::from_secs(3600);

/// Stands for all of a file that cannot be opened.
const WHOLE_FILE: Range<u64> = 0..u64::MAX;

/// Copies files durably, and returns how many of them could not be read in full. Within one file system they are
/// linked, which needs no space. `check_source` fails if the whole disk has stopped working.
pub(super) fn copy_files(
    from: &Path,
    to: &Path,
    names: &[OsString],
    cipher: Option<&Cipher>,
    check_source: impl Fn() -> anyhow::Result<()>,
) -> anyhow::Result<usize> {
    let mut pending: Vec<(&OsStr, Vec<Range<u64>>)> = Vec::new();
    for name in names {
        match fs::hard_link(from.join(name), to.join(name)) {
            Ok(()) => File::open(to.join(name))?.sync_all()?,
            Err(_) => pending.push((name, vec![WHOLE_FILE])),
        }
    }
    let (mut deadline, mut skipped) = (None, Vec::new());
    for piece_bytes in PIECE_BYTES {
        for (name, ranges) in &mut pending {
            let (original, copy) = (from.join(*name), to.join(*name));
            *ranges = copy_ranges(&original, &copy, ranges, piece_bytes, deadline).with_context(
                || format!("cannot copy {} to {}", original.display(), to.display()),
            )?;
            if ranges.is_empty() {
                skipped.push((*name, ranges_without_records(&copy, cipher)?));
            } else {
                check_source()?;
            }
        }
        pending.retain(|(_, ranges)| !ranges.is_empty());
        deadline.get_or_insert_with(|| Instant::now() + RETRY_TIMEOUT);
    }
    let damaged_files = pending.len();
    for (name, mut ranges) in pending {
        if ranges != [WHOLE_FILE] {
            ranges.extend(ranges_without_records(&to.join(name), cipher)?);
        }
        skipped.push((name, ranges));
    }
    skipped.retain(|(name, ranges)| *name != SKIPPED_RANGES && !ranges.is_empty());
    let finish = || -> io::Result<()> {
        if !skipped.is_empty() {
            // An earlier move's list is among the copies if the peer has not started since.
            let mut list =
                File::options().create(true).append(true).open(to.join(SKIPPED_RANGES))?;
            for (name, ranges) in &skipped {
                for range in ranges {
                    let line = skipped_ranges::format(&name.to_string_lossy(), range);
                    list.write_all(line.as_bytes())?;
                }
            }
            list.sync_all()?;
        }
        File::open(to)?.sync_all()
    };
    finish().with_context(|| format!("cannot write to {}", to.display()))?;
    Ok(damaged_files)
}

/// Copies ranges of a file, and returns the parts that did not read the same twice.
///
/// It reads both files from their devices again, because a bad cable can alter a read or a write without an error.
fn copy_ranges(
    original: &Path,
    copy: &Path,
    ranges: &[Range<u64>],
    piece_bytes: usize,
    deadline: Option<Instant>,
) -> io::Result<Vec<Range<u64>>> {
    let opened = File::open(original).and_then(|file| Ok((file.metadata()?, file)));
    let Some((metadata, original)) = unless_unreadable(opened)? else { return Ok(ranges.to_vec()) };
    let mut options = File::options();
    let copy = options.read(true).write(true).create(true).mode(metadata.mode()).open(copy)?;
    copy.set_len(metadata.len())?;

    let (mut copied, mut failed) = (Vec::new(), Vec::new());
    for range in ranges {
        let end = range.end.min(metadata.len());
        for start in (range.start..end).step_by(piece_bytes) {
            if deadline.is_some_and(|at| Instant::now() > at) {
                failed.push(start..end);
                break;
            }
            let piece = start..end.min(start + piece_bytes as u64);
            match unless_unreadable(read(&original, &piece))? {
                Some(bytes) => {
                    copy.write_all_at(&bytes, start)?;
                    copied.push((piece, checksum(&bytes)));
                }
                None => failed.push(piece),
            }
        }
    }
    copy.sync_all()?;
    evict(&copy)?;
    evict(&original)?;
    for (piece, expected) in copied {
        if checksum(&read(&copy, &piece)?) != expected {
            return Err(io::Error::other("the copy differs; check the new disk and its cable"));
        }
        let again = unless_unreadable(read(&original, &piece))?;
        if again.is_none_or(|bytes| checksum(&bytes) != expected) {
            failed.push(piece);
        }
    }
    Ok(failed)
}

/// Returns the parts of a segment that are not intact records. They include holes, so they need not mean damage.
/// Without `cipher`, only the header of an encrypted record is checked.
fn ranges_without_records(path: &Path, cipher: Option<&Cipher>) -> anyhow::Result<Vec<Range<u64>>> {
    let scan = || -> io::Result<Vec<Range<u64>>> {
        let file = File::open(path)?;
        let (length, mut end, mut ranges) = (file.metadata()?.len(), 0, Vec::new());
        for record in RecordScan::new(&file, length) {
            let FoundRecord { offset, header } = record?;
            let until = offset + header.record_bytes();
            let payload = read(&file, &(offset + header.header_bytes() as u64..until))?;
            let is_intact = match cipher.filter(|_| header.seal.is_some()) {
                Some(cipher) => cipher.open_record(&header, payload.into()).is_some(),
                None => header.fits(&payload),
            };
            if is_intact {
                ranges.extend((end < offset).then_some(end..offset));
                end = until;
            }
        }
        ranges.extend((end < length).then_some(end..length));
        Ok(ranges)
    };
    scan().with_context(|| format!("cannot read {}", path.display()))
}

fn read(file: &File, piece: &Range<u64>) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(piece.end - piece.start).map_err(io::Error::other)?];
    file.read_exact_at(&mut bytes, piece.start).map(|()| bytes)
}

/// Returns `None` for an error that may concern only one sector or file.
fn unless_unreadable<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    result.map(Some).or_else(|error| match Errno::from_io_error(&error) {
        Some(Errno::IO | Errno::BADMSG | Errno::UCLEAN | Errno::NODATA) => Ok(None),
        _ => Err(error),
    })
}

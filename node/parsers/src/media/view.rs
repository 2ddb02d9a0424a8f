//! Bounds-checked access to a file of which only some ranges are in memory.

use std::borrow::Cow;
use std::cell::Cell;
use std::ops::Range;

/// The most fields that one pass over a file reads. Every loop in the parsers reads a field in each
/// iteration, so this bounds their work. A HEIF image takes about eight for each of its tiles.
const FIELD_READS_MAX: u32 = 16_384;

#[derive(Debug)]
pub(super) struct FilePart<'a> {
    pub(super) start: u64,
    pub(super) bytes: Cow<'a, [u8]>,
}

/// The state of one pass over a file.
pub(super) struct PartialFile<'a> {
    parts: &'a [FilePart<'a>],
    reads_left: Cell<u32>,
    first_missing: Cell<Option<u64>>,
}

impl<'a> PartialFile<'a> {
    pub(super) fn new(parts: &'a [FilePart<'a>]) -> Self {
        Self { parts, reads_left: Cell::new(FIELD_READS_MAX), first_missing: Cell::new(None) }
    }

    pub(super) fn view(&self, size: u64) -> FileView<'_> {
        FileView { file: self, start: 0, size }
    }

    /// Returns the offset of the first field that was inside the file but not in memory.
    pub(super) fn first_missing(&self) -> Option<u64> {
        self.first_missing.get()
    }
}

/// Parses bytes that are all in memory. No field may be skipped, so `parse` must take linear time.
pub(super) fn with_view<T>(bytes: &[u8], parse: impl FnOnce(FileView<'_>) -> T) -> T {
    let parts = [FilePart { start: 0, bytes: bytes.into() }];
    let file = PartialFile { reads_left: Cell::new(u32::MAX), ..PartialFile::new(&parts) };
    parse(file.view(bytes.len() as u64))
}

/// A range of a file. Offsets are relative to its start, and any access beyond it returns `None`.
#[derive(Clone, Copy)]
pub(super) struct FileView<'a> {
    file: &'a PartialFile<'a>,
    start: u64,
    pub(super) size: u64,
}

impl<'a> FileView<'a> {
    /// Returns the position of this view in the file.
    pub(super) fn range(self) -> Option<Range<usize>> {
        Some(self.start.try_into().ok()?..(self.start + self.size).try_into().ok()?)
    }

    pub(super) fn skip(self, bytes: u64) -> Option<Self> {
        let size = self.size.checked_sub(bytes)?;
        Some(Self { start: self.start + bytes, size, ..self })
    }

    pub(super) fn slice(self, offset: u64, size: u64) -> Option<Self> {
        let rest = self.skip(offset)?;
        (size <= rest.size).then_some(Self { size, ..rest })
    }

    pub(super) fn bytes(self, offset: u64, size: u64) -> Option<&'a [u8]> {
        let file = self.file;
        file.reads_left.set(file.reads_left.get().checked_sub(1)?);
        let start = self.slice(offset, size)?.start;
        let size = usize::try_from(size).ok()?;
        if size == 0 {
            return Some(&[]);
        }
        let found = file.parts.iter().find_map(|part| {
            let skipped = usize::try_from(start.checked_sub(part.start)?).ok()?;
            part.bytes.get(skipped..)?.get(..size)
        });
        if found.is_none() && file.first_missing().is_none() {
            file.first_missing.set(Some(start));
        }
        found
    }

    pub(super) fn array<const N: usize>(self, offset: u64) -> Option<[u8; N]> {
        self.bytes(offset, N as u64)?.try_into().ok()
    }

    pub(super) fn has(self, offset: u64, expected: &[u8]) -> bool {
        self.bytes(offset, expected.len() as u64) == Some(expected)
    }

    pub(super) fn big_endian(self, offset: u64, size: u64) -> Option<u64> {
        Some(self.bytes(offset, size)?.iter().fold(0, append_byte))
    }

    pub(super) fn little_endian(self, offset: u64, size: u64) -> Option<u64> {
        Some(self.bytes(offset, size)?.iter().rfold(0, append_byte))
    }

    /// Reads a big-endian number at the start, and advances past it.
    pub(super) fn take_number(&mut self, size: u64) -> Option<u64> {
        let number = self.big_endian(0, size)?;
        *self = self.skip(size)?;
        Some(number)
    }
}

fn append_byte(number: u64, byte: &u8) -> u64 {
    (number << 8) | u64::from(*byte)
}

//! Finds the date in a file by asking for a few ranges of it.
//!
//! Each step parses the file from the start, using the ranges supplied so far, until it reaches
//! bytes that are missing.

use core::ops::Range;

use super::view::{FilePart, FileView, PartialFile};
use super::{Taken, boxes, exif, heif, images, movie};

/// The longest range that a probe asks for. It covers the headers of most photos.
pub const PROBE_READ_BYTES: u64 = 128 << 10;

/// The most ranges that a probe asks for. A long video can need one for each track.
pub const PROBE_READS_MAX: usize = 8;

/// What a probe needs next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeStep {
    /// Pass these bytes of the file to [`DateProbe::supply`].
    Read(Range<u64>),
    /// The date that the file records, if one was found.
    Done(Option<Taken>),
}

/// A search for the date in a JPEG, PNG, WebP, TIFF, HEIF, MP4 or QuickTime file.
#[derive(Debug)]
pub struct DateProbe {
    size: u64,
    parts: Vec<FilePart<'static>>,
}

impl DateProbe {
    /// Starts on a file of `size` bytes.
    #[must_use]
    pub const fn new(size: u64) -> Self {
        Self { size, parts: Vec::new() }
    }

    /// Adds the file's bytes from the offset `start`.
    pub fn supply(&mut self, start: u64, bytes: Vec<u8>) {
        self.parts.push(FilePart { start, bytes: bytes.into() });
    }

    #[must_use]
    pub fn step(&self) -> ProbeStep {
        let partial = PartialFile::new(&self.parts);
        let file = partial.view(self.size);
        let taken = file.array::<4>(0).and_then(|magic| match &magic {
            [0xff, 0xd8, ..] => images::jpeg_date(file),
            b"\x89PNG" => images::png_date(file),
            b"RIFF" => images::webp_date(file),
            b"II*\0" | b"MM\0*" => exif::date(file),
            _ => date_in_boxes(file),
        });
        match partial.first_missing().filter(|_| self.parts.len() < PROBE_READS_MAX) {
            Some(start) => ProbeStep::Read(start..start + PROBE_READ_BYTES.min(self.size - start)),
            None => ProbeStep::Done(taken),
        }
    }
}

fn date_in_boxes(file: FileView<'_>) -> Option<Taken> {
    boxes::boxes(file).find_map(|found| match &found.kind {
        // A video has one index, so the search ends there even without a date.
        b"moov" => Some(movie::date(found.body)),
        b"meta" => heif::date(file, found.body).map(Some),
        _ => None,
    })?
}

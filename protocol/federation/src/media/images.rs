//! Finds the EXIF data in JPEG, PNG and WebP files.

use super::view::FileView;
use super::{Taken, exif};

const JPEG_APP1: u8 = 0xe1;
const JPEG_START_OF_SCAN: u8 = 0xda;

/// How much of the end of a PNG file is searched. EXIF data rarely exceeds a JPEG segment's 64 KiB.
const PNG_TAIL_BYTES: u64 = 80 << 10;

pub(super) fn jpeg_date(file: FileView<'_>) -> Option<Taken> {
    let mut rest = file.skip(2)?;
    loop {
        match rest.array::<2>(0)? {
            // Fill bytes may precede a marker.
            [0xff, 0xff] => rest = rest.skip(1)?,
            [0xff, marker] if marker != JPEG_START_OF_SCAN => {
                let length = rest.big_endian(2, 2)?;
                let body = rest.slice(4, length.checked_sub(2)?)?;
                if marker == JPEG_APP1 && body.has(0, exif::SIGNATURE) {
                    return exif::date(body);
                }
                rest = rest.skip(2 + length)?;
            }
            _ => return None,
        }
    }
}

pub(super) fn png_date(file: FileView<'_>) -> Option<Taken> {
    let mut rest = file.skip(8)?;
    loop {
        // A chunk has a length, a type, its data and a checksum.
        let length = rest.big_endian(0, 4)?;
        match &rest.array::<4>(4)? {
            b"eXIf" => return exif::date(rest.slice(8, length)?),
            b"IDAT" => return png_trailer_date(rest),
            _ => rest = rest.skip(12 + length)?,
        }
    }
}

/// Searches for EXIF data after the pixels. Following their many chunks would read the whole file.
fn png_trailer_date(rest: FileView<'_>) -> Option<Taken> {
    let tail = rest.skip(rest.size.saturating_sub(PNG_TAIL_BYTES))?;
    let position = tail.bytes(0, tail.size)?.windows(4).rposition(|name| name == b"eXIf")?;
    exif::date(tail.skip(position as u64 + 4)?)
}

pub(super) fn webp_date(file: FileView<'_>) -> Option<Taken> {
    // Only the extended format has metadata.
    let mut rest = file.skip(12).filter(|_| file.has(8, b"WEBPVP8X"))?;
    loop {
        let name = rest.array::<4>(0)?;
        let length = rest.little_endian(4, 4)?;
        if name == *b"EXIF" {
            return exif::date(rest.slice(8, length)?);
        }
        rest = rest.skip(8 + length.next_multiple_of(2))?;
    }
}

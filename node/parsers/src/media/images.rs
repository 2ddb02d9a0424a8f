//! Walks the segments and chunks of JPEG, PNG and WebP files.

use std::iter;

use super::view::{FileView, with_view};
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

/// Returns a PNG file from its EXIF chunk or its pixels, whichever comes first.
fn skip_png_headers(file: FileView<'_>) -> Option<FileView<'_>> {
    let mut rest = file.skip(8)?;
    // A chunk has a length, a type, its data and a checksum.
    while !matches!(&rest.array::<4>(4)?, b"eXIf" | b"IDAT") {
        rest = rest.skip(12 + rest.big_endian(0, 4)?)?;
    }
    Some(rest)
}

pub(super) fn png_date(file: FileView<'_>) -> Option<Taken> {
    let rest = skip_png_headers(file)?;
    if rest.has(4, b"IDAT") {
        return png_trailer_date(rest);
    }
    exif::date(rest.slice(8, rest.big_endian(0, 4)?)?)
}

/// Removes the EXIF chunk from which a decoder would take the orientation.
pub fn remove_png_exif(png: &mut Vec<u8>) {
    let chunk = with_view(png, |file| {
        let rest = skip_png_headers(file).filter(|rest| rest.has(4, b"eXIf"))?;
        rest.slice(0, 12 + rest.big_endian(0, 4)?)?.range()
    });
    png.drain(chunk.unwrap_or_default());
}

/// Searches for EXIF data after the pixels. Following their many chunks would read the whole file.
fn png_trailer_date(rest: FileView<'_>) -> Option<Taken> {
    let tail = rest.skip(rest.size.saturating_sub(PNG_TAIL_BYTES))?;
    let position = tail.bytes(0, tail.size)?.windows(4).rposition(|name| name == b"eXIf")?;
    exif::date(tail.skip(position as u64 + 4)?)
}

/// Lists the name and length of each top-level chunk, with the file from the chunk's data onwards.
fn riff_chunks(file: FileView<'_>) -> impl Iterator<Item = ([u8; 4], u64, FileView<'_>)> {
    let mut rest = file.skip(12);
    iter::from_fn(move || {
        let chunk = rest?;
        let name = chunk.array::<4>(0)?;
        let data = chunk.skip(8)?;
        let length = chunk.little_endian(4, 4)?.min(data.size);
        rest = data.skip(length.next_multiple_of(2));
        Some((name, length, data))
    })
}

pub(super) fn webp_date(file: FileView<'_>) -> Option<Taken> {
    // Only the extended format has metadata.
    let mut chunks = file.has(8, b"WEBPVP8X").then(|| riff_chunks(file))?;
    let (_, length, data) = chunks.find(|(name, ..)| name == b"EXIF")?;
    exif::date(data.slice(0, length)?)
}

/// The top-level chunks of a WebP file.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct WebpChunks {
    pub is_animated: bool,
    /// The greatest width and height of a lossy frame, which may exceed those of the canvas.
    pub lossy_size: (usize, usize),
    /// The bytes of lossless image data and of transparency.
    pub lossless_bytes: usize,
}

pub fn webp_chunks(file: &[u8]) -> WebpChunks {
    let mut found = WebpChunks::default();
    with_view(file, |file| {
        for (name, length, data) in riff_chunks(file) {
            match &name {
                b"ANMF" => found.is_animated = true,
                b"VP8L" | b"ALPH" => found.lossless_bytes += usize::try_from(length).unwrap_or(0),
                b"VP8 " => {
                    // Two 14-bit fields follow the frame tag and the start code.
                    let side = |at| (data.little_endian(at, 2).unwrap_or(0) & 0x3fff) as usize;
                    let (width, height) = found.lossy_size;
                    found.lossy_size = (width.max(side(6)), height.max(side(8)));
                }
                _ => {}
            }
        }
    });
    found
}

#[cfg(test)]
mod tests {
    use super::{WebpChunks, webp_chunks};

    #[test]
    fn walks_padded_and_truncated_chunks() {
        let file = b"RIFF\0\0\0\0WEBPALPH\x03\0\0\0abc\0\
            VP8 \xff\xff\xff\xff\0\0\0\x9d\x01\x2a\xff\xff\x10\0";
        let expected =
            WebpChunks { is_animated: false, lossy_size: (16383, 16), lossless_bytes: 3 };
        assert_eq!(webp_chunks(file), expected);
    }
}

//! Reads the date from EXIF data, which has the structure of a TIFF file.

use super::Taken;
use super::view::FileView;

/// Precedes the EXIF data in a JPEG segment. Some programs copy it into other containers.
pub(super) const SIGNATURE: &[u8] = b"Exif\0\0";

const TAG_MODIFIED: u64 = 0x0132;
const TAG_EXIF_DIRECTORY: u64 = 0x8769;
const TAG_ORIGINAL: u64 = 0x9003;
const TAG_DIGITIZED: u64 = 0x9004;

/// A directory entry has a tag (2 bytes), a type (2), a count (4) and the offset of its value (4).
const ENTRY_BYTES: u64 = 12;

/// Returns when the picture was taken, or else scanned, or else last edited.
pub(super) fn date(data: FileView<'_>) -> Option<Taken> {
    let data = if data.has(0, SIGNATURE) { data.skip(SIGNATURE.len() as u64)? } else { data };
    let is_big_endian = match &data.array::<4>(0)? {
        b"MM\0*" => true,
        b"II*\0" => false,
        _ => return None,
    };
    let tiff = Tiff { data, is_big_endian };
    let main = tiff.number(4, 4)?;
    tiff.value_offset(main, TAG_EXIF_DIRECTORY)
        .and_then(|exif| tiff.date(exif, TAG_ORIGINAL).or_else(|| tiff.date(exif, TAG_DIGITIZED)))
        .or_else(|| tiff.date(main, TAG_MODIFIED))
}

struct Tiff<'a> {
    data: FileView<'a>,
    is_big_endian: bool,
}

impl Tiff<'_> {
    fn number(&self, offset: u64, size: u64) -> Option<u64> {
        if self.is_big_endian {
            self.data.big_endian(offset, size)
        } else {
            self.data.little_endian(offset, size)
        }
    }

    fn value_offset(&self, directory: u64, tag: u64) -> Option<u64> {
        for index in 0..self.number(directory, 2)? {
            let entry = directory + 2 + index * ENTRY_BYTES;
            if self.number(entry, 2)? == tag {
                return self.number(entry + 8, 4);
            }
        }
        None
    }

    fn date(&self, directory: u64, tag: u64) -> Option<Taken> {
        Taken::parse(&self.data.array::<19>(self.value_offset(directory, tag)?)?)
    }
}

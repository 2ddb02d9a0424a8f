//! Reads the date, orientation and colour space from EXIF data, which has the structure of a TIFF file.

use super::Taken;
use super::view::{FileView, with_view};

/// Precedes the EXIF data in a JPEG segment. Some programs copy it into other containers.
pub(super) const SIGNATURE: &[u8] = b"Exif\0\0";

/// The orientation of an image that is stored upright.
pub const UPRIGHT: u16 = 1;

const TAG_INTEROPERABILITY_INDEX: u64 = 0x0001;
const TAG_ORIENTATION: u64 = 0x0112;
const TAG_MODIFIED: u64 = 0x0132;
const TAG_EXIF_DIRECTORY: u64 = 0x8769;
const TAG_ORIGINAL: u64 = 0x9003;
const TAG_DIGITIZED: u64 = 0x9004;
const TAG_COLOUR_SPACE: u64 = 0xa001;
const TAG_INTEROPERABILITY_DIRECTORY: u64 = 0xa005;

/// The value of the colour space tag for anything but sRGB.
const UNCALIBRATED: u16 = 0xffff;

/// A directory entry has a tag (2 bytes), a type (2), a count (4) and its value or the offset of that (4).
const ENTRY_BYTES: u64 = 12;

/// Returns when the picture was taken, or else scanned, or else last edited.
pub(super) fn date(data: FileView<'_>) -> Option<Taken> {
    let tiff = Tiff::new(data)?;
    tiff.date(&[TAG_EXIF_DIRECTORY, TAG_ORIGINAL])
        .or_else(|| tiff.date(&[TAG_EXIF_DIRECTORY, TAG_DIGITIZED]))
        .or_else(|| tiff.date(&[TAG_MODIFIED]))
}

/// Returns the orientation, from 1 to 8. Invalid data counts as upright.
pub fn orientation(exif: &[u8]) -> u16 {
    let stored = with_view(exif, |data| Tiff::new(data)?.short(&[TAG_ORIENTATION]));
    stored.filter(|value| (1..=8).contains(value)).unwrap_or(UPRIGHT)
}

/// Returns whether EXIF data declares Adobe RGB. Cameras do this instead of embedding a profile.
pub fn is_adobe_rgb(exif: &[u8]) -> bool {
    let index = [TAG_EXIF_DIRECTORY, TAG_INTEROPERABILITY_DIRECTORY, TAG_INTEROPERABILITY_INDEX];
    with_view(exif, |data| {
        let Some(tiff) = Tiff::new(data) else { return false };
        tiff.short(&[TAG_EXIF_DIRECTORY, TAG_COLOUR_SPACE]) == Some(UNCALIBRATED)
            && tiff.field(&index).is_some_and(|field| tiff.data.has(field, b"R03"))
    })
}

struct Tiff<'a> {
    data: FileView<'a>,
    is_big_endian: bool,
}

impl<'a> Tiff<'a> {
    fn new(data: FileView<'a>) -> Option<Self> {
        let data = if data.has(0, SIGNATURE) { data.skip(SIGNATURE.len() as u64)? } else { data };
        let is_big_endian = match &data.array::<4>(0)? {
            b"MM\0*" => true,
            b"II*\0" => false,
            _ => return None,
        };
        Some(Self { data, is_big_endian })
    }

    fn number(&self, offset: u64, size: u64) -> Option<u64> {
        if self.is_big_endian {
            self.data.big_endian(offset, size)
        } else {
            self.data.little_endian(offset, size)
        }
    }

    /// Locates the value field of the last tag in `path`. The tags before it lead to its directory.
    fn field(&self, path: &[u64]) -> Option<u64> {
        path.iter().try_fold(4, |field, tag| {
            let directory = self.number(field, 4)?;
            for index in 0..self.number(directory, 2)? {
                let entry = directory + 2 + index * ENTRY_BYTES;
                if self.number(entry, 2)? == *tag {
                    return self.data.slice(entry, ENTRY_BYTES).map(|_| entry + 8);
                }
            }
            None
        })
    }

    fn short(&self, path: &[u64]) -> Option<u16> {
        self.number(self.field(path)?, 2)?.try_into().ok()
    }

    fn date(&self, path: &[u64]) -> Option<Taken> {
        Taken::parse(&self.data.array::<19>(self.number(self.field(path)?, 4)?)?)
    }
}

#[cfg(test)]
mod tests {
    use super::{UPRIGHT, orientation};

    #[test]
    fn reads_the_orientation_in_either_byte_order() {
        let big = b"MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0\x06\0\0";
        let little = b"Exif\0\0II*\0\x08\0\0\0\x02\0\
            \x0f\x01\x02\0\x01\0\0\0\0\0\0\0\x12\x01\x03\0\x01\0\0\0\x08\0\0\0";
        assert_eq!((orientation(big), orientation(little)), (6, 8));
        for end in 0..big.len() {
            assert_eq!(orientation(&big[..end]), UPRIGHT);
        }
        let mut invalid = *big;
        invalid[19] = 9;
        assert_eq!(orientation(&invalid), UPRIGHT);
    }
}

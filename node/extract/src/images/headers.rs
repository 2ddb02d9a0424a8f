//! Reads what the decoders do not report about an image file: the orientation and colour space in
//! its EXIF data, and what decoding a WebP file would allocate.

/// The EXIF orientation of an image that is stored upright.
pub(super) const UPRIGHT: u16 = 1;

const ORIENTATION_TAG: u16 = 0x0112;
const EXIF_DIRECTORY_TAG: u16 = 0x8769;
const COLOUR_SPACE_TAG: u16 = 0xa001;
const INTEROPERABILITY_DIRECTORY_TAG: u16 = 0xa005;
const INTEROPERABILITY_INDEX_TAG: u16 = 0x0001;

/// The value of the colour space tag for anything but sRGB.
const UNCALIBRATED: u16 = 0xffff;

/// Returns the orientation, from 1 to 8, in EXIF data. Invalid data counts as upright.
pub fn orientation(exif: &[u8]) -> u16 {
    let stored = Exif::new(exif).and_then(|exif| exif.short(exif.value(&[ORIENTATION_TAG])?));
    stored.filter(|value| (1..=8).contains(value)).unwrap_or(UPRIGHT)
}

/// Returns whether EXIF data declares Adobe RGB. Cameras do this instead of embedding a profile.
pub fn is_adobe_rgb(exif: &[u8]) -> bool {
    let Some(exif) = Exif::new(exif) else { return false };
    let space = exif.value(&[EXIF_DIRECTORY_TAG, COLOUR_SPACE_TAG]);
    let index = [EXIF_DIRECTORY_TAG, INTEROPERABILITY_DIRECTORY_TAG, INTEROPERABILITY_INDEX_TAG];
    space.and_then(|value| exif.short(value)) == Some(UNCALIBRATED)
        && exif.value(&index).is_some_and(|value| value.starts_with(b"R03"))
}

/// A TIFF structure. Each of its directories has a count, and entries of 12 bytes.
struct Exif<'a> {
    tiff: &'a [u8],
    is_big_endian: bool,
}

impl<'a> Exif<'a> {
    fn new(exif: &'a [u8]) -> Option<Self> {
        let tiff = exif.strip_prefix(b"Exif\0\0").unwrap_or(exif);
        let is_big_endian = tiff.starts_with(b"MM\0*");
        (is_big_endian || tiff.starts_with(b"II*\0")).then_some(Self { tiff, is_big_endian })
    }

    /// Returns the value field of the last tag in `path`. The tags before it lead to its directory.
    fn value(&self, path: &[u16]) -> Option<&'a [u8]> {
        let mut field = self.tiff.get(4..8)?;
        for tag in path {
            let directory = self.tiff.get(self.long(field)? as usize..)?;
            let count = usize::from(self.short(directory)?);
            let mut entries = directory.get(2..)?.chunks_exact(12).take(count);
            field = &entries.find(|entry| self.short(entry) == Some(*tag))?[8..];
        }
        Some(field)
    }

    fn short(&self, bytes: &[u8]) -> Option<u16> {
        let bytes = *bytes.first_chunk::<2>()?;
        Some(if self.is_big_endian { u16::from_be_bytes(bytes) } else { u16::from_le_bytes(bytes) })
    }

    fn long(&self, bytes: &[u8]) -> Option<u32> {
        let bytes = *bytes.first_chunk::<4>()?;
        Some(if self.is_big_endian { u32::from_be_bytes(bytes) } else { u32::from_le_bytes(bytes) })
    }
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
    let mut rest = file.get(12..).unwrap_or_default();
    while let Some((&[a, b, c, d, size @ ..], after)) = rest.split_first_chunk::<8>() {
        let size = (u32::from_le_bytes(size) as usize).min(after.len());
        match &[a, b, c, d] {
            b"ANMF" => found.is_animated = true,
            b"VP8L" | b"ALPH" => found.lossless_bytes += size,
            b"VP8 " => {
                // Two 14-bit fields follow the frame tag and the start code.
                let side = |at: usize| {
                    let bytes = after.get(at..).and_then(|field| field.first_chunk::<2>());
                    bytes.map_or(0, |bytes| usize::from(u16::from_le_bytes(*bytes) & 0x3fff))
                };
                let (width, height) = found.lossy_size;
                found.lossy_size = (width.max(side(6)), height.max(side(8)));
            }
            _ => {}
        }
        rest = after.get(size.next_multiple_of(2)..).unwrap_or_default();
    }
    found
}

#[cfg(test)]
mod tests {
    use super::{UPRIGHT, WebpChunks, orientation, webp_chunks};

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

    #[test]
    fn walks_padded_and_truncated_chunks() {
        let file = b"RIFF\0\0\0\0WEBPALPH\x03\0\0\0abc\0\
            VP8 \xff\xff\xff\xff\0\0\0\x9d\x01\x2a\xff\xff\x10\0";
        let expected =
            WebpChunks { is_animated: false, lossy_size: (16383, 16), lossless_bytes: 3 };
        assert_eq!(webp_chunks(file), expected);
    }
}

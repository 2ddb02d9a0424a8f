//! Reads the two things from an image file that its decoder does not report: the EXIF orientation,
//! and what decoding a WebP file would allocate.

/// The EXIF orientation of an image that is stored upright.
pub(super) const UPRIGHT: u16 = 1;

const ORIENTATION_TAG: u16 = 0x0112;

/// Returns the orientation, from 1 to 8, in EXIF data. Invalid data counts as upright.
pub(super) fn orientation(exif: &[u8]) -> u16 {
    let tiff = exif.strip_prefix(b"Exif\0\0").unwrap_or(exif);
    stored_orientation(tiff).filter(|value| (1..=8).contains(value)).unwrap_or(UPRIGHT)
}

/// Searches the first directory of a TIFF structure. It has a count, and entries of 12 bytes.
fn stored_orientation(tiff: &[u8]) -> Option<u16> {
    let is_big_endian = match tiff.get(..4)? {
        b"MM\0*" => true,
        b"II*\0" => false,
        _ => return None,
    };
    let short = |bytes: &[u8]| {
        let bytes = *bytes.first_chunk::<2>()?;
        Some(if is_big_endian { u16::from_be_bytes(bytes) } else { u16::from_le_bytes(bytes) })
    };
    let start = *tiff.get(4..)?.first_chunk::<4>()?;
    let start = if is_big_endian { u32::from_be_bytes(start) } else { u32::from_le_bytes(start) };
    let directory = tiff.get(start as usize..)?;
    let mut entries = directory.get(2..)?.chunks_exact(12).take(usize::from(short(directory)?));
    short(&entries.find(|entry| short(entry) == Some(ORIENTATION_TAG))?[8..])
}

/// The top-level chunks of a WebP file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct WebpChunks {
    pub(super) is_animated: bool,
    /// The greatest width and height of a lossy frame, which may exceed those of the canvas.
    pub(super) lossy_size: (usize, usize),
    /// The bytes of lossless image data and of transparency.
    pub(super) lossless_bytes: usize,
}

pub(super) fn webp_chunks(file: &[u8]) -> WebpChunks {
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

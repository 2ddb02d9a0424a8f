//! Identifies the files that can have a thumbnail by their first bytes.

/// How much of a file [`sniff`] needs.
pub const SNIFF_BYTES: usize = 1024;

/// The brands that mark an ISO base media file as a still image.
const HEIF_BRANDS: [&[u8]; 4] = [b"mif1", b"heic", b"heix", b"avif"];

/// The boxes with which an MP4 or QuickTime file can start.
const FIRST_BOXES: [&[u8]; 5] = [b"ftyp", b"moov", b"mdat", b"wide", b"free"];

/// The kinds of file that can have a thumbnail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MediaFormat {
    Jpeg,
    Png,
    Gif,
    Webp,
    Tiff,
    /// HEIC or AVIF.
    Heif,
    Pdf,
    /// MP4 or QuickTime, which cannot be decoded without an index that may be at the end.
    Mp4,
    /// A video that can be decoded from its start, with the name of ffmpeg's demuxer for it.
    Stream(&'static str),
}

impl MediaFormat {
    /// Returns whether files of this format are decoded only in the sandbox.
    #[must_use]
    pub fn needs_sandbox(self) -> bool {
        !matches!(self, Self::Jpeg | Self::Png | Self::Gif | Self::Webp)
    }
}

/// Returns the format of the file that starts with `head`.
///
/// # Errors
/// The file is of no format that has thumbnails.
pub fn sniff(head: &[u8]) -> Result<MediaFormat, String> {
    let head = head.get(..SNIFF_BYTES).unwrap_or(head);
    Ok(match head {
        [0xff, 0xd8, ..] => MediaFormat::Jpeg,
        [0x89, b'P', b'N', b'G', ..] => MediaFormat::Png,
        [b'G', b'I', b'F', b'8', ..] => MediaFormat::Gif,
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => MediaFormat::Webp,
        [b'I', b'I', 42 | 43, 0, ..] | [b'M', b'M', 0, 42 | 43, ..] => MediaFormat::Tiff,
        [b'R', b'I', b'F', b'F', _, _, _, _, b'A', b'V', b'I', ..] => MediaFormat::Stream("avi"),
        [0x1a, 0x45, 0xdf, 0xa3, ..] => MediaFormat::Stream("matroska"),
        [0x30, 0x26, 0xb2, 0x75, ..] => MediaFormat::Stream("asf"),
        [0, 0, 1, 0xba, ..] => MediaFormat::Stream("mpeg"),
        _ if is_heif(head) => MediaFormat::Heif,
        _ if head.get(4..8).is_some_and(|kind| FIRST_BOXES.contains(&kind)) => MediaFormat::Mp4,
        _ if is_transport_stream(head) => MediaFormat::Stream("mpegts"),
        _ if head.windows(5).any(|window| window == b"%PDF-") => MediaFormat::Pdf,
        _ => return Err("the file is not a JPEG, PNG, GIF, WebP, TIFF, HEIC, PDF or video".into()),
    })
}

fn is_heif(head: &[u8]) -> bool {
    let [0, 0, 0, length, b'f', b't', b'y', b'p', ..] = head else { return false };
    let brands = head.get(8..usize::from(*length)).unwrap_or_default();
    brands.chunks(4).any(|brand| HEIF_BRANDS.contains(&brand))
}

/// Each packet has 188 bytes and starts with 0x47. Camcorders put a 4-byte timestamp before it.
fn is_transport_stream(head: &[u8]) -> bool {
    [0_usize, 4].into_iter().any(|prefix| {
        (0..5_usize).all(|packet| head.get(packet * (188 + prefix) + prefix) == Some(&0x47))
    })
}

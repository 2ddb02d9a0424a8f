//! Identifies the files that can have a thumbnail by their first bytes.

use crate::media_type::of_signature;

/// How much of a file [`sniff`] needs.
pub const SNIFF_BYTES: usize = 1024;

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
    Ok(match of_signature(head.get(..SNIFF_BYTES).unwrap_or(head)).unwrap_or_default() {
        "image/jpeg" => MediaFormat::Jpeg,
        "image/png" => MediaFormat::Png,
        "image/gif" => MediaFormat::Gif,
        "image/webp" => MediaFormat::Webp,
        "image/tiff" | "image/x-canon-cr2" => MediaFormat::Tiff,
        "image/heif" | "image/avif" => MediaFormat::Heif,
        "application/pdf" => MediaFormat::Pdf,
        "video/mp4" | "video/x-m4v" | "video/quicktime" => MediaFormat::Mp4,
        "video/x-msvideo" => MediaFormat::Stream("avi"),
        "video/x-matroska" | "video/webm" => MediaFormat::Stream("matroska"),
        "video/x-ms-wmv" => MediaFormat::Stream("asf"),
        "video/mpeg" => MediaFormat::Stream("mpeg"),
        "video/mp2t" => MediaFormat::Stream("mpegts"),
        _ => return Err("the file is not a JPEG, PNG, GIF, WebP, TIFF, HEIC, PDF or video".into()),
    })
}

//! Decides how a visitor's page previews a file.

use protocol_metadata::metadata::ContentType;

use crate::common::file_details::guess_type;

/// Content that a page can display.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Media {
    Image,
    /// An image that most browsers cannot decode. Pages show its large thumbnail.
    ConvertedImage,
    Video,
    Audio,
    Pdf,
}

impl Media {
    pub(super) fn of(content_type: &ContentType) -> Option<Self> {
        match content_type.as_str().split(';').next()?.trim().split_once('/')? {
            ("image", "jpeg" | "png" | "gif" | "webp" | "avif" | "bmp" | "svg+xml") => {
                Some(Self::Image)
            }
            ("image", "heic" | "heif" | "tiff") => Some(Self::ConvertedImage),
            ("video", "mp4" | "webm" | "quicktime" | "ogg" | "3gpp" | "x-m4v" | "x-matroska") => {
                Some(Self::Video)
            }
            ("audio", _) => Some(Self::Audio),
            ("application", "pdf") => Some(Self::Pdf),
            _ => None,
        }
    }
}

/// Returns the media type of a file's preview. The name decides if the upload stated no type.
pub(super) fn preview_type(file_name: &str, stored: &ContentType) -> ContentType {
    match stored.as_str().ends_with("/octet-stream") {
        true => guess_type(file_name),
        false => stored.clone(),
    }
}

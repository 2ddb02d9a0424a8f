//! Decides from an object's metadata whether its bytes are worth reading for text.

use protocol_base::limits::EXTRACT_FILE_BYTES_MAX;

use super::SkipReason;

/// Extensions that are read whatever the content type says.
const DOCUMENTS: &[&str] = &[
    "csv", "doc", "docx", "eml", "epub", "htm", "html", "mbox", "md", "msg", "odg", "odp", "ods",
    "odt", "pdf", "ppt", "pptx", "rtf", "txt", "xls", "xlsx",
];

/// The extensions and `image/` subtypes that text recognition reads.
const PICTURES: &[&str] =
    &["bmp", "gif", "heic", "heif", "jpeg", "jpg", "png", "tif", "tiff", "webp"];

const MEDIA: &[&str] = &[
    "3gp", "aac", "aiff", "arw", "avi", "avif", "cr2", "cr3", "dng", "flac", "flv", "ico", "jxl",
    "m2ts", "m4a", "m4b", "m4v", "mkv", "mov", "mp3", "mp4", "mpeg", "mpg", "nef", "ogg", "ogv",
    "opus", "orf", "psd", "raf", "rw2", "vob", "wav", "webm", "wma", "wmv", "xcf",
];

/// The extensions and `application/` subtypes of archives, disk images, programs and databases.
const BINARIES: &[&str] = &[
    "7z", "apk", "bz2", "bzip2", "cab", "class", "deb", "dll", "dmg", "dylib", "exe", "gpg", "gz",
    "gzip", "img", "iso", "jar", "lz4", "msi", "o", "otf", "parquet", "pyc", "qcow2", "rar",
    "rlib", "rpm", "so", "sqlite", "tar", "tgz", "ttf", "vdi", "vhd", "vhdx", "vmdk", "wasm",
    "whl", "woff", "woff2", "xz", "zip", "zst", "zstd",
];

/// A larger `.ts` file is taken for an MPEG transport stream.
pub(crate) const TYPESCRIPT_BYTES_MAX: u64 = 256 << 10;

/// What an object's name, content type and size say about its text. The parser is chosen from the
/// bytes, so a file of an unknown type counts as a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Candidate {
    Document,
    /// Worth reading only with [`Tools::OCR`](super::Tools::OCR).
    Picture,
    Skip(SkipReason),
}

impl Candidate {
    const UNSUPPORTED: Self = Self::Skip(SkipReason::Unsupported);

    /// Classifies an object. A known extension overrides the content type, which clients guess.
    #[must_use]
    pub fn of(key: &str, content_type: &str, size: u64) -> Self {
        let candidate =
            Self::of_extension(key, size).unwrap_or_else(|| Self::of_type(content_type));
        match size {
            _ if candidate == Self::UNSUPPORTED => candidate,
            0 => Self::Skip(SkipReason::NoText),
            1..=EXTRACT_FILE_BYTES_MAX => candidate,
            _ => Self::Skip(SkipReason::TooLarge),
        }
    }

    fn of_extension(key: &str, size: u64) -> Option<Self> {
        match key.rsplit_once('.')?.1.to_ascii_lowercase().as_str() {
            "ts" | "mts" if size <= TYPESCRIPT_BYTES_MAX => Some(Self::Document),
            "ts" | "mts" => Some(Self::UNSUPPORTED),
            other if DOCUMENTS.contains(&other) => Some(Self::Document),
            other if PICTURES.contains(&other) => Some(Self::Picture),
            other if MEDIA.contains(&other) || BINARIES.contains(&other) => Some(Self::UNSUPPORTED),
            _ => None,
        }
    }

    fn of_type(content_type: &str) -> Self {
        let essence = content_type.split(';').next().unwrap_or_default().to_ascii_lowercase();
        let (kind, subtype) = essence.trim().split_once('/').unwrap_or_default();
        let subtype = subtype.trim_start_matches("x-").trim_end_matches("-compressed");
        match kind {
            "image" if PICTURES.contains(&subtype) => Self::Picture,
            "image" | "audio" | "video" | "font" => Self::UNSUPPORTED,
            "application" if BINARIES.contains(&subtype) => Self::UNSUPPORTED,
            _ => Self::Document,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Candidate, EXTRACT_FILE_BYTES_MAX, SkipReason};

    #[test]
    fn only_known_binary_types_are_left_unread() {
        for (key, content_type, expected) in [
            ("README", "", Candidate::Document),
            ("clips.mp4/notes", "application/octet-stream", Candidate::Document),
            ("notes.unknown", "", Candidate::Document),
            ("report.DOCX", "application/zip", Candidate::Document),
            ("main.ts", "video/mp2t", Candidate::Document),
            ("book.epub", "application/zip", Candidate::Document),
            ("letter.HEIC", "", Candidate::Picture),
            ("scan.JPG", "", Candidate::Picture),
            ("scan", "Image/PNG; a=b", Candidate::Picture),
            ("film.mkv", "text/plain", Candidate::UNSUPPORTED),
            ("film", "video/mp4", Candidate::UNSUPPORTED),
            ("backup.tar.gz", "", Candidate::UNSUPPORTED),
            ("backup", "application/x-7z-compressed", Candidate::UNSUPPORTED),
        ] {
            assert_eq!(Candidate::of(key, content_type, 100), expected, "{key}");
        }
    }

    #[test]
    fn empty_and_oversized_documents_are_left_unread() {
        let limit = EXTRACT_FILE_BYTES_MAX;
        assert_eq!(Candidate::of("a.pdf", "", 0), Candidate::Skip(SkipReason::NoText));
        assert_eq!(Candidate::of("a.pdf", "", limit), Candidate::Document);
        assert_eq!(Candidate::of("a.pdf", "", limit + 1), Candidate::Skip(SkipReason::TooLarge));
        assert_eq!(Candidate::of("a.ts", "", limit + 1), Candidate::UNSUPPORTED);
    }
}

//! Decides from an object's metadata whether it is a photo or a video.

use crate::text::TYPESCRIPT_BYTES_MAX;

/// The extensions and `image/` subtypes of photos.
const PHOTOS: &[&str] =
    &["avif", "gif", "heic", "heif", "hif", "jpeg", "jpg", "png", "tif", "tiff", "webp"];

/// The extensions and `video/` subtypes of videos.
const VIDEOS: &[&str] =
    &["3gp", "3gpp", "avi", "m2ts", "m4v", "mkv", "mov", "mp4", "quicktime", "webm"];

/// The folders in which NAS and desktop systems keep previews, snapshots and deleted files.
pub const SYSTEM_FOLDERS: &[&str] =
    &["@eaDir", "#recycle", "#snapshot", "@Recycle", "@Recently-Snapshot", "$RECYCLE.BIN"];

/// The packet sizes of an MPEG transport stream, without and with timestamps.
const PACKET_BYTES: [u64; 2] = [188, 192];

/// The kinds of file that have a date taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MediaKind {
    Photo,
    Video,
}

impl MediaKind {
    /// Classifies an object. A known extension overrides the content type, which clients guess.
    /// Hidden files and folders are left out, because other programs keep their previews there.
    #[must_use]
    pub fn of(key: &str, content_type: &str, size: u64) -> Option<Self> {
        let is_hidden = |part: &str| part.starts_with('.') || is_among(part, SYSTEM_FOLDERS);
        if size == 0 || key.split('/').any(is_hidden) {
            return None;
        }
        if is_mts_video(key, size) {
            return Some(Self::Video);
        }
        key.rsplit_once('.').and_then(|(_, extension)| Self::of_format(extension)).or_else(|| {
            let (main, subtype) = content_type.split(';').next()?.trim().split_once('/')?;
            Self::of_format(subtype).filter(|_| is_among(main, &["image", "video"]))
        })
    }

    fn of_format(name: &str) -> Option<Self> {
        if is_among(name, PHOTOS) {
            Some(Self::Photo)
        } else {
            is_among(name, VIDEOS).then_some(Self::Video)
        }
    }
}

/// TypeScript modules also end in `.mts`, and clients give both the same content type. Camcorders
/// write the extension in capitals, which TypeScript does not accept.
fn is_mts_video(key: &str, size: u64) -> bool {
    match key.rsplit_once('.') {
        Some((_, "MTS")) => true,
        Some((stem, "mts")) => {
            let is_declaration = matches!(stem.rsplit_once('.'), Some((_, "d")));
            !is_declaration
                && size > TYPESCRIPT_BYTES_MAX
                && PACKET_BYTES.iter().any(|packet| size.is_multiple_of(*packet))
        }
        _ => false,
    }
}

fn is_among(name: &str, names: &[&str]) -> bool {
    names.iter().any(|known| known.eq_ignore_ascii_case(name))
}

#[cfg(test)]
mod tests {
    use super::MediaKind;

    #[test]
    fn media_is_recognised_by_extension_or_content_type() {
        for (key, content_type, expected) in [
            ("a/IMG_1.HEIC", "application/octet-stream", Some(MediaKind::Photo)),
            ("scan", "Image/PNG; a=b", Some(MediaKind::Photo)),
            ("clip", "video/quicktime", Some(MediaKind::Video)),
            ("song.m4a", "audio/mp4", None),
            ("main.ts", "video/mp2t", None),
            ("a/._IMG_1.jpg", "image/jpeg", None),
            ("a/@eaDir/1.jpg/SYNOPHOTO_THUMB_M.jpg", "image/jpeg", None),
            ("@home/#1.jpg", "image/jpeg", Some(MediaKind::Photo)),
            (".thumbnails/1.jpg", "image/jpeg", None),
        ] {
            assert_eq!(MediaKind::of(key, content_type, 1), expected, "{key}");
        }
        assert_eq!(MediaKind::of("a.jpg", "image/jpeg", 0), None);
    }

    #[test]
    fn camcorder_clips_are_videos_and_typescript_is_not() {
        for content_type in ["video/mp2t", "application/octet-stream"] {
            for (key, size, is_video) in [
                ("STREAM/00001.MTS", 1000, true),
                ("clip.m2ts", 1000, true),
                ("clip.M2TS", 1000, true),
                ("clip.mts", 192 * 10_000, true),
                ("clip.mts", 188 * 10_000, true),
                ("main.mts", 192, false),
                ("generated.mts", 2_000_001, false),
                ("index.d.mts", 192 * 10_000, false),
            ] {
                let expected = is_video.then_some(MediaKind::Video);
                assert_eq!(MediaKind::of(key, content_type, size), expected, "{key}");
            }
        }
    }
}

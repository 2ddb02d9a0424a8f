//! Chooses a file's media type. UnixFS does not store one, and browsers are told not to guess.

/// How much of a file [`of_content`] needs.
pub const SAMPLE_BYTES: u64 = 512;

/// The boxes with which an MP4 or QuickTime file can start.
const FIRST_BOXES: [&[u8]; 3] = [b"ftyp", b"free", b"wide"];

/// Returns the media type that a file's signature shows. A text can start like one, as "GIF89a" does.
#[must_use]
pub fn of_signature(head: &[u8]) -> Option<&'static str> {
    // Each packet has 188 bytes and starts with 0x47. Camcorders put a 4-byte timestamp before it.
    let is_transport_stream = |skipped: usize| {
        (0..5).all(|packet| head.get(packet * (188 + skipped) + skipped) == Some(&0x47))
    };
    // The library takes "BM" or "GIF" alone for a picture.
    let is_confirmed = |found: &&str| match *found {
        "image/bmp" => head.get(15..18) == Some(&[0; 3]),
        "image/gif" => head.starts_with(b"GIF8"),
        _ => true,
    };
    // It lacks BigTIFF, the brands of many cameras, older QuickTime files and transport streams.
    infer::get(head).map(|found| found.mime_type()).filter(is_confirmed).or_else(|| match head {
        [b'I', b'I', 42 | 43, 0, ..] | [b'M', b'M', 0, 42 | 43, ..] => Some("image/tiff"),
        [0, _, _, _, rest @ ..] if rest.starts_with(b"ftypmif1") => Some("image/heif"),
        [0, _, _, _, rest @ ..] if FIRST_BOXES.iter().any(|it| rest.starts_with(it)) => {
            Some("video/mp4")
        }
        _ => [0, 4].into_iter().any(is_transport_stream).then_some("video/mp2t"),
    })
}

pub fn of_name(name: &str) -> Option<String> {
    let guess = mime_guess::from_path(name).first_raw()?;
    let charset = if guess.starts_with("text/") { "; charset=utf-8" } else { "" };
    Some(format!("{guess}{charset}"))
}

pub fn of_content(sample: &[u8]) -> &'static str {
    // The sample may end inside a character.
    let is_utf8 = str::from_utf8(sample).err().is_none_or(|error| error.error_len().is_none());
    let start = sample.trim_ascii_start().to_ascii_lowercase();
    if sample.starts_with(b"%PDF-") {
        "application/pdf"
    } else if !is_utf8 || sample.contains(&0) {
        let is_displayed = |it: &&str| it.starts_with("image/") || it.starts_with("video/");
        of_signature(sample).filter(is_displayed).unwrap_or("application/octet-stream")
    } else if start.starts_with(b"<!doctype html") || start.starts_with(b"<html") {
        "text/html; charset=utf-8"
    } else {
        "text/plain; charset=utf-8"
    }
}

#[cfg(test)]
mod tests {
    use super::of_content;

    #[test]
    fn content_without_a_name_is_classified_by_its_first_bytes() {
        assert_eq!(of_content(b"\x89PNG\r\n\x1a\n"), "image/png");
        assert_eq!(of_content(b"\n<!DOCTYPE html>"), "text/html; charset=utf-8");
        assert_eq!(of_content(b"caf\xc3"), "text/plain; charset=utf-8");
        assert_eq!(of_content(b"\xc3("), "application/octet-stream");
    }

    #[test]
    fn signatures_that_the_library_misjudges() {
        for (start, expected) in [
            (&b"BMI;Name\nDie Geb\xfchren steigen"[..], "application/octet-stream"),
            (b"GIFT list\nDie Geb\xfchren steigen", "application/octet-stream"),
            (b"BM\x3a\0\0\0\0\0\0\0\x36\0\0\0\x28\0\0\0", "image/bmp"),
            (b"GIF89a\x01\0\x01\0", "image/gif"),
            (b"\0\0\0\x18ftypmif1\0\0\0\0mif1heix", "image/heif"),
            (b"\0\0\0\x08free\0\0\0\x08wide\0\0\0\x08mdat", "video/mp4"),
        ] {
            assert_eq!(of_content(start), expected, "{}", start.escape_ascii());
        }
    }
}

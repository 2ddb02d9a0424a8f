//! Chooses a file's media type. UnixFS does not store one, and browsers are told not to guess.

/// How much of a file [`of_content`] needs.
pub const SAMPLE_BYTES: u64 = 512;

/// Signatures of formats that browsers display: offset, bytes and media type.
const SIGNATURES: &[(usize, &[u8], &str)] = &[
    (0, b"\x89PNG\r\n", "image/png"),
    (0, b"\xff\xd8\xff", "image/jpeg"),
    (0, b"GIF87a", "image/gif"),
    (0, b"GIF89a", "image/gif"),
    (8, b"WEBPVP8", "image/webp"),
    (0, b"%PDF-", "application/pdf"),
    (4, b"ftypisom", "video/mp4"),
    (4, b"ftypmp4", "video/mp4"),
    (0, b"\x1a\x45\xdf\xa3", "video/webm"),
];

pub fn of_name(name: &str) -> Option<String> {
    let guess = mime_guess::from_path(name).first_raw()?;
    let charset = if guess.starts_with("text/") { "; charset=utf-8" } else { "" };
    Some(format!("{guess}{charset}"))
}

pub fn of_content(sample: &[u8]) -> &'static str {
    for (offset, signature, media_type) in SIGNATURES {
        if sample.get(*offset..).is_some_and(|rest| rest.starts_with(signature)) {
            return media_type;
        }
    }
    // The sample may end inside a character.
    let is_utf8 = str::from_utf8(sample).err().is_none_or(|error| error.error_len().is_none());
    let start = sample.trim_ascii_start().to_ascii_lowercase();
    if !is_utf8 || sample.contains(&0) {
        "application/octet-stream"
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
}

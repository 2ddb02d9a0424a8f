//! Property 3: every delivered byte matches its CID. Downloads are compared with the uploaded
//! bytes.

use bytes::Bytes;

/// Describes the mismatch, if `piece` differs from the uploaded bytes at `offset`.
#[must_use]
pub fn check_piece(expected: &Bytes, offset: u64, piece: &[u8]) -> Option<String> {
    let begin = usize::try_from(offset).ok()?;
    let expected_piece = expected.get(begin..begin + piece.len());
    if expected_piece == Some(piece) {
        return None;
    }
    let mismatch = expected_piece
        .and_then(|expected_piece| expected_piece.iter().zip(piece).position(|(a, b)| a != b));
    Some(match mismatch {
        Some(at) => format!("the byte at {} is wrong", begin + at),
        None => format!("{} bytes at {offset} extend past the end", piece.len()),
    })
}

/// Describes the mismatch, if a download reported the wrong size.
#[must_use]
pub fn check_size(expected: &Bytes, reported: u64) -> Option<String> {
    (reported != expected.len() as u64)
        .then(|| format!("size {reported} instead of {}", expected.len()))
}

/// Describes the mismatch, if a successful download ended at the wrong offset.
#[must_use]
pub fn check_end(expected: u64, end: u64) -> Option<String> {
    (end != expected).then(|| format!("ended without an error at {end} instead of {expected}"))
}

#[cfg(test)]
mod tests {
    use super::{check_end, check_piece, check_size};
    use bytes::Bytes;

    #[test]
    fn detects_wrong_bytes_size_and_end() {
        let object = Bytes::from_static(b"content");
        assert_eq!(check_piece(&object, 3, b"tent"), None);
        assert_eq!(check_piece(&object, 3, b""), None);
        assert!(check_piece(&object, 3, b"tint").unwrap().contains("byte at 4"));
        assert!(check_piece(&object, 2, b"tent").is_some());
        assert!(check_piece(&object, 5, b"ntx").unwrap().contains("past the end"));
        assert!(check_size(&object, 7).is_none() && check_size(&object, 8).is_some());
        assert!(check_end(7, 7).is_none() && check_end(7, 6).is_some());
    }
}

//! Property 3: every delivered byte matches its CID. Downloads are compared with the uploaded
//! bytes.

use bytes::Bytes;

/// Describes the mismatch, if `piece` differs from the uploaded bytes at `offset`.
#[must_use]
pub fn piece(expected: &Bytes, offset: u64, piece: &[u8]) -> Option<String> {
    let begin = usize::try_from(offset).ok()?;
    let right = expected.get(begin..begin + piece.len());
    if right == Some(piece) {
        return None;
    }
    let wrong = right.and_then(|right| right.iter().zip(piece).position(|(a, b)| a != b));
    Some(match wrong {
        Some(at) => format!("the byte at {} is wrong", begin + at),
        None => format!("{} bytes at {offset} extend past the end", piece.len()),
    })
}

/// Describes the mismatch, if a download reported the wrong size.
#[must_use]
pub fn size(expected: &Bytes, told: u64) -> Option<String> {
    (told != expected.len() as u64).then(|| format!("size {told} instead of {}", expected.len()))
}

/// Describes the mismatch, if a successful download ended at the wrong offset.
#[must_use]
pub fn end(expected: u64, end: u64) -> Option<String> {
    (end != expected).then(|| format!("ended without an error at {end} instead of {expected}"))
}

#[cfg(test)]
mod tests {
    use super::{end, piece, size};
    use bytes::Bytes;

    #[test]
    fn only_the_right_bytes_at_the_right_place_pass() {
        let object = Bytes::from_static(b"content");
        assert_eq!(piece(&object, 3, b"tent"), None);
        assert_eq!(piece(&object, 3, b""), None);
        assert!(piece(&object, 3, b"tint").unwrap().contains("byte at 4"));
        assert!(piece(&object, 2, b"tent").is_some());
        assert!(piece(&object, 5, b"ntx").unwrap().contains("past the end"));
        assert!(size(&object, 7).is_none() && size(&object, 8).is_some());
        assert!(end(7, 7).is_none() && end(7, 6).is_some());
    }
}

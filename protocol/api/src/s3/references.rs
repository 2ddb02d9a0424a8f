//! Works around the character references that the XML parser of `s3s` rejects.

/// The longest reference that is expanded, `&#x0010FFFF;`.
const REFERENCE_BYTES_MAX: usize = 12;

/// Replaces references to control characters and to characters above U+FFFD, such as emoji, with the
/// characters themselves. Keys may contain both. Neither kind has a meaning in markup.
#[must_use]
pub fn expand_references(document: &[u8]) -> Vec<u8> {
    let mut expanded = Vec::with_capacity(document.len());
    let mut copied = 0;
    for start in memchr::memmem::find_iter(document, b"&#") {
        if let Some((character, length)) = reference(&document[start..]) {
            expanded.extend_from_slice(&document[copied..start]);
            expanded.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            copied = start + length;
        }
    }
    expanded.extend_from_slice(&document[copied..]);
    expanded
}

/// Returns the character and the length of the reference at the start of `text`, if it is expanded.
fn reference(text: &[u8]) -> Option<(char, usize)> {
    let end = text.iter().take(REFERENCE_BYTES_MAX).position(|byte| *byte == b';')?;
    let digits = core::str::from_utf8(&text[2..end]).ok().filter(|digits| !digits.contains('+'))?;
    let (digits, radix) = digits.strip_prefix('x').map_or((digits, 10), |digits| (digits, 16));
    let character = char::from_u32(u32::from_str_radix(digits, radix).ok()?)?;
    let is_kept = matches!(character, '\0' | '\t' | '\n' | '\r' | ' '..='\u{fffd}');
    (!is_kept).then_some((character, end + 1))
}

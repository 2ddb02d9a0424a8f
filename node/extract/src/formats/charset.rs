//! Tells text from binary data, and finds its character encoding.

use std::borrow::Cow;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, ISO_2022_JP, ISO_8859_2, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1250};

use super::{SNIFF_BYTES, prefix};

/// The sample from which a code page is guessed. The detector is much slower than decoding.
const SAMPLE_BYTES: usize = 16 << 10;

/// Decodes the start of a file well enough to recognise markup. Returns `None` for binary data.
pub(super) fn decode_head(head: &[u8]) -> Option<Cow<'_, str>> {
    let text = utf16(head).unwrap_or(UTF_8).decode(head).0;
    (!is_binary(text.as_bytes())).then_some(text)
}

pub(super) fn decode(bytes: &[u8]) -> Cow<'_, str> {
    evident(bytes).unwrap_or_else(|| guessed(bytes)).decode(bytes).0
}

/// Decodes HTML or XML. Unicode overrides a declaration, which editors do not update on saving.
pub(super) fn decode_markup(bytes: &[u8]) -> Cow<'_, str> {
    evident(bytes).or_else(|| declared(bytes)).unwrap_or_else(|| guessed(bytes)).decode(bytes).0
}

/// Returns the encoding of a Windows code page.
pub(super) fn code_page(number: usize) -> Option<&'static Encoding> {
    match number {
        932 => Some(encoding_rs::SHIFT_JIS),
        936 => Some(encoding_rs::GBK),
        949 => Some(encoding_rs::EUC_KR),
        950 => Some(encoding_rs::BIG5),
        10_000 => Some(encoding_rs::MACINTOSH),
        _ => Encoding::for_label(format!("windows-{number}").as_bytes()),
    }
}

/// Returns whether a byte is a control character that neither text nor terminal logs use.
fn is_foreign(byte: u8) -> bool {
    matches!(byte, 0..=7 | 0x0e..=0x1a | 0x1c..=0x1f)
}

/// About a tenth of compressed data is control characters. A text may have a few stray ones.
fn is_binary(bytes: &[u8]) -> bool {
    bytes.iter().filter(|byte| is_foreign(**byte)).count() > 1 + bytes.len() / 100
}

/// Returns the encoding if the structure of the bytes shows it.
fn evident(bytes: &[u8]) -> Option<&'static Encoding> {
    let marked = Encoding::for_bom(bytes).map(|(encoding, _)| encoding);
    marked.or_else(|| utf16(prefix(bytes, SNIFF_BYTES))).or_else(|| match str::from_utf8(bytes) {
        Ok(text) if text.is_ascii() && text.contains("\x1b$B") => Some(ISO_2022_JP),
        Ok(_) => Some(UTF_8),
        Err(_) => None,
    })
}

/// Recognises UTF-16 that has no byte order mark.
fn utf16(head: &[u8]) -> Option<&'static Encoding> {
    if !is_binary(head) {
        return None;
    }
    let scores = [UTF_16BE, UTF_16LE].map(|encoding| (encoding, utf16_score(head, encoding)));
    let (encoding, score) = scores.into_iter().max_by_key(|(_, score)| *score)?;
    (score > head.len() / 100).then_some(encoding)
}

/// Counts ASCII, kana and CJK punctuation, some of which a text in any script has. Returns zero if
/// the bytes are not text in this encoding.
fn utf16_score(head: &[u8], encoding: &'static Encoding) -> usize {
    let text = encoding.decode_without_bom_handling(head).0;
    // The head may end inside a character.
    let text = text.trim_end_matches(char::REPLACEMENT_CHARACTER);
    let is_unlikely = |c: &char| {
        matches!(c, '\u{e000}'..='\u{f8ff}' | '\u{fffd}'..='\u{ffff}')
            || u8::try_from(*c).is_ok_and(is_foreign)
    };
    if text.chars().filter(is_unlikely).count() > head.len() / 400 {
        return 0;
    }
    text.chars().filter(|c| matches!(c, '\t'..='~' | '\u{3001}'..='\u{30ff}' | '\u{ff0c}')).count()
}

/// Returns the code page that a `meta` element or an XML declaration names.
fn declared(bytes: &[u8]) -> Option<&'static Encoding> {
    let head = String::from_utf8_lossy(prefix(bytes, SNIFF_BYTES)).to_ascii_lowercase();
    let tags = head.split('<').filter_map(|tag| tag.split('>').next());
    tags.filter(|tag| tag.starts_with("meta") || tag.starts_with("?xml")).find_map(|tag| {
        let (_, value) = tag.split_once("charset").or_else(|| tag.split_once("encoding"))?;
        let label = value.split(['=', ' ', '"', '\'', ';', '/']).find(|part| !part.is_empty())?;
        Encoding::for_label(label.as_bytes()).filter(|found| found.output_encoding() != UTF_8)
    })
}

/// Guesses the encoding of bytes that are not valid UTF-8.
fn guessed(bytes: &[u8]) -> &'static Encoding {
    let mut valid = 0;
    let mut invalid = 0;
    for chunk in bytes.utf8_chunks() {
        valid += chunk.valid().bytes().filter(|byte| *byte >= 0xc0).count();
        invalid += usize::from(!chunk.invalid().is_empty());
    }
    // Code pages form few valid multi-byte sequences, so this is UTF-8 with some bad bytes.
    if valid + 1 >= 2 * invalid {
        return UTF_8;
    }
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    let words = bytes.split_inclusive(u8::is_ascii_whitespace).filter(|word| !word.is_ascii());
    let sample: Vec<u8> = words.flatten().copied().take(SAMPLE_BYTES).collect();
    detector.feed(&sample, sample.len() < SAMPLE_BYTES);
    let guess = detector.guess(None, Utf8Detection::Deny);
    // The detector can take the Polish `ą` of Windows for the `š` of Latin-2, which Polish lacks.
    let text = guess.decode(&sample).0;
    let is_misread_polish = text.contains(['ł', 'ę']) && text.contains('š') && !text.contains('ą');
    if guess == ISO_8859_2 && is_misread_polish { WINDOWS_1250 } else { guess }
}

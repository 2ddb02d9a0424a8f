//! Tells text from binary data, and decodes it.

use std::borrow::Cow;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8};

use super::{PLAIN_BYTES_MAX, prefix};

/// The detector stops after this many bytes that are not ASCII. It is much slower than decoding.
const SAMPLE_NON_ASCII_BYTES: usize = 4 << 10;

/// Returns the encoding of a text. A byte order mark overrides it on decoding.
/// `is_whole` is false if more bytes follow, so that these may end inside a character.
#[must_use]
pub fn detect(bytes: &[u8], is_whole: bool) -> &'static Encoding {
    let start = prefix(bytes, Encoding::ascii_valid_up_to(bytes) + PLAIN_BYTES_MAX);
    let mut non_ascii = (0..start.len()).filter(|index| !start[*index].is_ascii());
    let sample = &start[..non_ascii.nth(SAMPLE_NON_ASCII_BYTES).unwrap_or(start.len())];
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Allow);
    detector.feed(sample, is_whole && sample.len() == bytes.len());
    detector.guess(None, Utf8Detection::Allow)
}

pub(super) fn decode(bytes: &[u8]) -> Cow<'_, str> {
    detect(bytes, true).decode(bytes).0
}

/// Decodes the start of a file well enough to recognise markup. Returns `None` for binary data.
#[must_use]
pub fn decode_head(head: &[u8]) -> Option<Cow<'_, str>> {
    let text = UTF_8.decode(head).0;
    // About a tenth of compressed data is control characters that neither text nor terminal logs use.
    let foreign = text.bytes().filter(|byte| matches!(byte, 0..=7 | 0x0e..=0x1a | 0x1c..=0x1f));
    (foreign.count() <= 1 + text.len() / 100).then_some(text)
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

//! Checks the parser of change feed cursors.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use protocol_metadata::metadata::feed::Cursor;

/// Parses the input as it is, and also with a valid checksum, which a fuzzer cannot guess.
pub fn check_cursor(input: &[u8]) -> bool {
    let sealed = [input, &crc32c::crc32c(input).to_be_bytes()].concat();
    is_cursor(&String::from_utf8_lossy(input)) | is_cursor(&URL_SAFE_NO_PAD.encode(sealed))
}

fn is_cursor(text: &str) -> bool {
    text.parse::<Cursor>().inspect(|cursor| assert_eq!(cursor.to_string(), text)).is_ok()
}

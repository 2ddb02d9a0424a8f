//! Tests the parsers on generated documents.

mod office;
mod ole;
mod pdf;
mod text;

use protocol_federation::text::{SkipReason, Text};

use super::{parse, sniff};

fn extract(file: impl AsRef<[u8]>) -> Result<Text, SkipReason> {
    parse(sniff(file.as_ref()).ok_or(SkipReason::Unsupported)?, file.as_ref()).text
}

/// Returns the text of a file that must be read completely.
#[track_caller]
fn body(file: impl AsRef<[u8]>) -> String {
    let text = extract(file).unwrap();
    assert!(!text.is_truncated);
    text.body
}

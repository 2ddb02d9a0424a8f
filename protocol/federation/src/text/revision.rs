//! Decides which texts of older builds are worth extracting again.

use super::{Candidate, Tools};

/// The extensions, and the last words of content types, of the formats in which
/// [`Tools::CURRENT_PARSERS`] find more text.
const IMPROVED: &[&str] = &["doc", "eml", "mbox", "rfc822", "rtf", "sheet", "xlsm", "xlsx"];

/// Returns the tools with which a cluster finds more text in an object than an older build did, or
/// `None` if it would find the same.
#[must_use]
pub fn tools_to_reread(key: &str, content_type: &str, candidate: Candidate) -> Option<Tools> {
    let essence = content_type.split(';').next().unwrap_or_default().trim();
    let endings = [key, essence].map(|it| it.rsplit(['.', '/']).next().unwrap_or_default());
    let has_format = |format: &str| endings.iter().any(|it| it.eq_ignore_ascii_case(format));
    if candidate == Candidate::Picture || has_format("pdf") {
        return Some(Tools::CURRENT_PARSERS.union(Tools::OCR));
    }
    IMPROVED.iter().copied().any(has_format).then_some(Tools::CURRENT_PARSERS)
}

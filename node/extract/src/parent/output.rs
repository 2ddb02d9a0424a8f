//! Turns the untrusted output of a parser into an [`Extraction`].

use protocol_base::limits::TEXT_BYTES_MAX;
use protocol_federation::text::{Extraction, PAGE_BREAK, SkipReason, Text, Tools};

use super::Failure;
use crate::formats;

/// Decodes the result of the built-in parsers, and enforces what [`Text`] promises.
pub(super) fn decode(bytes: &[u8], is_pdf: bool) -> Result<Text, SkipReason> {
    let outcome = postcard::from_bytes::<Result<Text, SkipReason>>(bytes);
    let mut text = outcome.map_err(|_| SkipReason::Crashed)??;
    text.body.retain(|c| !c.is_control() || c == '\n' || c == '\t' || (is_pdf && c == PAGE_BREAK));
    text.is_truncated |= text.body.len() > TEXT_BYTES_MAX;
    text.body.truncate(text.body.floor_char_boundary(TEXT_BYTES_MAX));
    Ok(text)
}

/// Normalises the output of a system program.
pub(super) async fn clean(raw: Text) -> Result<Text, Failure> {
    let Text { body, is_truncated } = raw;
    let mut text = off_thread(move || formats::clean_pages(&body)).await?;
    text.is_truncated |= is_truncated;
    Ok(text)
}

/// Keeps a pass over megabytes of text from delaying requests.
pub(super) async fn off_thread(
    work: impl FnOnce() -> Result<Text, SkipReason> + Send + 'static,
) -> Result<Text, Failure> {
    match tokio::task::spawn_blocking(work).await {
        Ok(outcome) => outcome.map_err(Failure::Skip),
        Err(error) if error.is_panic() => Err(Failure::Skip(SkipReason::Crashed)),
        Err(_) => Err(Failure::retry("the daemon is stopping")),
    }
}

/// Returns whether a page of a PDF may be a scan.
pub(super) fn is_blank(page: &str) -> bool {
    !page.contains(char::is_alphanumeric)
}

/// Adds the tools that could improve an outcome. They never include one of the peer's own `tools`,
/// or the cluster would extract the file again and again.
pub(super) fn extraction(
    mut outcome: Result<Text, SkipReason>,
    is_pdf: bool,
    tools: Tools,
) -> Extraction {
    let may_be_scanned = match &outcome {
        Ok(text) => is_pdf && text.body.split_terminator(PAGE_BREAK).any(is_blank),
        Err(reason) => *reason == SkipReason::NeedsOcr || (is_pdf && *reason == SkipReason::NoText),
    };
    let mut lacked = Tools::NONE;
    if is_pdf && !tools.contains(Tools::PDFTOTEXT) {
        lacked = Tools::PDFTOTEXT;
    }
    if may_be_scanned && !tools.contains(Tools::OCR) {
        lacked = lacked.union(Tools::OCR);
        outcome = outcome.map_err(|_| SkipReason::NeedsOcr);
    }
    Extraction { outcome, lacked }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(body: &str) -> Result<Text, SkipReason> {
        Ok(Text { body: body.to_owned(), is_truncated: false })
    }

    #[test]
    fn a_subverted_parser_cannot_return_control_characters_or_too_much_text() {
        let encoded = |body: &str| postcard::to_stdvec(&text(body)).unwrap();
        assert_eq!(decode(&encoded("a\x1b\0\n\x0c"), true), text("a\n\x0c"));
        assert_eq!(decode(&encoded("a\x0c"), false), text("a"));
        assert_eq!(decode(b"\0\xff\xff\xff\x7f", false), Err(SkipReason::Crashed));
        let long = format!("a{}", "\u{20000}".repeat(TEXT_BYTES_MAX / 4));
        let cut = decode(&encoded(&long), false).unwrap();
        assert!(cut.is_truncated && cut.body.len() <= TEXT_BYTES_MAX);
    }

    #[test]
    fn a_result_lacks_only_missing_tools_that_could_improve_it() {
        let both = Tools::PDFTOTEXT.union(Tools::OCR);
        for (outcome, is_pdf, tools, lacked) in [
            (text("a"), false, Tools::NONE, Tools::NONE),
            (text("a\x0c"), true, Tools::NONE, Tools::PDFTOTEXT),
            (text("a\x0c"), true, Tools::PDFTOTEXT, Tools::NONE),
            (text("a\x0c\x0c"), true, Tools::PDFTOTEXT, Tools::OCR),
            (text("a\x0c\x0c"), true, both, Tools::NONE),
            (Err(SkipReason::NoText), true, Tools::NONE, both),
            (Err(SkipReason::NoText), false, Tools::NONE, Tools::NONE),
            (Err(SkipReason::Crashed), true, Tools::NONE, Tools::PDFTOTEXT),
            (Err(SkipReason::NeedsOcr), false, Tools::NONE, Tools::OCR),
        ] {
            assert_eq!(extraction(outcome.clone(), is_pdf, tools).lacked, lacked, "{outcome:?}");
        }
    }
}

//! Turns the untrusted output of a parser into an [`Extraction`].

use protocol_base::limits::TEXT_BYTES_MAX;
use protocol_federation::text::{Extraction, PAGE_BREAK, SkipReason, Text, Tools};

use super::{Failure, scans};
use crate::formats::{self, Format};

/// Decodes the result of the built-in parsers, and enforces what [`Text`] promises.
pub(super) fn decode(bytes: &[u8], is_pdf: bool) -> Result<Text, SkipReason> {
    let outcome = postcard::from_bytes::<Result<Text, SkipReason>>(bytes);
    let mut text = outcome.map_err(|_| SkipReason::Crashed)??;
    text.body.retain(|c| !c.is_control() || c == '\n' || c == '\t' || (is_pdf && c == PAGE_BREAK));
    Ok(bounded(text))
}

pub(super) fn bounded(mut text: Text) -> Text {
    text.is_truncated |= text.body.len() > TEXT_BYTES_MAX;
    text.body.truncate(text.body.floor_char_boundary(TEXT_BYTES_MAX));
    text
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

/// Adds the tools that could improve an outcome. They never include one of the peer's own `tools`,
/// or the cluster would extract the file again and again.
pub(super) fn extraction(
    mut outcome: Result<Text, SkipReason>,
    format: Option<Format>,
    tools: Tools,
) -> Extraction {
    let is_pdf = format == Some(Format::Pdf);
    let may_be_scanned = match &outcome {
        Ok(text) => is_pdf && text.body.split_terminator(PAGE_BREAK).any(scans::is_sparse),
        Err(reason) => *reason == SkipReason::NeedsOcr || (is_pdf && *reason == SkipReason::NoText),
    };
    let mut lacked = Tools::NONE;
    if is_pdf && !tools.contains(Tools::PDFTOTEXT) {
        lacked = Tools::PDFTOTEXT;
    }
    if format == Some(Format::Heif) && !tools.contains(Tools::HEIF) {
        lacked = Tools::HEIF;
    }
    if may_be_scanned && !tools.contains(Tools::OCR) {
        lacked = lacked.union(Tools::OCR);
        outcome = outcome.map_err(|_| SkipReason::NeedsOcr);
    }
    Extraction { outcome, lacked }
}

/// Lets a larger peer replace a result that a small one could not complete. A page or attachment that ran out of memory
/// shows only as a truncated text.
pub(super) fn note_lack_of_memory(mut extraction: Extraction, tools: Tools) -> Extraction {
    let state = extraction.state();
    if state.is_truncated || state.skipped == Some(SkipReason::OutOfMemory) {
        extraction.lacked = extraction.lacked.union(Tools::AMPLE_MEMORY.without(tools));
    }
    extraction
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
    fn only_a_small_peers_incomplete_result_lacks_memory() {
        let partial = Ok(Text { body: "a".to_owned(), is_truncated: true });
        for (outcome, lacked) in [
            (Err(SkipReason::OutOfMemory), Tools::AMPLE_MEMORY),
            (partial, Tools::AMPLE_MEMORY),
            (Err(SkipReason::Damaged), Tools::NONE),
            (text("a"), Tools::NONE),
        ] {
            let result = Extraction { outcome, lacked: Tools::NONE };
            assert_eq!(note_lack_of_memory(result.clone(), Tools::NONE).lacked, lacked);
            assert_eq!(note_lack_of_memory(result.clone(), Tools::AMPLE_MEMORY), result);
        }
    }

    #[test]
    fn a_result_lacks_only_missing_tools_that_could_improve_it() {
        let both = Tools::PDFTOTEXT.union(Tools::OCR);
        let typeset = format!("{}\x0c", "a".repeat(1000));
        for (outcome, format, tools, lacked) in [
            (text("a"), Format::Plain, Tools::NONE, Tools::NONE),
            (text(&typeset), Format::Pdf, Tools::NONE, Tools::PDFTOTEXT),
            (text(&typeset), Format::Pdf, Tools::PDFTOTEXT, Tools::NONE),
            (text(&format!("{typeset}\x0c")), Format::Pdf, Tools::PDFTOTEXT, Tools::OCR),
            (text("1\x0c"), Format::Pdf, Tools::PDFTOTEXT, Tools::OCR),
            (text("a\x0c\x0c"), Format::Pdf, both, Tools::NONE),
            (Err(SkipReason::NoText), Format::Pdf, Tools::NONE, both),
            (Err(SkipReason::NoText), Format::Plain, Tools::NONE, Tools::NONE),
            (Err(SkipReason::Crashed), Format::Pdf, Tools::NONE, Tools::PDFTOTEXT),
            (Err(SkipReason::NeedsOcr), Format::Picture, Tools::NONE, Tools::OCR),
            (Err(SkipReason::NeedsOcr), Format::Heif, both, Tools::HEIF),
        ] {
            assert_eq!(
                extraction(outcome.clone(), Some(format), tools).lacked,
                lacked,
                "{outcome:?}"
            );
        }
    }
}

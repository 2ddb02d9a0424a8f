//! Reads OpenDocument texts, spreadsheets, presentations and drawings.

use protocol_federation::text::SkipReason;

use super::package::Package;
use super::xml::{self, Flow, Item, attribute};
use crate::formats::Output;

pub(super) fn read(package: &Package<'_>, output: &mut Output) -> Result<(), SkipReason> {
    let mut is_encrypted = false;
    package.walk("meta-inf/manifest.xml", |item| {
        is_encrypted |= matches!(item, Item::Open(b"encryption-data", _));
        Flow::Continue
    })?;
    if is_encrypted {
        return Err(SkipReason::Password);
    }
    if !package.has("content.xml") {
        return Err(SkipReason::Unsupported);
    }
    let mut reader = TextReader::default();
    package.walk("content.xml", |item| reader.visit(item, output))?;
    let styles = reader.is_text_document.then_some("styles.xml");
    let embedded = package.paths().filter(|path| path.ends_with("/content.xml"));
    for path in styles.into_iter().chain(embedded) {
        if output.is_full() {
            break;
        }
        match package.walk(path, |item| reader.visit(item, output)) {
            Err(SkipReason::Damaged) => output.mark_truncated(),
            result => result?,
        }
    }
    Ok(())
}

pub(in crate::formats) fn read_flat(text: &str, output: &mut Output) -> Result<(), SkipReason> {
    let mut reader = TextReader::default();
    xml::walk(&mut text.as_bytes(), &mut |item| reader.visit(item, output))
}

#[derive(Default)]
struct TextReader {
    /// Notes and frames put paragraphs inside paragraphs.
    open_paragraphs: usize,
    is_text_document: bool,
    is_in_spreadsheet: bool,
    /// The current cell's unformatted value, unless its text already shows that. People search for
    /// `110912` as well as `110,912`.
    cell_value: String,
}

impl TextReader {
    fn visit(&mut self, item: Item<'_>, output: &mut Output) -> Flow {
        let paragraph_end = if self.is_in_spreadsheet { '\t' } else { '\n' };
        match item {
            Item::Open(name, tag) => match name {
                b"tracked-changes" | b"binary-data" | b"note-citation" | b"ruby-text"
                | b"settings" => return Flow::Skip,
                // Master pages hold a text's headers and footers, but elsewhere mostly prompts.
                b"master-styles" if !self.is_text_document => return Flow::Skip,
                b"document" => {
                    self.is_text_document |= attribute(tag, ":mimetype").contains(".text")
                }
                b"text" if tag.name().into_inner() == b"office:text" => {
                    self.is_text_document = true
                }
                b"spreadsheet" => self.is_in_spreadsheet = true,
                b"table" if self.is_in_spreadsheet => output.push_line(&attribute(tag, ":name")),
                b"p" | b"h" | b"header-decl" | b"footer-decl" => {
                    self.open_paragraphs += 1;
                    output.separate(paragraph_end);
                }
                b"table-cell" => {
                    self.cell_value =
                        [":value", ":date-value"].map(|name| attribute(tag, name)).concat();
                }
                b"s" | b"annotation" | b"frame" | b"desc" => output.separate(' '),
                b"tab" => output.separate('\t'),
                b"line-break" => output.separate('\n'),
                _ => {}
            },
            Item::Close(name) => match name {
                b"p" | b"h" | b"header-decl" | b"footer-decl" => {
                    self.open_paragraphs = self.open_paragraphs.saturating_sub(1);
                    output.separate(paragraph_end);
                }
                b"creator" | b"frame" => output.separate(' '),
                b"table-cell" if !self.cell_value.is_empty() => {
                    output.push(&std::mem::take(&mut self.cell_value));
                    output.separate(paragraph_end);
                }
                b"table-row" => output.separate('\n'),
                b"spreadsheet" => self.is_in_spreadsheet = false,
                _ => {}
            },
            Item::Text(text) if self.open_paragraphs > 0 => {
                if text == self.cell_value {
                    self.cell_value.clear();
                }
                output.push_collapsed(text);
            }
            Item::Text(_) => {}
        }
        Flow::until_full(output)
    }
}

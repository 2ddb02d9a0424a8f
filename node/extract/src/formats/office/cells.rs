//! Reads the cells of an xlsx workbook, as one line per row.

use protocol_base::limits::TEXT_BYTES_MAX;
use protocol_federation::text::SkipReason;

use super::numbers::CellStyles;
use super::package::Package;
use super::xml::{Flow, Item, attribute};
use crate::formats::Output;

/// The memory for shared strings. Writers list them in order of first use, so the output is
/// usually full before a cell refers to a string that did not fit.
const STRINGS_BYTES_MAX: usize = 16 * TEXT_BYTES_MAX;

/// The tables that cells refer to by index.
pub(super) struct Workbook {
    strings: Vec<String>,
    styles: CellStyles,
}

/// Collects the text of a cell or shared string, without formulas and pronunciation guides.
#[derive(Default)]
struct CellValue {
    text: String,
    is_inside: bool,
}

impl CellValue {
    fn visit(&mut self, item: Item<'_>) -> Flow {
        match item {
            Item::Open(b"rPh", _) => return Flow::Skip,
            Item::Open(name, _) => self.is_inside = matches!(name, b"t" | b"v"),
            Item::Close(_) => self.is_inside = false,
            Item::Text(text) if self.is_inside => self.text.push_str(text),
            Item::Text(_) => {}
        }
        Flow::Continue
    }
}

impl Workbook {
    pub(super) fn new(counts_from_1904: bool) -> Self {
        let mut styles = CellStyles::default();
        styles.counts_from_1904 = counts_from_1904;
        Self { strings: Vec::new(), styles }
    }

    pub(super) fn load_strings(
        &mut self,
        package: &Package<'_>,
        path: &str,
    ) -> Result<(), SkipReason> {
        self.strings.clear();
        let mut value = CellValue::default();
        let mut bytes = 0;
        package.walk(path, |item| {
            if let Item::Close(b"si") = item {
                bytes += size_of::<String>() + value.text.len();
                self.strings.push(std::mem::take(&mut value.text));
            }
            if bytes > STRINGS_BYTES_MAX { Flow::Stop } else { value.visit(item) }
        })
    }

    pub(super) fn load_styles(
        &mut self,
        package: &Package<'_>,
        path: &str,
    ) -> Result<(), SkipReason> {
        let mut is_cell_style = false;
        self.styles.format_ids = package.list(path, |item| {
            let Item::Open(name, tag) = item else { return None };
            let id = || attribute(tag, "numFmtId").parse::<u16>().unwrap_or_default();
            match name {
                // Later formats belong to conditional styles, and may reuse an id.
                b"numFmt" if !is_cell_style => {
                    self.styles.define(id(), &attribute(tag, "formatCode"))
                }
                b"cellXfs" => is_cell_style = true,
                b"xf" if is_cell_style => return Some(id()),
                _ => {}
            }
            None
        })?;
        Ok(())
    }

    pub(super) fn read_sheet(
        &mut self,
        package: &Package<'_>,
        path: &str,
        output: &mut Output,
    ) -> Result<(), SkipReason> {
        let mut value = CellValue::default();
        let mut kind = String::new();
        let mut style = 0_usize;
        package.walk(path, |item| {
            match item {
                Item::Open(b"c", tag) => {
                    kind = attribute(tag, "t");
                    style = attribute(tag, "s").parse().unwrap_or_default();
                    value.text.clear();
                }
                Item::Close(b"c") if !value.text.is_empty() => {
                    self.push_cell(&kind, style, &value.text, output);
                    output.separate('\t');
                }
                Item::Close(b"row") => output.separate('\n'),
                Item::Open(..) | Item::Close(_) | Item::Text(_) => return value.visit(item),
            }
            Flow::until_full(output)
        })
    }

    fn push_cell(&mut self, kind: &str, style: usize, value: &str, output: &mut Output) {
        match kind {
            "s" => match value.trim().parse::<usize>().ok().and_then(|at| self.strings.get(at)) {
                Some(text) => push_unescaped(text, output),
                None => output.mark_truncated(),
            },
            "b" => output.push(if matches!(value, "1" | "true") { "TRUE" } else { "FALSE" }),
            "" | "n" => self.styles.push(style, value, output),
            _ => push_unescaped(value, output),
        }
    }
}

/// Decodes escapes such as `_x000D_`, which stand for characters that XML cannot hold.
fn push_unescaped(mut text: &str, output: &mut Output) {
    while let Some((before, after)) = text.split_once("_x") {
        output.push(before);
        let escape = after.split_at_checked(4).and_then(|(code, rest)| {
            Some((char::from_u32(u32::from_str_radix(code, 16).ok()?)?, rest.strip_prefix('_')?))
        });
        if let Some((character, rest)) = escape {
            output.push(character.encode_utf8(&mut [0; 4]));
            text = rest;
        } else {
            output.push("_x");
            text = after;
        }
    }
    output.push(text);
}

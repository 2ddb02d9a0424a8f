//! Recognises a file's format from its first bytes. A doubtful text counts as plain text, which
//! loses no words.

use super::{charset, mail, prefix};
use crate::images::{self, MediaFormat};

/// The length of the head that [`sniff`] examines.
pub const SNIFF_BYTES: usize = 8 << 10;

/// PDF readers accept this much other data before the header.
const PDF_PREAMBLE_BYTES_MAX: usize = 1024;

/// The elements that HTML pages and fragments start with.
const FIRST_HTML_TAGS: &[&str] = &[
    "a", "article", "b", "base", "body", "br", "center", "div", "font", "form", "h1", "h2", "h3",
    "head", "header", "html", "link", "main", "meta", "nav", "ol", "p", "pre", "script", "section",
    "span", "style", "table", "title", "ul",
];

/// Selects the parser for a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Pdf,
    /// An image that text recognition can read.
    Picture,
    /// A HEIC photo, which a system program must decode first.
    Heif,
    /// A ZIP archive, which may be an Office Open XML, OpenDocument or EPUB file.
    Zip,
    /// An OLE compound file, such as doc, xls, ppt, msg or a password-protected docx.
    Ole,
    Rtf,
    /// OpenDocument as a single XML file.
    FlatOpenDocument,
    Html,
    /// An e-mail message or an mbox file.
    Mail,
    Plain,
}

/// Returns the format of the file that starts with `head`, or `None` if it is unsupported. `head`
/// is the whole file, or at least [`SNIFF_BYTES`] of it.
#[must_use]
pub fn sniff(head: &[u8]) -> Option<Format> {
    let head = prefix(head, SNIFF_BYTES);
    let starts = |signature: &[u8]| head.starts_with(signature);
    if starts(b"PK\x03\x04") {
        Some(Format::Zip)
    } else if starts(b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1") {
        Some(Format::Ole)
    } else if starts(b"\x89PNG") || starts(b"\xff\xd8\xff") || starts(b"II*\0") || starts(b"MM\0*")
    {
        Some(Format::Picture)
    } else if starts(b"BM") && matches!(head.get(14..18), Some([_, 0, 0, 0])) {
        // The white pixels of a scan would pass for text, but the length of its header does not.
        Some(Format::Picture)
    } else if images::sniff(head) == Ok(MediaFormat::Heif) {
        Some(Format::Heif)
    } else if starts(b"{\\rtf") {
        Some(Format::Rtf)
    } else if starts(b"%!PS") {
        None
    } else if mail::is_mail(head) {
        Some(Format::Mail)
    } else if is_pdf(head) {
        Some(Format::Pdf)
    } else if let Some(text) = charset::decode_head(head) {
        Some(markup(&text.to_ascii_lowercase()).unwrap_or(Format::Plain))
    } else {
        // A text could also start with these signatures.
        let is_webp = starts(b"RIFF") && head.get(8..12).is_some_and(|kind| kind == b"WEBP");
        (is_webp || starts(b"GIF8")).then_some(Format::Picture)
    }
}

fn is_pdf(head: &[u8]) -> bool {
    let find = |bytes: &[u8], part: &[u8]| bytes.windows(part.len()).position(|at| at == part);
    let Some(start) = find(prefix(head, PDF_PREAMBLE_BYTES_MAX), b"%PDF-") else { return false };
    let (preamble, rest) = head.split_at(start);
    let has_object = find(rest, b" 0 obj").is_some();
    let is_binary = str::from_utf8(rest).is_err_and(|error| error.error_len().is_some());
    if preamble.trim_ascii().is_empty() {
        has_object || is_binary || matches!(rest.get("%PDF-1.7".len()), None | Some(b'\r' | b'\n'))
    } else {
        // A preamble with zero bytes is the header of an archive.
        has_object && is_binary && !preamble.contains(&0)
    }
}

/// Recognises markup by its first element. `text` is in lower case.
fn markup(text: &str) -> Option<Format> {
    let mut tag = text.trim_start().strip_prefix('<')?;
    while tag.starts_with(['?', '!']) {
        if tag.starts_with("!doctype html") {
            return Some(Format::Html);
        }
        let end = if tag.starts_with("!--") { "-->" } else { ">" };
        tag = tag.split_once(end)?.1.trim_start().strip_prefix('<')?;
    }
    let name = tag.split([' ', '\t', '\r', '\n', '/', '>']).next()?;
    if name == "office:document" {
        return Some(Format::FlatOpenDocument);
    }
    let has_more_tags = tag.contains("</") || tag.split_once('>')?.1.trim_start().starts_with('<');
    (FIRST_HTML_TAGS.contains(&name) && has_more_tags).then_some(Format::Html)
}

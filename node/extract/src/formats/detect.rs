//! Recognises a file's format from its first bytes. A doubtful text counts as plain text, which
//! loses no words.

use node_parsers::media_type::of_signature;

use super::{charset, mail, prefix};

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
    // A text can start like a picture, but has no zero byte.
    let picture = match of_signature(head).filter(|_| head.contains(&0)) {
        Some(
            "image/bmp" | "image/gif" | "image/jpeg" | "image/png" | "image/tiff" | "image/webp",
        ) => Some(Format::Picture),
        Some("image/heif" | "image/avif") => Some(Format::Heif),
        Some(_) | None => None,
    };
    if infer::archive::is_zip(head) {
        Some(Format::Zip)
    } else if infer::archive::is_msi(head) {
        // An installer has the signature of every OLE compound file.
        Some(Format::Ole)
    } else if picture.is_some() {
        picture
    } else if starts(b"{\\rtf") {
        Some(Format::Rtf)
    } else if starts(b"%!PS") {
        None
    } else if mail::is_mail(head) {
        Some(Format::Mail)
    } else if is_pdf(head) {
        Some(Format::Pdf)
    } else {
        charset::decode_head(head)
            .map(|text| markup(&text.to_ascii_lowercase()).unwrap_or(Format::Plain))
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

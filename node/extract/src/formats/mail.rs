//! Reads e-mail messages and mbox files: the headers that a mail client shows, the bodies and the
//! attachments.

use std::collections::BTreeSet;

use mail_parser::decoders::base64::base64_decode;
use mail_parser::decoders::quoted_printable::quoted_printable_decode;
use mail_parser::parsers::MessageStream;
use mail_parser::{Encoding, Message, MessageParser, MessagePart, MimeHeaders as _, PartType};
use protocol_federation::text::SkipReason;

use super::{Budget, Format, Output, SNIFF_BYTES, charset, html, sniff};

/// The number of messages inside one another that are read.
pub(super) const DEPTH_MAX: usize = 8;

const SHOWN_HEADERS: &[&str] =
    &["From", "Sender", "Reply-To", "To", "Cc", "Bcc", "Date", "Subject", "Keywords", "Comments"];

/// Headers that programs write, and that the author of a memo does not.
const TRANSPORT_HEADERS: &[&str] = &[
    "Content-Transfer-Encoding",
    "Content-Type",
    "Delivered-To",
    "Message-ID",
    "MIME-Version",
    "Received",
    "Return-Path",
];

const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";

/// Returns whether a file starts with headers that a mail program wrote.
pub(super) fn is_mail(head: &[u8]) -> bool {
    let is_cut = head.len() >= SNIFF_BYTES;
    let head = head.strip_prefix(UTF8_BOM).unwrap_or(head);
    let is_mbox = starts_with_envelope(head);
    let mut is_generated = is_mbox;
    let mut known_headers = 0;
    for line in lines(head).skip(usize::from(is_mbox)) {
        if matches!(line, b"\n" | b"\r\n") || (is_cut && !line.ends_with(b"\n")) {
            break;
        }
        if let Some(name) = header_name(line) {
            let is_transport = is_among(name, TRANSPORT_HEADERS);
            known_headers += usize::from(is_transport || is_among(name, SHOWN_HEADERS));
            is_generated |= is_transport || line.windows(2).any(|pair| pair == b"=?");
        } else if !matches!(line.first(), Some(b' ' | b'\t')) {
            return false;
        }
    }
    is_generated && known_headers >= 2
}

fn lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes.split_inclusive(|byte| *byte == b'\n')
}

fn header_name(line: &[u8]) -> Option<&[u8]> {
    let name = &line[..line.iter().position(|byte| *byte == b':')?];
    (!name.is_empty() && name.iter().all(u8::is_ascii_graphic)).then_some(name)
}

fn is_among(name: &[u8], headers: &[&str]) -> bool {
    headers.iter().any(|header| header.as_bytes().eq_ignore_ascii_case(name))
}

/// Recognises the line with a sender and a time that precedes each message of an mbox file.
fn starts_with_envelope(bytes: &[u8]) -> bool {
    let mut lines = lines(bytes);
    bytes.starts_with(b"From ")
        && lines.next().is_some_and(|line| line.contains(&b':') || line.trim_ascii() == b"From")
        && lines.next().and_then(header_name).is_some()
}

pub(super) fn read(file: &[u8], depth: usize, budget: &Budget, output: &mut Output) {
    let file = file.strip_prefix(UTF8_BOM).unwrap_or(file);
    let parser = MessageParser::new();
    let read_one = |bytes: &[u8], output: &mut Output| match parser.parse(bytes) {
        Some(message) => read_message(&message, depth, budget, output),
        None => output.push_line(&charset::decode(bytes)),
    };
    let mut start = 0;
    if starts_with_envelope(file) {
        let mut offset = 0;
        for line in lines(file) {
            if starts_with_envelope(&file[offset..]) {
                read_one(&file[start..offset], output);
                start = offset + line.len();
            }
            if output.is_full() {
                return;
            }
            offset += line.len();
        }
    }
    read_one(&file[start..], output);
}

fn read_message(message: &Message<'_>, depth: usize, budget: &Budget, output: &mut Output) {
    if depth >= DEPTH_MAX {
        output.mark_truncated();
        return;
    }
    read_headers(message, output);
    let mut plain = "";
    for part in &message.parts {
        if output.is_full() {
            break;
        }
        output.push_line(part.attachment_name().unwrap_or_default());
        match &part.body {
            PartType::Text(text) => match misdecoded_body(message, part, text) {
                Some(bytes) => read_attachment(&bytes, depth + 1, budget, output),
                // Mail programs also label RTF and other documents as text.
                None if part.attachment_name().is_some() && sniff(text.as_bytes()).is_some() => {
                    read_attachment(text.as_bytes(), depth + 1, budget, output);
                }
                None => {
                    plain = text;
                    output.push(text);
                }
            },
            PartType::Html(text) => match misdecoded_body(message, part, text) {
                Some(bytes) => html::read(&charset::decode(&bytes), output),
                None if repeats(text, std::mem::take(&mut plain)) => {}
                None => html::read(text, output),
            },
            PartType::Binary(bytes) | PartType::InlineBinary(bytes) => {
                read_attachment(bytes, depth + 1, budget, output);
            }
            PartType::Message(inner) => read_message(inner, depth + 1, budget, output),
            PartType::Multipart(_) => {}
        }
        output.separate('\n');
    }
}

/// Returns whether an HTML body has no word that the plain one lacks. It cannot be skipped unread,
/// because senders often make the plain body a mere placeholder.
pub(super) fn repeats(markup: &str, plain: &str) -> bool {
    fn words(text: &str) -> BTreeSet<&str> {
        text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).collect()
    }
    if plain.is_empty() {
        return false;
    }
    let mut rendered = Output::new(false);
    html::read(markup, &mut rendered);
    rendered.finish().is_ok_and(|text| words(&text.body).is_subset(&words(plain)))
}

fn read_headers(message: &Message<'_>, output: &mut Output) {
    let headers = message.parts.iter().take(1).flat_map(|part| &part.headers);
    for header in headers.filter(|header| is_among(header.name().as_bytes(), SHOWN_HEADERS)) {
        let range = header.offset_start as usize..header.offset_end as usize;
        let Some(raw) = message.raw_message.get(range) else { continue };
        // Parsing every header as free text decodes it and keeps all of its words.
        let line = format!("{}\n", charset::decode(raw).trim());
        let value = MessageStream::new(line.as_bytes()).parse_unstructured();
        output.push_line(&format!("{}: {}", header.name(), value.as_text().unwrap_or_default()));
    }
}

/// Returns the bytes of a text part if its charset is missing or wrong.
fn misdecoded_body(message: &Message<'_>, part: &MessagePart<'_>, text: &str) -> Option<Vec<u8>> {
    if !text.contains(char::REPLACEMENT_CHARACTER) && !text.contains('\0') {
        return None;
    }
    let raw = message.raw_message.get(part.offset_body as usize..part.offset_end as usize)?;
    match part.encoding {
        Encoding::None => Some(raw.to_vec()),
        Encoding::QuotedPrintable => quoted_printable_decode(raw),
        Encoding::Base64 => base64_decode(raw),
    }
}

/// An unreadable attachment does not cost the message its text.
pub(super) fn read_attachment(file: &[u8], depth: usize, budget: &Budget, output: &mut Output) {
    // Outlook attaches the content of a signed message with this single header.
    let signed = file.starts_with(b"Content-Type: multipart/signed").then_some(Format::Mail);
    let Some(format) = signed.or_else(|| sniff(file)) else { return };
    if matches!(format, Format::Pdf | Format::Picture | Format::Heif) {
        output.attach(file);
    } else if let Err(SkipReason::Damaged | SkipReason::Password | SkipReason::TooLarge) =
        super::read(format, file, depth, budget, output)
    {
        output.mark_truncated();
    }
}
